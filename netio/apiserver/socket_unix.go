//go:build unix

package apiserver

import (
	"io"
	"syscall"
)

// canPoll reports whether non-blocking socket I/O is supported.
const canPoll = true

// rawSocket does I/O through a syscall.RawConn. Its callbacks are created once, as a closure per
// call would allocate.
type rawSocket struct {
	prefix []byte // already read by the listener

	readBuf   *readBuffer
	readN     int
	readErr   error
	readFunc  func(fd uintptr) bool
	writeBuf  []byte
	writeN    int
	writeErr  error
	writeFunc func(fd uintptr) bool
}

func (s *rawSocket) init() {
	s.readFunc = s.tryRead
	s.writeFunc = s.tryWrite
}

func (s *rawSocket) readFrom(raw syscall.RawConn) (*readBuffer, int, error) {
	if len(s.prefix) > 0 {
		rb := readBuffers.get()
		n := copy(rb.buf[:], s.prefix)
		s.prefix = s.prefix[n:]
		if len(s.prefix) == 0 {
			s.prefix = nil
		}
		return rb, n, nil
	}
	s.readBuf = nil
	s.readErr = nil
	if err := raw.Read(s.readFunc); err != nil {
		return nil, 0, err
	}
	rb := s.readBuf
	s.readBuf = nil
	return rb, s.readN, s.readErr
}

// tryRead returns false if no data is available, so that the runtime polls for it.
func (s *rawSocket) tryRead(fd uintptr) bool {
	rb := readBuffers.get()
	for {
		n, err := readNonblocking(int(fd), rb.buf[:])
		switch {
		case err == syscall.EINTR:
			continue
		case err == syscall.EAGAIN:
			readBuffers.put(rb)
			return false
		case err != nil:
			readBuffers.put(rb)
			s.readErr = err
		case n == 0:
			readBuffers.put(rb)
			s.readErr = io.EOF
		default:
			s.readBuf = rb
			s.readN = n
		}
		return true
	}
}

func (s *rawSocket) writeTo(raw syscall.RawConn, b []byte) (int, error) {
	s.writeBuf = b
	s.writeN = 0
	s.writeErr = nil
	if err := raw.Write(s.writeFunc); err != nil {
		return 0, err
	}
	s.writeBuf = nil
	return s.writeN, s.writeErr
}

// tryWrite writes as much as the kernel accepts without blocking.
func (s *rawSocket) tryWrite(fd uintptr) bool {
	for len(s.writeBuf) > s.writeN {
		n, err := writeNonblocking(int(fd), s.writeBuf[s.writeN:])
		switch {
		case err == syscall.EINTR:
			continue
		case err == syscall.EAGAIN:
			return true
		case err != nil:
			s.writeErr = err
			return true
		}
		s.writeN += n
	}
	return true
}
