//go:build !unix

package apiserver

import (
	"io"
	"syscall"
)

const canPoll = false

// rawSocket is not used here.
type rawSocket struct{ prefix []byte }

func (*rawSocket) init() {}

func (*rawSocket) readFrom(syscall.RawConn) (*readBuffer, int, error) { return nil, 0, io.EOF }

func (*rawSocket) writeTo(syscall.RawConn, []byte) (int, error) { return 0, io.EOF }
