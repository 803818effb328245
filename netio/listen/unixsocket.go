package listen

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"
	"time"
)

// probeTimeout bounds the dial that detects a live listener. A listener that does not accept can
// block it.
const probeTimeout = time.Second

// UnixSocket listens at path. A killed process leaves its socket file behind, so the file is
// replaced if no process listens on it. A regular file or directory is left alone.
//
// Two processes that open the same path at once may both consider the file stale; the later one
// wins.
func UnixSocket(path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil && (info.Mode().IsRegular() || info.IsDir()) {
		return nil, fmt.Errorf("listen on the Unix socket %s: the path exists and is not a "+
			"socket; choose another path, or remove it", path)
	}
	c, err := net.DialTimeout("unix", path, probeTimeout)
	if err == nil {
		_ = c.Close()
	}
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.EAGAIN) {
		return nil, &net.OpError{Op: "listen", Net: "unix", Addr: &net.UnixAddr{Name: path, Net: "unix"}, Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return net.Listen("unix", path)
}
