package apiserver

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
)

// lines are ways without a network below. The test's goroutine runs their calls.
type lines struct {
	srv     *Server
	header  metadata.MD
	due     chan frontend.Task
	answers int // that were sent on all of them
	calls   [1]*serve.Call
	asks    []call.Wait
}

func newLines(srv *Server) *lines {
	return &lines{srv: srv, header: metadata.MD{}, due: make(chan frontend.Task, 1000)}
}

// until runs what is due until something holds.
func (s *lines) until(holds func() bool) {
	for !holds() {
		(<-s.due).Run()
	}
}

// begin begins a call on a line. Its request may come later.
func (s *lines) begin(l *line, path string, request []byte) {
	l.lines, l.request, l.over = s, request, false
	s.calls[0] = s.srv.openCall(l, &linePeer, s.srv.methods.byName[path])
	s.asks = s.srv.frontend.Begin(s.calls[:], s.asks)
}

// call makes a call on a line, and returns how it has ended.
func (s *lines) call(l *line, path string, request []byte) error {
	s.begin(l, path, request)
	s.until(func() bool { return l.over })
	return l.status.Err()
}

// line is one of them. Its client takes whatever is sent.
type line struct {
	*lines
	owner   frontend.Waker
	request []byte
	repeats int // further times that request is received
	ended   error
	over    bool
	status  *status.Status
}

var linePeer = peerInfo{Host: "a line"}

func (l *line) Own(w frontend.Waker)         { l.owner = w }
func (l *line) Copies() int64                { return 0 }
func (l *line) Field(name string) string     { return firstValue(l.header, name) }
func (l *line) Ended() error                 { return l.ended }
func (l *line) Push() (port.Progress, error) { return port.Sent, nil }
func (l *line) Progress() (int64, bool)      { return 0, true }
func (l *line) TimeLeft() time.Duration      { return 0 }
func (l *line) Disconnect(_, _ bool) bool    { return false }
func (l *line) Flush()                       {}
func (l *line) Schedule(t frontend.Task)     { l.due <- t }
func (l *line) Finish(s *status.Status)      { l.over, l.status = true, s }

func (l *line) TakeMemory() (none serve.Reservation) { return none }

func (l *line) Receive() (b []byte, came bool, _ error) {
	if l.repeats > 0 {
		l.repeats--
		return l.request, true, nil
	}
	b, l.request = l.request, nil
	return b, b != nil, nil
}

func (l *line) Send(m frontend.Message) error {
	m.Free()
	l.answers++
	return nil
}

// end makes the client stop waiting, and returns how the call ends.
func (l *line) end(why error) error {
	l.ended = why
	l.owner.Wake()
	l.until(func() bool { return l.over })
	return l.status.Err()
}

// said is a message as it comes from a client.
func said(t testing.TB, m proto.Message) []byte {
	t.Helper()
	data, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// linesTo returns lines to a server that is closed when the test ends.
func linesTo(t testing.TB, b Backend, change func(*Config)) *lines {
	srv, _ := openedServer(t, b, change)
	t.Cleanup(func() { _ = closed(srv, context.Background()) })
	return newLines(srv)
}
