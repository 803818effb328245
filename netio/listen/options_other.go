//go:build !unix

package listen

import (
	"errors"
	"syscall"
)

// set fails, as these options exist only on Unix.
func (o Options) set(syscall.RawConn) error {
	return errors.New("reusing a port or address is not supported on this system")
}
