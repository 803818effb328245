package http2

import (
	"fmt"
	"strings"
	"testing"

	xhttp2 "golang.org/x/net/http2"

	"github.com/detcd/detcd/node/api/http2/frametest"
	"github.com/detcd/detcd/node/port"
)

// peer is a client by hand: it writes any frames, legal or not, and says in words what came of
// them.
type peer struct {
	testing.TB
	*frametest.Client
	c   *Conn
	now port.Instant
	in  Batch
}

// newPeer returns a client that has exchanged settings.
func newPeer(t testing.TB, config Config) *peer {
	p := strangePeer(t, config)
	p.WritePreface()
	p.exchange()
	return p
}

// strangePeer returns one that has not said anything yet.
func strangePeer(t testing.TB, config Config) *peer {
	return &peer{TB: t, Client: frametest.New(t), now: 1, c: New(1, config)}
}

// request writes HEADERS with what every request has, and more fields.
func (p *peer) request(id uint32, end bool, more ...string) {
	f := append([]string{":method", "POST", ":scheme", "http", ":path", "/a"}, more...)
	p.Headers(id, end, f...)
}

// exchange sends what was written, and returns the events, and after a > what was answered.
func (p *peer) exchange() string {
	p.c.Receive(p.now, p.Sent(), &p.in)
	var said []string
	for _, e := range p.in.Events {
		said = append(said, describe(e))
		if e.Kind == Body {
			p.c.Consumed(e.Stream, len(e.Data))
		}
	}
	if answered := p.answered(); answered != "" {
		said = append(said, "> "+answered)
	}
	return strings.Join(said, "; ")
}

func describe(e Event) string {
	end := ""
	if e.End {
		end = " end"
	}
	switch e.Kind {
	case Begin:
		r := e.Request
		s := fmt.Sprintf("begin %d %s %s", e.Stream.ID, r.Method, r.Path)
		for _, f := range r.Fields {
			s += " " + f.Name + "=" + f.Value
		}
		return s + end
	case Body:
		return fmt.Sprintf("body %d %d%s", e.Stream.ID, len(e.Data), end)
	case Trailers:
		s := fmt.Sprintf("trailers %d", e.Stream.ID)
		for _, f := range e.Fields {
			s += " " + f.Name + "=" + f.Value
		}
		return s + end
	case Aborted:
		return fmt.Sprintf("aborted %d %v", e.Stream.ID, e.Code)
	}
	return "gone"
}

// answered reads all that the connection has to send.
func (p *peer) answered() string {
	var said []string
	for out := p.c.Output(nil); len(out) > 0; out = p.c.Output(nil) {
		frametest.Each(p, out, func(f xhttp2.Frame) { said = append(said, p.describe(f)) })
	}
	return strings.Join(said, "; ")
}

func (p *peer) describe(f xhttp2.Frame) string {
	id, end := f.Header().StreamID, ""
	switch f := f.(type) {
	case *xhttp2.HeadersFrame:
		if f.StreamEnded() {
			end = " end"
		}
		if !f.HeadersEnded() {
			return fmt.Sprintf("headers %d of %d%s", id, len(f.HeaderBlockFragment()), end)
		}
		s := fmt.Sprintf("headers %d", id)
		for _, f := range p.Fields(f) {
			s += " " + f.Name + "=" + f.Value
		}
		return s + end
	case *xhttp2.ContinuationFrame:
		return fmt.Sprintf("continuation %d of %d", id, len(f.HeaderBlockFragment()))
	case *xhttp2.DataFrame:
		if f.StreamEnded() {
			end = " end"
		}
		return fmt.Sprintf("data %d %d%s", id, len(f.Data()), end)
	case *xhttp2.RSTStreamFrame:
		return fmt.Sprintf("reset %d %v", id, f.ErrCode)
	case *xhttp2.GoAwayFrame:
		return fmt.Sprintf("goaway %d %v", f.LastStreamID, f.ErrCode)
	case *xhttp2.WindowUpdateFrame:
		return fmt.Sprintf("window %d +%d", id, f.Increment)
	case *xhttp2.PingFrame:
		if f.IsAck() {
			return fmt.Sprintf("pong %s", f.Data)
		}
		return "ping"
	case *xhttp2.SettingsFrame:
		if f.IsAck() {
			return "settings ack"
		}
		return "settings"
	}
	return f.Header().String()
}
