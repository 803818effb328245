//go:build unix

package listen

import (
	"errors"

	"golang.org/x/sys/unix"
)

// canTryWrite reports whether non-blocking socket writes are supported.
const canTryWrite = true

// tryWrite writes as much as the kernel accepts without blocking.
func tryWrite(fd int, b []byte) (n int, err error) {
	for n < len(b) {
		written, err := unix.Write(fd, b[n:])
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EAGAIN):
			return n, nil
		case err != nil:
			return n, err
		}
		n += written
	}
	return n, nil
}
