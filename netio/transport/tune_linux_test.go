package transport

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The peer reads nothing, so the writer must stall before the kernel has taken too much.
func TestAwaitSent_BoundsTheUnsentBytes(t *testing.T) {
	suite.Long(t, suite.RealTime)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := dialFrom(t.Context(), nil, "http://"+l.Addr().String(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for err == nil {
		_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
		_, err = conn.Write(make([]byte, minBatchBytes))
		err = errors.Join(err, awaitSent(conn))
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal(err)
	}
	var unsent int
	_ = rawTCP(conn).Control(func(fd uintptr) {
		unsent, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD)
	})
	if err != nil || unsent >= maxUnsentBytes {
		t.Errorf("%d bytes are unsent; error %v", unsent, err)
	}

	// TLS writes an alert when it closes, which must not wait for the peer.
	_ = conn.SetWriteDeadline(time.Now().Add(suite.Timeout()))
	belowTLS, result := &corkedConn{Conn: conn}, make(chan error)
	go func() { result <- awaitSent(belowTLS) }()
	eventually(t, "the wait", func() bool {
		belowTLS.mu.Lock()
		defer belowTLS.mu.Unlock()
		return belowTLS.corked
	})
	_, err = belowTLS.Write([]byte("alert"))
	if err = errors.Join(err, belowTLS.Close()); err != nil || !errors.Is(<-result, net.ErrClosed) {
		t.Errorf("the close does not end the wait; error %v", err)
	}
}
