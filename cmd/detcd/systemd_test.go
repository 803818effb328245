package main

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

func TestNotifySystemd(t *testing.T) {
	if err := notifySystemd(""); err != nil {
		t.Errorf("where nobody asks: %v", err)
	}
	path := filepath.Join(processtest.SocketDir(t), "notify")
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Skipf("no datagram sockets here: %v", err)
	}
	defer c.Close()
	if err := notifySystemd(path); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 64)
	n, err := c.Read(b)
	if err != nil || string(b[:n]) != "READY=1" {
		t.Errorf("%q, error %v", b[:n], err)
	}
}
