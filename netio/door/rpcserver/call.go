package rpcserver

import (
	"context"

	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/shares"
	"github.com/detcd/detcd/node/rpc"
)

// Call is a call that Config.Quick has begun. Whoever has it answers it once, by Answer or Fail.
type Call struct {
	// Method is what Server.Quicken was given.
	Method any
	// Message is valid until Config.Quick returns.
	Message []byte
	// Work is what the answer is part of, if it takes turns with that of other clients. It has no place
	// any more once the call is answered. Nil: it takes none.
	Work *shares.Work

	conn    *conn
	request *rpc.Request
}

// Field returns the first value of a field of the request's header.
func (c *Call) Field(name string) string {
	v, _ := c.request.Field(name)
	return v
}

// Peer is who is on the other side.
func (c *Call) Peer() *Peer { return &c.conn.peer }

// Soon has t run by whoever writes to the client next. It is for the member's turns: it does not
// block. What t answers leaves when it returns.
func (c *Call) Soon(t Task) { c.conn.addTask(t, withCalls) }

func (c *conn) addTask(t Task, when haste) {
	if c.tasks.add(t, when) {
		c.server.writers.add(c, when)
	}
}

// Hold has nobody woken for what Call.Soon leaves, until Release is called.
func (s *Server) Hold() { s.writers.hold() }

// Release ends Hold. As long as free says that the caller has nothing else to do, it runs such tasks
// itself; the rest is for others. It does not wait for clients.
func (s *Server) Release(free func() bool) { s.writers.help(free) }

// Err says why the client waits for an answer no longer, as a context does; nil: it waits.
func (c *Call) Err() error {
	if at := c.request.Deadline; at != 0 && at <= c.conn.server.now() {
		return context.DeadlineExceeded
	}
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.conn.broken || !c.conn.rpc.Answerable(c.request.Stream) {
		return context.Canceled
	}
	return nil
}

// largeAnswer is from how many bytes on an answer is sent piece by piece.
const largeAnswer = 64 << 10

// Answer answers the call, and frees the message once it is sent. It leaves when Config.Quick or the
// Task returns that has called it; any other goroutine calls Flush.
func (c *Call) Answer(message mem.BufferSlice) {
	if message.Len() > largeAnswer {
		c.answerSlowly(message.Free, func(s *stream) error { return s.send(message, false) })
		return
	}
	c.conn.mu.Lock()
	switch len(message) {
	case 1:
		c.conn.rpc.Reply(c.request, message[0].ReadOnlyData())
	default:
		parts := make([][]byte, len(message))
		for i := range message {
			parts[i] = message[i].ReadOnlyData()
		}
		c.conn.rpc.Reply(c.request, parts...)
	}
	c.conn.mu.Unlock()
	message.Free()
	c.Work.Pause()
}

// AnswerSmall is Answer for a message of a few KiB at most. It copies the message.
func (c *Call) AnswerSmall(message []byte) {
	c.conn.mu.Lock()
	c.conn.rpc.Reply(c.request, message)
	c.conn.mu.Unlock()
	c.Work.Pause()
}

// AnswerInPieces is Answer for a message that is made while it is sent: see PieceCodec.
func (c *Call) AnswerInPieces(size int, next func() ([]byte, error)) {
	c.answerSlowly(func() {}, func(s *stream) error { return s.sendPieces(size, next) })
}

// answerSlowly has a goroutine send the answer as the client takes it, and then call free.
func (c *Call) answerSlowly(free func(), send func(*stream) error) {
	work := c.Work // the caller may use its Call again
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.conn.broken { // the server may be closed by now: see Server.running
		free()
		work.Pause()
		return
	}
	s := c.conn.newStream(c.request, c.request.Method.Owner.(*method))
	c.conn.server.running.Go(func() {
		s.TakeTurns(work)
		s.finish(send(s))
		free()
	})
}

// Fail answers the call with a status that is no success.
func (c *Call) Fail(s *status.Status) {
	c.conn.mu.Lock()
	c.conn.rpc.Finish(c.request, s, nil)
	c.conn.mu.Unlock()
	c.Work.Pause()
}

// Flush sends what was answered.
func (c *Call) Flush() { c.conn.write() }
