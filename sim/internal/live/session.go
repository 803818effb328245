package live

import (
	"bytes"
	"compress/gzip"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/node/serve"
)

// messageBytes is etcd's default limit of a gRPC message.
const messageBytes = 2 << 20

var serverConfig = rpc.Config{
	Config:     http2.Config{StreamWindow: 1 << 20, ConnWindow: 4 << 20, MinPing: 5 * time.Second},
	MaxMessage: messageBytes,
	Find:       findMethod,
}

func findMethod(path string) (_ *rpc.Method, missing string) {
	for _, m := range serve.Methods {
		if m.Path == path {
			single := m != serve.Watch && m != serve.KeepAlive
			unary := single && m != serve.RangeStream && m != serve.Observe && m != serve.Snapshot
			return &rpc.Method{Path: path, Single: single, Unary: unary, Owner: m}, ""
		}
	}
	return nil, "unknown method " + path
}

// session is the member's end of a connection. Its methods run in the member's turns.
type session struct {
	frontend *frontend
	conn     *conn
	server   *rpc.Conn
	batch    rpc.Batch
	links    []*link
	wakeAt   port.Instant // of the pending timer; 0 if there is none
	closed   bool
}

func (f *frontend) accept(n *conn) *session {
	s := &session{frontend: f, conn: n, server: rpc.New(f.Now(), serverConfig)}
	f.sessions = append(f.sessions, s)
	return s
}

// receive handles the client's bytes, if any, and expired deadlines.
func (s *session) receive(data []byte) {
	if s.closed {
		return
	}
	s.server.Receive(s.frontend.Now(), data, &s.batch)
	for _, e := range s.batch.Events {
		if e.Kind != rpc.Gone && e.Request.ID != 0 {
			s.handle(e)
		}
	}
	at := s.server.Wake()
	if s.wakeAt != 0 && s.wakeAt <= at {
		return
	}
	s.wakeAt = at
	s.frontend.After(min(at.Sub(s.frontend.Now()), time.Hour), func() {
		if s.wakeAt == at {
			s.wakeAt = 0
			s.receive(nil)
		}
	})
}

func (s *session) handle(e rpc.Event) {
	l, known := e.Request.Owner.(*link)
	if !known {
		l = s.newLink(e.Request)
	}
	switch e.Kind {
	case rpc.Call:
		l.enqueue(message(e))
		l.enqueue(nil, io.EOF)
	case rpc.Message:
		l.enqueue(message(e))
		s.server.Consumed(e.Request.Stream, e.Size)
	case rpc.Closed:
		l.enqueue(nil, io.EOF)
	case rpc.Broken:
		l.enqueue(nil, e.Err.Err())
	case rpc.Late:
		l.ended = call.ErrClientLate
	case rpc.Aborted:
		l.ended = call.ErrClientGone
	}
	if known {
		l.wake()
	} else {
		l.begin()
	}
}

// message returns a copy of an event's message.
func message(e rpc.Event) ([]byte, error) {
	if !e.Compressed {
		return bytes.Clone(e.Data), nil
	}
	var data []byte
	r, err := gzip.NewReader(bytes.NewReader(e.Data))
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(r, messageBytes+1))
	}
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to decompress the message: %v", err)
	}
	if len(data) > messageBytes {
		return nil, status.Errorf(codes.ResourceExhausted,
			"grpc: received message after decompression larger than max %d", messageBytes)
	}
	return data, nil
}

// flush sends the output, and wakes the calls that can write again.
func (s *session) flush() {
	for s.server.Pending() > 0 {
		s.conn.toClient(s.server.Output(nil))
	}
	for _, stream := range s.server.Writable() {
		for _, l := range s.links {
			if l.running && l.request.Stream == stream {
				l.stalled = false
				l.call.Wake()
			}
		}
	}
	if s.server.Err() != nil {
		s.conn.reset()
	}
}

// close cancels the calls of a connection that is gone.
func (s *session) close() {
	s.closed = true
	f := s.frontend
	f.sessions = slices.DeleteFunc(f.sessions, func(o *session) bool { return o == s })
	for _, l := range slices.Clone(s.links) {
		l.ended = call.ErrClientGone
		l.wake()
	}
}
