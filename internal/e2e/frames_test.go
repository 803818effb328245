package e2e

import (
	"crypto/tls"
	"net"
	"testing"

	"golang.org/x/net/http2"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/http2/frametest"
)

// frameClient speaks HTTP/2 frame by frame, as clients in other languages do where Go's does not.
// What it writes is sent at once by Flush, or when it waits for an answer.
type frameClient struct {
	*frametest.Client
	t     testing.TB
	begun uint32 // streams
}

// dialFrames connects to a member, with so large a window for each stream. That of the connection
// is wide.
func dialFrames(t testing.TB, m *member, window uint32) *frameClient {
	t.Helper()
	conn, err := net.Dial("tcp", m.client)
	if err != nil {
		t.Fatal(err)
	}
	if m.tls != nil {
		conn = tls.Client(conn, &tls.Config{RootCAs: m.tls.RootCAs, ServerName: "127.0.0.1",
			NextProtos: []string{"h2"}})
	}
	c := frametest.Open(t, conn, http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	if _, err := c.Next(); err != nil { // the server's settings
		t.Fatal(err)
	}
	c.Hold = true
	c.WriteWindowUpdate(0, 1<<30)
	return &frameClient{Client: c, t: t}
}

// open begins a stream.
func (c *frameClient) open(method string, fields ...string) uint32 {
	c.begun++
	c.Begin(2*c.begun-1, false, "/etcdserverpb."+method, fields...)
	return 2*c.begun - 1
}

func (c *frameClient) send(id uint32, m proto.Message, end bool) {
	b, err := proto.Marshal(m)
	if err != nil {
		c.t.Fatal(err)
	}
	c.Data(id, end, frametest.Message(string(b)))
}

// call writes a whole request.
func (c *frameClient) call(method string, m proto.Message, fields ...string) uint32 {
	id := c.open(method, fields...)
	c.send(id, m, true)
	return id
}

// answer reads until the stream has ended. The connection must go on.
func (c *frameClient) answer(id uint32) *frametest.Response {
	c.t.Helper()
	a, err := c.Await(id)
	if err != nil || c.GoAway != "" {
		c.t.Fatalf("the connection ends at stream %d: %v %s", id, err, c.GoAway)
	}
	return a
}

// succeeds wants the status OK for a call.
func (c *frameClient) succeeds(what string, id uint32) *frametest.Response {
	c.t.Helper()
	a := c.answer(id)
	if a.End() != "status 0" {
		c.t.Errorf("%s ends with %s", what, a.End())
	}
	return a
}
