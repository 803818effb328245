package shadowsource

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/node/port"
)

// spoolLimits are in bytes.
type spoolLimits struct{ batch, memory, file int }

var defaultSpoolLimits = spoolLimits{batch: 1 << 20, memory: 8 << 20, file: 1 << 30}

var errSpoolDamaged = errors.New("the temporary file with the source's events is corrupt")

// spool is a queue of messages, which are taken in batches. Batches that exceed the memory limit go
// to a temporary file, used as a ring buffer. If that is full or unwritable, add blocks.
//
// Concurrency: the lock is held during file I/O, so the event loop must not call a spool.
type spool struct {
	limits     spoolLimits
	createTemp func() (port.File, error)

	mu      sync.Mutex
	changed sync.Cond
	// sealed batches are older than open, which receives new messages. Messages are
	// length-prefixed.
	sealed      []batch
	open        []byte
	memoryBytes int // of sealed
	// file is nil while it has no batch. The oldest starts at head, and the newest ends at tail.
	file       port.File
	head, tail int
	endErr     error // once set, add drops messages
}

// batch is in memory, or else in the file.
type batch struct {
	data         []byte
	offset, size int
	crc          uint32
}

func newSpool(limits spoolLimits, createTemp func() (port.File, error)) *spool {
	s := &spool{limits: limits, createTemp: createTemp}
	s.changed.L = &s.mu
	return s
}

// add appends a message.
func (s *spool) add(message []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.endErr == nil && len(s.open) > 0 && len(s.open)+len(message) > s.limits.batch {
		if s.seal() {
			break
		}
		s.changed.Wait()
	}
	if s.endErr == nil {
		s.open = protowire.AppendBytes(s.open, message)
		s.changed.Broadcast()
	}
}

// seal moves the open batch to the sealed ones. It returns false if there is no space.
func (s *spool) seal() bool {
	b := batch{size: len(s.open)}
	if s.memoryBytes+b.size <= s.limits.memory {
		b.data = s.open
		s.memoryBytes += b.size
	} else if !s.write(&b) {
		return false
	}
	s.sealed = append(s.sealed, b)
	s.open = nil
	return true
}

// write writes the open batch to the file. A failure loses nothing: the source keeps the rest.
func (s *spool) write(b *batch) bool {
	switch wrapped := s.tail <= s.head; {
	case s.file == nil:
	case wrapped && s.tail+b.size <= s.head, !wrapped && s.tail+b.size <= s.limits.file:
		b.offset = s.tail
	case wrapped || b.size > s.head:
		return false
	}
	file := s.file
	if file == nil {
		var err error
		if file, err = s.createTemp(); err != nil {
			return false
		}
	}
	if _, err := file.WriteAt(s.open, int64(b.offset)); err != nil {
		if s.file == nil {
			_ = file.Close() // it holds nothing
		}
		return false
	}
	s.file, s.tail, b.crc = file, b.offset+b.size, crc32.ChecksumIEEE(s.open)
	return true
}

// hasFullBatch reports whether waiting would not make the next batch larger.
func (s *spool) hasFullBatch() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.sealed) > 0 || s.endErr != nil
}

// take waits for the oldest batch. After the last one it returns endErr.
func (s *spool) take() (data []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.sealed)+len(s.open) == 0 {
		if s.endErr != nil {
			return nil, s.endErr
		}
		s.changed.Wait()
	}
	defer s.changed.Broadcast()
	if len(s.sealed) == 0 {
		data = s.open
		s.open = nil
		return data, nil
	}
	b := s.sealed[0]
	s.sealed[0], s.sealed = batch{}, s.sealed[1:]
	if b.data == nil {
		return s.read(b)
	}
	s.memoryBytes -= b.size
	return b.data, nil
}

// read reads the file's oldest batch, and frees its space.
func (s *spool) read(b batch) ([]byte, error) {
	data := make([]byte, b.size)
	if n, err := s.file.ReadAt(data, int64(b.offset)); n < b.size {
		return nil, fmt.Errorf("can't read the temporary file with the source's events: %w", err)
	}
	if crc32.ChecksumIEEE(data) != b.crc {
		return nil, errSpoolDamaged
	}
	for _, next := range s.sealed {
		if next.data == nil {
			s.head = next.offset
			return data, nil
		}
	}
	s.closeFile()
	return data, nil
}

func (s *spool) closeFile() {
	if s.file != nil {
		_ = s.file.Close() // its content is no longer needed
	}
	s.file = nil
	s.head = 0
	s.tail = 0
}

// finish ends the input with an error.
func (s *spool) finish(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endErr = cmp.Or(s.endErr, cause)
	s.changed.Broadcast()
}

// discard is like finish, but also drops the queued messages.
func (s *spool) discard(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sealed = nil
	s.open = nil
	s.endErr = cause
	s.closeFile()
	s.changed.Broadcast()
}
