package client

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/frontend"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/rpcclient"
)

// http2Stream is one gRPC call over HTTP/2, with any number of messages in each direction. Sent
// messages are also queued here, to check that they arrive intact and in order.
type http2Stream struct {
	conn    *http2Conn
	name    string
	method  *frontend.Method
	call    *http2Call  // nil unless the stream carries a single call
	request *rpcRequest // supplies the header fields
	id      uint32
	process *cluster.Process // the process that may serve it; nil: any

	// The client's side.
	clientClosed bool            // the client has seen the stream end
	onClosed     func()          // called then, unless the client cancelled; may be nil
	toClient     []queuedMessage // responses in flight, in order
	trailer      *trailer        // set when the member ends the stream

	// The member's side.
	accepted    bool
	stream      *frontend.Stream // nil before accept and after close
	lastRequest []byte
	toServer    []queuedMessage // requests in flight
	unsent      []queuedMessage // responses that wait for the client's windows
	blocked     bool            // a response is partly sent
	link        *Link           // nil until the call starts
}

// queuedMessage is a message in flight, with its arrival callback.
type queuedMessage struct {
	bytes     []byte
	onArrival func()
}

// trailer is the status with which a member ends a stream.
type trailer struct {
	*status.Status
	onArrival func()
}

// streamField is the header field that carries a stream's index in http2Transport.streams.
const streamField = "simulated-stream"

func (s *http2Transport) openStream(c *Connection, to *cluster.Seat, request *rpcRequest) *http2Stream {
	b := &http2Stream{conn: s.connFor(c, to), name: strconv.Itoa(len(s.streams)), method: frontend.Lookup(request.path), request: request}
	s.streams = append(s.streams, b)
	if !b.method.Unary {
		s.run.Counts.ByteStreams++
		b.id = b.conn.client.OpenStream(request.path, b.headerFields())
	}
	b.conn.streams = append(b.conn.streams, b)
	return b
}

func (b *http2Stream) fail(format string, args ...any) {
	b.conn.fail("stream %s, %s: %s", b.name, b.method.Path, fmt.Sprintf(format, args...))
}

func (b *http2Stream) headerFields() []hpack.HeaderField {
	return append(b.request.headerFields(), hpack.HeaderField{Name: streamField, Value: b.name})
}

// sendRequest sends a message to the member, where onArrival runs in a turn.
func (b *http2Stream) sendRequest(message []byte, onArrival func()) {
	if b.clientClosed {
		return
	}
	b.toServer = append(b.toServer, queuedMessage{message, onArrival})
	b.conn.transport.maxRequestBytes = max(b.conn.transport.maxRequestBytes, int64(len(message)))
	if client := b.conn.client; b.method.Unary {
		timeout := strconv.FormatInt(b.call.timeout.Milliseconds(), 10) + "m"
		fields := append(b.headerFields(), hpack.HeaderField{Name: "grpc-timeout", Value: timeout})
		b.id = client.Call(b.method.Path, fields, message)
	} else {
		client.Say(b.id, message)
		if b.method.Single {
			client.SaidAll(b.id)
		}
	}
	b.conn.flushClient()
}

// closeSend half-closes the stream.
func (b *http2Stream) closeSend() {
	b.conn.client.SaidAll(b.id)
	b.conn.flushClient()
}

// cancel resets the stream from the client's side.
func (b *http2Stream) cancel() {
	if !b.clientClosed {
		b.clientClosed = true
		b.conn.client.GiveUp(b.id)
		b.conn.dropStream(b)
		b.conn.flushClient()
	}
}

// closeClient notifies the client that the stream has ended.
func (b *http2Stream) closeClient(r Reply) {
	if !b.clientClosed {
		b.clientClosed = true
		b.conn.dropStream(b)
		if b.call != nil {
			b.call.End(r)
		} else if b.onClosed != nil {
			b.onClosed()
		}
	}
}

// handleAnswer checks and delivers a message or status that the client has received.
func (b *http2Stream) handleAnswer(a rpcclient.Answer) {
	reset := a.Refused || a.Reset
	if a.More || b.method.Unary && !reset && len(b.toClient) > 0 {
		if len(b.toClient) == 0 || !bytes.Equal(a.Message, b.toClient[0].bytes) {
			b.fail("the client received an unexpected message of %d bytes, with %d in flight",
				len(a.Message), len(b.toClient))
			return
		}
		p := b.toClient[0]
		b.toClient = b.toClient[1:]
		p.onArrival()
		if a.More {
			return
		}
	}
	switch {
	case !b.accepted && a.Refused:
		b.closeClient(Reply{Refused: true})
	case !b.accepted && a.Code == uint32(codes.Unavailable):
		b.closeClient(Reply{Refused: true}) // see callRuntime.receiveChecked
	case a.Refused && b.trailer != nil && b.trailer.Code() == codes.Unavailable:
		b.trailer.onArrival()
	case reset || b.accepted && b.stream == nil && b.trailer == nil:
		if b.method.Unary && !b.call.deadlinePassed() {
			b.fail("unexpected reset (accepted by the member: %v)", b.accepted)
		}
	case b.trailer == nil || len(b.toClient) > 0 || a.Code != uint32(b.trailer.Code()) || a.Text != b.trailer.Message():
		b.fail("ended with code %d, %q, and %d messages missing; the member's status: %v", a.Code, a.Text, len(b.toClient), b.trailer)
	default:
		b.trailer.onArrival()
	}
	b.closeClient(Reply{Lost: true})
}

// accept binds the stream to its server side. It runs in a turn.
func (b *http2Stream) accept(w *http2Conn, s *frontend.Stream) {
	token := frontend.Caller(s, "").Token
	if b.conn != w || b.accepted || s.Method().Owner != b.method || token != b.request.credential.Token {
		b.fail("unexpectedly arrived at %s, for %s, with token %q", w.to.Name, s.Method().Path, token)
		return
	}
	b.accepted = true
	b.stream = s
	s.Own(b)
	switch p := b.call; {
	case p != nil && w.onDrained != nil:
		p.Refuse()
	case p != nil && p.Over == nil && !p.runIfAbandoned, b.process != nil && b.process != w.process, w.onDrained != nil:
		b.abandon()
	default:
		b.Run()
	}
}

// Wake implements frontend.Waker.
func (b *http2Stream) Wake() { b.conn.Soon(b, true) }

// Run passes the stream's requests and events to its call. It runs in a turn.
func (b *http2Stream) Run() {
	if b.stream != nil && b.stream.Ended() != nil {
		b.abandon()
	}
	for b.stream != nil && b.trailer == nil {
		message, received, err := b.stream.Receive()
		if err == io.EOF && b.link != nil && !b.link.sendClosed {
			b.link.Ask()
		}
		if !received && (err == nil || err == io.EOF) {
			break
		}
		if len(b.toServer) == 0 || !bytes.Equal(message, b.toServer[0].bytes) {
			b.fail("the member received an unexpected message of %d bytes, with %d in flight: %v",
				len(message), len(b.toServer), err)
			return
		}
		p := b.toServer[0]
		b.toServer = b.toServer[1:]
		b.lastRequest = p.bytes
		b.conn.transport.delivering = b
		p.onArrival()
		b.conn.transport.delivering = nil
	}
	if b.blocked {
		b.flush()
		if !b.blocked {
			b.link.wake()
		}
	}
}

// attach makes l the call that serves the stream.
func (b *http2Stream) attach(l *Link) {
	b.link = l
	l.wire = b
}

// sendResponse sends the call's latest response to the client, where onArrival runs. It is called
// in a turn.
func (b *http2Stream) sendResponse(onArrival func()) {
	if b.stream != nil && b.trailer == nil {
		b.unsent = append(b.unsent, queuedMessage{b.link.encoded.Bytes(), onArrival})
		b.flush()
	}
}

// finish ends the stream from the member's side, in a turn.
func (b *http2Stream) finish(err error, onArrival func()) {
	if b.stream != nil && b.trailer == nil {
		b.trailer = &trailer{status.Convert(err), onArrival}
		b.flush()
	}
}

// flush sends as much as the windows allow. The status follows all messages, unless the call is
// evicted.
func (b *http2Stream) flush() {
	for progress := port.Moving; progress != port.Stalled && (b.blocked || len(b.unsent) > 0); {
		if b.stream.Ended() != nil {
			b.Wake()
			return
		}
		if !b.blocked {
			p := b.unsent[0]
			b.unsent, b.toClient = b.unsent[1:], append(b.toClient, p)
			_ = b.stream.Send(frontend.Whole(mem.BufferSlice{mem.SliceBuffer(p.bytes)}))
		}
		progress, _ = b.stream.Push() // neither fails for a small message in memory
		b.blocked = progress != port.Sent
	}
	if b.trailer != nil && (!b.blocked || errors.Is(b.trailer.Err(), serve.ErrStalled)) {
		b.closeServer(b.trailer.Status)
	}
	b.conn.Flush()
}

// closeServer finishes the member's side of the stream.
func (b *http2Stream) closeServer(s *status.Status) {
	stream := b.stream
	b.stream = nil
	b.unsent = nil
	b.blocked = false
	stream.Finish(s)
	b.link.cancel()
}

// abandon ends a stream whose client has gone. It runs in a turn.
func (b *http2Stream) abandon() {
	b.trailer = nil
	if b.call != nil {
		b.call.cancel()
	}
	b.closeServer(status.New(codes.DeadlineExceeded, "abandoned"))
}
