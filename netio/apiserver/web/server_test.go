package web

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/test/bufconn"
)

// heldListener's connections return the bytes of a read only once they can receive from proceed.
type heldListener struct {
	*bufconn.Listener
	proceed chan struct{}
}

func (l heldListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return heldConn{c, l.proceed}, err
}

type heldConn struct {
	net.Conn
	proceed chan struct{}
}

func (c heldConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		<-c.proceed
	}
	return n, err
}

// The drain begins after the second request of a connection is read, and before it is parsed.
func TestDrain_ExecutesNoRequestWithoutAResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var executed atomic.Int64
		count := func(http.ResponseWriter, *http.Request) { executed.Add(1) }
		s := &Server{main: newHTTPServer(http.HandlerFunc(count))}
		defer s.main.Close()
		l := heldListener{bufconn.Listen(1 << 10), make(chan struct{})}
		go s.Serve(l)
		c, err := l.Dial()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		var responses int64
		for i := range 2 {
			io.WriteString(c, "POST /v3/kv/put HTTP/1.1\r\nHost: m\r\nContent-Length: 0\r\n\r\n")
			synctest.Wait()
			if i == 1 {
				s.Drain()
			}
			l.proceed <- struct{}{}
			synctest.Wait()
			if _, err := http.ReadResponse(bufio.NewReader(c), nil); err == nil {
				responses++
			}
		}
		if responses == 0 || executed.Load() != responses {
			t.Errorf("%d requests were executed, and %d got a response", executed.Load(), responses)
		}
	})
}
