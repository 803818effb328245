package rpcserver

import (
	"net"
	"testing"

	"github.com/detcd/detcd/node/frontend"
)

// A response makes no progress while the kernel's buffer drains, so that must be small.
func TestConn_TheKernelBuffersLittleForASlowReader(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_ = client.(*net.TCPConn).SetReadBuffer(64 << 10)
	socket, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	s := New(Config{HTTP2: frontend.Windows()})
	defer s.Close()
	c, response := newConn(s, socket, Scope{}), make([]byte, 8<<20)
	_, err = c.socket.write(response)
	if taken := len(response) - len(c.socket.unwritten); err != nil || taken > 768<<10 {
		t.Errorf("the kernel has taken %d bytes; error %v", taken, err)
	}
}
