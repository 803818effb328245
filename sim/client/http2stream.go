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

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/client/rpcclient"
	"github.com/detcd/detcd/sim/cluster"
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

func (t *http2Transport) openStream(c *Connection, to *cluster.Replica, request *rpcRequest) *http2Stream {
	stream := &http2Stream{conn: t.connFor(c, to), name: strconv.Itoa(len(t.streams)), method: frontend.Lookup(request.path), request: request}
	t.streams = append(t.streams, stream)
	if !stream.method.Unary {
		t.run.Counts.ByteStreams++
		stream.id = stream.conn.client.OpenStream(request.path, stream.headerFields())
	}
	stream.conn.streams = append(stream.conn.streams, stream)
	return stream
}

func (h *http2Stream) fail(format string, args ...any) {
	h.conn.fail("stream %s, %s: %s", h.name, h.method.Path, fmt.Sprintf(format, args...))
}

func (h *http2Stream) headerFields() []hpack.HeaderField {
	return append(h.request.headerFields(), hpack.HeaderField{Name: streamField, Value: h.name})
}

// sendRequest sends a message to the member, where onArrival runs in a turn.
func (h *http2Stream) sendRequest(message []byte, onArrival func()) {
	if h.clientClosed {
		return
	}
	h.toServer = append(h.toServer, queuedMessage{message, onArrival})
	h.conn.transport.maxRequestBytes = max(h.conn.transport.maxRequestBytes, int64(len(message)))
	if client := h.conn.client; h.method.Unary {
		timeout := strconv.FormatInt(h.call.timeout.Milliseconds(), 10) + "m"
		fields := append(h.headerFields(), hpack.HeaderField{Name: "grpc-timeout", Value: timeout})
		h.id = client.Call(h.method.Path, fields, message)
	} else {
		client.Send(h.id, message)
		if h.method.SingleRequest {
			client.CloseSend(h.id)
		}
	}
	h.conn.flushClient()
}

// closeSend half-closes the stream.
func (h *http2Stream) closeSend() {
	h.conn.client.CloseSend(h.id)
	h.conn.flushClient()
}

// cancel resets the stream from the client's side.
func (h *http2Stream) cancel() {
	if !h.clientClosed {
		h.clientClosed = true
		h.conn.client.Cancel(h.id)
		h.conn.dropStream(h)
		h.conn.flushClient()
	}
}

// closeClient notifies the client that the stream has ended.
func (h *http2Stream) closeClient(r Reply) {
	if !h.clientClosed {
		h.clientClosed = true
		h.conn.dropStream(h)
		if h.call != nil {
			h.call.End(r)
		} else if h.onClosed != nil {
			h.onClosed()
		}
	}
}

// handleAnswer checks and delivers a message or status that the client has received.
func (h *http2Stream) handleAnswer(a rpcclient.Response) {
	reset := a.Refused || a.Reset
	if a.More || h.method.Unary && !reset && len(h.toClient) > 0 {
		if len(h.toClient) == 0 || !bytes.Equal(a.Message, h.toClient[0].bytes) {
			h.fail("the client received an unexpected message of %d bytes, with %d in flight",
				len(a.Message), len(h.toClient))
			return
		}
		message := h.toClient[0]
		h.toClient = h.toClient[1:]
		message.onArrival()
		if a.More {
			return
		}
	}
	switch {
	case !h.accepted && a.Refused:
		h.closeClient(Reply{Refused: true})
	case !h.accepted && a.Code == uint32(codes.Unavailable):
		h.closeClient(Reply{Refused: true}) // see callRuntime.receiveChecked
	case a.Refused && h.trailer != nil && h.trailer.Code() == codes.Unavailable:
		h.trailer.onArrival()
	case reset || h.accepted && h.stream == nil && h.trailer == nil:
		if h.method.Unary && !h.call.deadlinePassed() {
			h.fail("unexpected reset (accepted by the member: %v)", h.accepted)
		}
	case h.trailer == nil || len(h.toClient) > 0 || a.Code != uint32(h.trailer.Code()) || a.Text != h.trailer.Message():
		h.fail("ended with code %d, %q, and %d messages missing; the member's status: %v", a.Code, a.Text, len(h.toClient), h.trailer)
	default:
		h.trailer.onArrival()
	}
	h.closeClient(Reply{Lost: true})
}

// accept binds the stream to its server side. It runs in a turn.
func (h *http2Stream) accept(conn *http2Conn, s *frontend.Stream) {
	token := frontend.Caller(s, "").Token
	if h.conn != conn || h.accepted || s.Method() != h.method || token != h.request.credential.Token {
		h.fail("unexpectedly arrived at %s, for %s, with token %q", conn.to.Name, s.Method().Path, token)
		return
	}
	h.accepted = true
	h.stream = s
	s.Own(h)
	switch call := h.call; {
	case call != nil && conn.onDrained != nil:
		call.Refuse()
	case call != nil && call.Over == nil && !call.runIfAbandoned, h.process != nil && h.process != conn.process, conn.onDrained != nil:
		h.abandon()
	default:
		h.Run()
	}
}

// Wake implements frontend.Waker.
func (h *http2Stream) Wake() { h.conn.Schedule(h, true) }

// Run passes the stream's requests and events to its call. It runs in a turn.
func (h *http2Stream) Run() {
	if h.stream != nil && h.stream.Ended() != nil {
		h.abandon()
	}
	for h.stream != nil && h.trailer == nil {
		message, received, err := h.stream.Receive()
		if err == io.EOF && h.link != nil && !h.link.sendClosed {
			h.link.Ask()
		}
		if !received && (err == nil || err == io.EOF) {
			break
		}
		if len(h.toServer) == 0 || !bytes.Equal(message, h.toServer[0].bytes) {
			h.fail("the member received an unexpected message of %d bytes, with %d in flight: %v",
				len(message), len(h.toServer), err)
			return
		}
		queued := h.toServer[0]
		h.toServer = h.toServer[1:]
		h.lastRequest = queued.bytes
		h.conn.transport.delivering = h
		queued.onArrival()
		h.conn.transport.delivering = nil
	}
	if h.blocked {
		h.flush()
		if !h.blocked {
			h.link.wake()
		}
	}
}

// attach makes l the call that serves the stream.
func (h *http2Stream) attach(l *Link) {
	h.link = l
	l.wire = h
}

// sendResponse sends the call's latest response to the client, where onArrival runs. It is called
// in a turn.
func (h *http2Stream) sendResponse(onArrival func()) {
	if h.stream != nil && h.trailer == nil {
		h.unsent = append(h.unsent, queuedMessage{h.link.encoded.Bytes(), onArrival})
		h.flush()
	}
}

// finish ends the stream from the member's side, in a turn.
func (h *http2Stream) finish(err error, onArrival func()) {
	if h.stream != nil && h.trailer == nil {
		h.trailer = &trailer{status.Convert(err), onArrival}
		h.flush()
	}
}

// flush sends as much as the windows allow. The status follows all messages, unless the call is
// evicted.
func (h *http2Stream) flush() {
	for progress := port.Moving; progress != port.Stalled && (h.blocked || len(h.unsent) > 0); {
		if h.stream.Ended() != nil {
			h.Wake()
			return
		}
		if !h.blocked {
			message := h.unsent[0]
			h.unsent, h.toClient = h.unsent[1:], append(h.toClient, message)
			_ = h.stream.Send(frontend.Buffered(mem.BufferSlice{mem.SliceBuffer(message.bytes)}))
		}
		progress, _ = h.stream.Push() // neither fails for a small message in memory
		h.blocked = progress != port.Sent
	}
	if h.trailer != nil && (!h.blocked || errors.Is(h.trailer.Err(), serve.ErrStalled)) {
		h.closeServer(h.trailer.Status)
	}
	h.conn.Flush()
}

// closeServer finishes the member's side of the stream.
func (h *http2Stream) closeServer(s *status.Status) {
	stream := h.stream
	h.stream = nil
	h.unsent = nil
	h.blocked = false
	stream.Finish(s)
	h.link.cancel()
}

// abandon ends a stream whose client has gone. It runs in a turn.
func (h *http2Stream) abandon() {
	h.trailer = nil
	if h.call != nil {
		h.call.cancel()
	}
	h.closeServer(status.New(codes.DeadlineExceeded, "abandoned"))
}
