package frontend

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/api/http2/frametest"
	"github.com/detcd/detcd/node/port"
)

// The methods of the tests give back what they are sent. One takes one message, Many any number.
const (
	one  = "/test.Test/One"
	many = "/test.Test/Many"
)

var methods = map[string]*RPCMethod{one: {Path: one, SingleRequest: true}, many: {Path: many}}

func find(path string) (*RPCMethod, string) { return methods[path], "unknown method" }

var message = frametest.Message

func newClient(t testing.TB) *frametest.Client { return frametest.New(t).WritePreface() }

// server owns a connection, and notes what it is told.
type server struct {
	t testing.TB
	*RPCConn
	now  port.Instant
	in   RPCBatch
	told []string
	// open are requests that were told of and not ended.
	open map[*Request]bool
	// answer answers a Call. The default repeats the message.
	answer func(r *Request, message []byte)
}

const maxMessage = 1000

func newServer(t testing.TB, config Config) *server {
	if config.MaxMessage == 0 {
		config.MaxMessage = maxMessage
	}
	config.Find = find
	return &server{t: t, RPCConn: New(1, config), now: 1, open: map[*Request]bool{}}
}

// receive gives the connection a piece of what its client has sent, and deals with what comes of it.
func (s *server) receive(b []byte) {
	s.Receive(s.now, b, &s.in)
	for _, e := range s.in.Events {
		s.handle(e)
	}
}

// exchange does so and returns what the server has heard since the last time.
func (s *server) exchange(c *frametest.Client) string {
	s.told = nil
	s.receive(c.Sent())
	for out := s.Output(nil); len(out) > 0; out = s.Output(nil) {
		c.Read(out)
	}
	return strings.Join(s.told, "; ")
}

func (s *server) note(format string, args ...any) {
	s.told = append(s.told, fmt.Sprintf(format, args...))
}

func (s *server) handle(e Event) {
	r := e.Request
	if e.Kind == ConnClosed {
		s.note("gone")
		return
	}
	if r.ID == 0 {
		s.note("%d after its end", e.Kind)
		return
	}
	begins := e.Kind == Call || e.Kind == Opened || e.Kind == Plain
	if s.open[r] == begins {
		s.t.Fatalf("an event of kind %d for stream %d; known: %v", e.Kind, r.ID, s.open[r])
	}
	s.open[r] = true
	switch e.Kind {
	case Call:
		s.note("call %d %q", r.ID, e.Data)
		if s.answer != nil {
			s.answer(r, e.Data)
			return
		}
		s.end(r, func() { s.Reply(r, e.Data) })
	case Opened:
		s.note("opened %d", r.ID)
	case StreamMessage:
		s.note("message %d %q", r.ID, e.Data)
		p := Prefix(len(e.Data), false)
		s.Header(r, nil)
		s.Data(r.Stream, false, p[:], e.Data)
		s.Consumed(r.Stream, e.Size)
	case Closed:
		s.note("closed %d", r.ID)
		s.end(r, func() { s.Finish(r, status.New(codes.OK, ""), nil) })
	case BadMessage:
		s.note("broken %d", r.ID)
		s.end(r, func() { s.Finish(r, e.Err, nil) })
	case Plain:
		s.note("plain %d %s %s%s", r.ID, r.Head.Method, r.Head.Path, ending(e.End))
	case Body:
		s.note("body %d %q%s", r.ID, e.Data, ending(e.End))
		for _, f := range e.Trailers {
			s.note("trailer %s=%s", f.Name, f.Value)
		}
		s.Consumed(r.Stream, e.Size)
	case Aborted:
		s.note("aborted %d", r.ID)
		s.end(r, func() { s.Drop(r, http2.NoError) })
	case DeadlineExceeded:
		s.note("late %d", r.ID)
		s.end(r, func() { s.Drop(r, http2.NoError) })
	}
}

func (s *server) end(r *Request, by func()) {
	delete(s.open, r)
	by()
}

func ending(end bool) string {
	if end {
		return " end"
	}
	return ""
}
