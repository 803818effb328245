package transport

import (
	"errors"
	"io/fs"
	"syscall"
)

// errWSAConnRefused is WSAECONNREFUSED, which the standard library does not define.
const errWSAConnRefused = syscall.Errno(10061)

// isConnRefused reports whether the host refused the connection. For a Unix socket, a missing file
// counts too.
func isConnRefused(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, errWSAConnRefused) || errors.Is(err, fs.ErrNotExist)
}
