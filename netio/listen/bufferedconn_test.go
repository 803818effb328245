package listen

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// Writes to a BufferedConn do not wait for a client that does not read, and it gets all of them in
// order.
func TestEager_DoesNotWait(t *testing.T) {
	suite.Long(t, suite.RealTime)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client := dial(t, l.Addr().String())
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	e, ok := newBufferedConn(server).(*BufferedConn)
	if !ok {
		t.Skip("writes can't be tried here")
	}
	if _, err := e.Write([]byte("hello")); err != nil || !e.Drained() {
		t.Errorf("before Begin: %v", err)
	}
	e.Begin()
	all := make([]byte, 32<<20) // more than a system holds for a connection
	for i := range all {
		all[i] = byte(rand.Uint32())
	}
	half := len(all) / 2
	for rest := all[:half]; len(rest) > 0; rest = rest[1<<16:] {
		if n, err := e.Write(rest[:1<<16]); n != 1<<16 || err != nil {
			t.Fatalf("%d bytes: %v", n, err)
		}
	}
	if e.Drained() {
		t.Fatal("the system has taken everything")
	}
	drained := make(chan error, 1)
	go func() { drained <- e.Drain() }()
	time.Sleep(time.Millisecond)
	for rest := all[half:]; len(rest) > 0; rest = rest[1<<16:] { // beside Drain
		if _, err := e.Write(rest[:1<<16]); err != nil {
			t.Fatal(err)
		}
	}
	got := make([]byte, 5+len(all))
	if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got[5:], all) {
		t.Errorf("the client got something else (%v)", err)
	}
	if err := <-drained; err != nil || !e.Drained() {
		t.Errorf("in the end: %v", err)
	}
	client.Close()
	for end := time.Now().Add(suite.Timeout()); err == nil && time.Now().Before(end); time.Sleep(time.Millisecond) {
		_, err = e.Write(all[:100])
	}
	if err == nil {
		t.Error("a client that has gone takes everything")
	}
}
