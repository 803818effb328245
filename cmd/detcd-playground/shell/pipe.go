package shell

import (
	"bytes"
	"errors"
	"io"
)

// maxBytes limits a file, a variable and a pipe's buffer.
const maxBytes = 1 << 20

var errTooLarge = errors.New("more than 1 MiB, the size limit of this shell")

// pipe buffers a command's input. Writers never block.
type pipe struct {
	buf     []byte
	closed  bool
	readers []*thread
	// onRead, if not nil, is called with the bytes read.
	onRead func([]byte)
	// onWait, if not nil, is called before a read that blocks, and its result after that read.
	onWait func() (done func())
}

func (p *pipe) Write(b []byte) (int, error) {
	if len(p.buf)+len(b) > maxBytes {
		return 0, errTooLarge
	}
	p.buf = append(p.buf, b...)
	p.wake()
	return len(b), nil
}

func (p *pipe) close() {
	p.closed = true
	p.wake()
}

func (p *pipe) wake() {
	for _, t := range p.readers {
		t.wake()
	}
	p.readers = nil
}

// read returns at most one line, like a terminal, as the next line may be another command.
func (p *pipe) read(t *thread, b []byte) (int, error) {
	if p.onWait != nil && len(p.buf) == 0 && !p.closed {
		defer p.onWait()()
	}
	t.waitUntil(func() bool {
		ready := len(p.buf) > 0 || p.closed
		if !ready {
			p.readers = append(p.readers, t)
		}
		return ready
	})
	line := p.buf
	if len(line) == 0 {
		return 0, io.EOF
	}
	if end := bytes.IndexByte(line, '\n'); end >= 0 {
		line = line[:end+1]
	}
	n := copy(b, line)
	p.buf = p.buf[n:]
	if p.onRead != nil {
		p.onRead(b[:n])
	}
	return n, nil
}

// file appends to a file.
type file struct {
	system *System
	name   string
}

func (f file) Write(b []byte) (int, error) {
	if len(f.system.Files[f.name])+len(b) > maxBytes {
		return 0, errTooLarge
	}
	f.system.Files[f.name] = append(f.system.Files[f.name], b...)
	return len(b), nil
}

// ReadFile returns a file's content.
func (s *System) ReadFile(name string) ([]byte, error) {
	content, ok := s.Files[name]
	if !ok {
		return nil, errors.New(name + ": no such file")
	}
	return content, nil
}
