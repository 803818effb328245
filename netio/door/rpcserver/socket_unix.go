//go:build unix

package rpcserver

import (
	"io"
	"syscall"
)

// canPoll reports whether non-blocking socket I/O is supported.
const canPoll = true

// rawSocket does I/O through a syscall.RawConn. Its callbacks are created once, as a closure per
// call would allocate.
type rawSocket struct {
	early []byte // already read by the listener

	readBuf   *readBuffer
	readN     int
	readErr   error
	readFunc  func(fd uintptr) bool
	writeBuf  []byte
	writeN    int
	writeErr  error
	writeFunc func(fd uintptr) bool
}

func (d *rawSocket) init() {
	d.readFunc = d.tryRead
	d.writeFunc = d.tryWrite
}

func (d *rawSocket) readFrom(raw syscall.RawConn) (*readBuffer, int, error) {
	if len(d.early) > 0 {
		rb := readBuffers.get()
		n := copy(rb.buf[:], d.early)
		d.early = d.early[n:]
		if len(d.early) == 0 {
			d.early = nil
		}
		return rb, n, nil
	}
	d.readBuf = nil
	d.readErr = nil
	if err := raw.Read(d.readFunc); err != nil {
		return nil, 0, err
	}
	rb := d.readBuf
	d.readBuf = nil
	return rb, d.readN, d.readErr
}

// tryRead returns false if no data is available, so that the runtime polls for it.
func (d *rawSocket) tryRead(fd uintptr) bool {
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
			d.readErr = err
		case n == 0:
			readBuffers.put(rb)
			d.readErr = io.EOF
		default:
			d.readBuf = rb
			d.readN = n
		}
		return true
	}
}

func (d *rawSocket) writeTo(raw syscall.RawConn, b []byte) (int, error) {
	d.writeBuf = b
	d.writeN = 0
	d.writeErr = nil
	if err := raw.Write(d.writeFunc); err != nil {
		return 0, err
	}
	d.writeBuf = nil
	return d.writeN, d.writeErr
}

// tryWrite writes as much as the kernel accepts without blocking.
func (d *rawSocket) tryWrite(fd uintptr) bool {
	for len(d.writeBuf) > d.writeN {
		n, err := writeNonblocking(int(fd), d.writeBuf[d.writeN:])
		switch {
		case err == syscall.EINTR:
			continue
		case err == syscall.EAGAIN:
			return true
		case err != nil:
			d.writeErr = err
			return true
		}
		d.writeN += n
	}
	return true
}
