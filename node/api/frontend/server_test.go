package frontend

import (
	"fmt"
	"slices"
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

var methods = map[string]*Method{one: {Path: one, SingleRequest: true}, many: {Path: many}}

func find(path string) (*Method, string) { return methods[path], "unknown method" }

var message = frametest.Message

func newClient(t testing.TB) *frametest.Client { return frametest.New(t).WritePreface() }

// server owns a connection, and notes what it is told.
type server struct {
	t testing.TB
	*Conn
	now  port.Instant
	in   Batch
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
	return &server{t: t, Conn: NewConn(new(manual), config), now: 1, open: map[*Request]bool{}}
}

// receive gives the connection a piece of what its client has sent, and deals with what comes of it.
func (s *server) receive(b []byte) {
	s.parse(s.now, b, &s.in)
	for _, e := range s.in.events {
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
	if e.Kind == connClosed {
		s.note("gone")
		return
	}
	if r.ID == 0 {
		s.note("%d after its end", e.Kind)
		return
	}
	begins := e.Kind == wholeRequest || e.Kind == streamOpened || e.Kind == Plain
	if s.open[r] == begins {
		s.t.Fatalf("an event of kind %d for stream %d; known: %v", e.Kind, r.ID, s.open[r])
	}
	s.open[r] = true
	switch e.Kind {
	case wholeRequest:
		s.note("call %d %q", r.ID, e.Data)
		if s.answer != nil {
			s.answer(r, e.Data)
			return
		}
		s.end(r, func() { s.reply(r, e.Data) })
	case streamOpened:
		s.note("opened %d", r.ID)
	case streamMessage:
		s.note("message %d %q", r.ID, e.Data)
		p := Prefix(len(e.Data), false)
		s.respond(r, nil)
		s.Data(r.Stream, false, p[:], e.Data)
		s.Consumed(r.Stream, e.Size)
	case halfClosed:
		s.note("closed %d", r.ID)
		s.end(r, func() { s.finish(r, status.New(codes.OK, ""), nil) })
	case badMessage:
		s.note("broken %d", r.ID)
		s.end(r, func() { s.finish(r, e.err, nil) })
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
	case deadlineExceeded:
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

// ignoreHTTP is Config.HTTP for a test that reads the events of parse itself.
func ignoreHTTP(*Event) {}

// reply ends a request with one message, which is copied from parts, and status OK.
func (c *Conn) reply(r *Request, parts ...[]byte) {
	prefix := Prefix(len(slices.Concat(parts...)), false)
	c.respond(r, nil)
	c.Data(r.Stream, false, append([][]byte{prefix[:]}, parts...)...)
	c.finish(r, nil, nil)
}
