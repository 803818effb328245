package transport

import (
	"errors"
	"io/fs"
	"syscall"
)

// errWSAConnRefused is WSAECONNREFUSED, which the standard library has no name for.
const errWSAConnRefused = syscall.Errno(10061)

// isConnRefused says whether a machine has answered that nobody listens there. Of a Unix socket, that may be a file that is no longer there.
func isConnRefused(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, errWSAConnRefused) || errors.Is(err, fs.ErrNotExist)
}
