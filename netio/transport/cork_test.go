package transport

import (
	"bytes"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/detcd/detcd/netio/tls/tlstest"
)

type countingConn struct {
	net.Conn
	writes atomic.Int32
}

func (c *countingConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}

// securePipe returns both ends of a TLS connection whose socket has no buffer.
func securePipe(t *testing.T) (client, server net.Conn, socket *countingConn) {
	authority := tlstest.NewAuthority(t, "members")
	own := credentials(t, authority, authority.Issue("member", nil))
	near, far := net.Pipe()
	t.Cleanup(func() { _ = near.Close(); _ = far.Close() })
	socket = &countingConn{Conn: near}
	server = own.Server(far)
	go func() { _, _ = server.Write([]byte{0}) }() // the handshake
	client, err := own.Client(t.Context(), &corkedConn{Conn: socket}, "127.0.0.1")
	if err == nil {
		_, err = client.Read(make([]byte, 1))
	}
	if err != nil {
		t.Fatal(err)
	}
	socket.writes.Store(0)
	return client, server, socket
}

func TestWriteBatch_TLSRecordsShareAWrite(t *testing.T) {
	client, server, socket := securePipe(t)
	batch := pattern(batchBytes, 1)
	go func() { _, _ = writeBatch(client, batch) }()
	got := make([]byte, len(batch))
	if _, err := io.ReadFull(server, got); err != nil || !bytes.Equal(got, batch) {
		t.Fatalf("the batch has not arrived intact: %v", err)
	}
	if n := socket.writes.Load(); n != 1 {
		t.Errorf("the batch took %d writes", n)
	}
}

// The transport closes connections with its lock held.
func TestWriteBatch_CloseInterruptsAStalledWrite(t *testing.T) {
	client, _, socket := securePipe(t)
	failed := make(chan error)
	go func() {
		_, err := writeBatch(client, pattern(batchBytes, 1))
		failed <- err
	}()
	eventually(t, "the write", func() bool { return socket.writes.Load() > 0 })
	if err := client.Close(); err != nil {
		t.Errorf("Close has waited for the peer: %v", err)
	}
	if err := <-failed; err == nil {
		t.Error("a write that the peer never read has succeeded")
	}
}
