//go:build unix

package transport

import (
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

// directWriter returns a non-blocking write function, which may write partially. It returns nil
// unless conn is a plain TCP socket.
func directWriter(conn net.Conn) func([]byte) (int, error) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	// Allocate these once, not for each message.
	var data []byte
	var n int
	var writeErr error
	write := func(fd uintptr) { n, writeErr = unix.Write(int(fd), data) }
	return func(b []byte) (int, error) {
		data, n, writeErr = b, 0, nil
		if err := raw.Control(write); err != nil {
			return 0, err
		}
		data = nil
		if errors.Is(writeErr, unix.EAGAIN) || errors.Is(writeErr, unix.EINTR) {
			return 0, nil
		}
		return max(n, 0), writeErr
	}
}
