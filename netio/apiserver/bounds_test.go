package apiserver

import (
	"bytes"
	"net"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/net/http2"

	"github.com/detcd/detcd/node/api/frontend"
)

// hookedConn calls before ahead of each write.
type hookedConn struct {
	syscall.RawConn
	before func()
}

func (h hookedConn) Write(f func(uintptr) bool) error {
	h.before()
	return h.RawConn.Write(f)
}

// The event loop flushes connections. It must not be held by one whose output is always refilled.
func TestSend_ACanceledCallerHandsOverALongWrite(t *testing.T) {
	l, _ := openTCP(t)
	defer l.Close()
	inner, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer inner.Close()
	c := newConn(newServer(t, connConfig{}).connServer, inner, listenerScope{})
	if c.socket.raw == nil {
		t.Skip("on this system every write has a goroutine")
	}
	c.front.Receive(0, []byte(http2.ClientPreface), new(frontend.Batch))
	var settings bytes.Buffer // each is acknowledged, which refills the output
	if err := http2.NewFramer(&settings, nil).WriteSettings(); err != nil {
		t.Fatal(err)
	}
	var writes, byCaller int
	done := make(chan struct{})
	c.socket.raw = hookedConn{c.socket.raw, func() {
		if strings.Contains(string(debug.Stack()), "testing.tRunner") {
			byCaller++
		}
		writes++
		if writes == 50 {
			close(done)
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.front.Receive(0, settings.Bytes(), new(frontend.Batch))
	}}
	c.flush(false)
	<-done
	if byCaller > maxInlineWrites {
		t.Errorf("the caller made %d of %d writes itself", byCaller, writes)
	}
}
