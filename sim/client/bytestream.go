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

// byteStream is a stream as bytes: one gRPC call, in which client and member send any number of
// messages. What they say is kept beside the bytes, and must be what comes, in its order.
type byteStream struct {
	wire   *byteConn
	name   string
	method *frontend.Method
	call   *byteCall // nil unless the stream is that of one call
	said   *said     // with the header fields
	id     uint32
	res    *cluster.Process // the life that may serve it; nil: any

	// The client's side.
	gone  bool      // it knows that the stream is over
	ended func()    // called then, unless the client has ended it itself; may be nil
	down  []parcel  // what the member has said and has not come, in order
	last  *farewell // with what the member has ended it

	// The member's side.
	came     bool
	stream   *frontend.Stream // nil: it has not come, or is over
	received []byte           // the last request
	up       []parcel         // what the client has said and has not come
	unsent   []parcel         // what waits until the client's windows have room
	full     bool             // a message has left in part
	link     *Link            // the call; nil: it has not begun
}

// parcel is a message on its way, and what is done where it comes.
type parcel struct {
	bytes  []byte
	arrive func()
}

// farewell is the status with which a member ends a stream.
type farewell struct {
	*status.Status
	arrive func()
}

// streamField is the header field with a stream's number, by which the run finds it.
const streamField = "simulated-stream"

// open opens a stream to a member as bytes.
func (s *byteCalls) open(c *Connection, to *cluster.Seat, with *said) *byteStream {
	b := &byteStream{wire: s.wireOf(c, to), name: strconv.Itoa(len(s.streams)), method: frontend.Lookup(with.path), said: with}
	s.streams = append(s.streams, b)
	if !b.method.Unary {
		s.run.Counts.ByteStreams++
		b.id = b.wire.client.OpenStream(with.path, b.fields())
	}
	b.wire.streams = append(b.wire.streams, b)
	return b
}

func (b *byteStream) fail(format string, args ...any) {
	b.wire.fail("stream %s, %s: %s", b.name, b.method.Path, fmt.Sprintf(format, args...))
}

func (b *byteStream) fields() []hpack.HeaderField {
	return append(b.said.fields(), hpack.HeaderField{Name: streamField, Value: b.name})
}

// say takes a message to the member, and has arrive called there in a turn.
func (b *byteStream) say(message []byte, arrive func()) {
	if b.gone {
		return
	}
	b.up = append(b.up, parcel{message, arrive})
	b.wire.of.largest = max(b.wire.of.largest, int64(len(message)))
	if client := b.wire.client; b.method.Unary {
		timeout := strconv.FormatInt(b.call.patience.Milliseconds(), 10) + "m"
		fields := append(b.fields(), hpack.HeaderField{Name: "grpc-timeout", Value: timeout})
		b.id = client.Call(b.method.Path, fields, message)
	} else if client.Say(b.id, message); b.method.Single {
		client.SaidAll(b.id)
	}
	b.wire.sendUp()
}

// saidAll tells the member that no more messages follow.
func (b *byteStream) saidAll() {
	b.wire.client.SaidAll(b.id)
	b.wire.sendUp()
}

// hangUp ends the stream from the client's side.
func (b *byteStream) hangUp() {
	if !b.gone {
		b.gone = true
		b.wire.client.GiveUp(b.id)
		b.wire.dropStream(b)
		b.wire.sendUp()
	}
}

// lose tells the client that the stream is over.
func (b *byteStream) lose(r Reply) {
	if !b.gone {
		b.gone = true
		b.wire.dropStream(b)
		if b.call != nil {
			b.call.End(r)
		} else if b.ended != nil {
			b.ended()
		}
	}
}

// takes takes what has come to the client.
func (b *byteStream) takes(a rpcclient.Answer) {
	reset := a.Refused || a.Reset
	if a.More || b.method.Unary && !reset && len(b.down) > 0 {
		if len(b.down) == 0 || !bytes.Equal(a.Message, b.down[0].bytes) {
			b.fail("a message of %d bytes has come to the client, and %d others are under way",
				len(a.Message), len(b.down))
			return
		}
		p := b.down[0]
		b.down = b.down[1:]
		if p.arrive(); a.More {
			return
		}
	}
	switch {
	case !b.came && a.Refused:
		b.lose(Reply{Refused: true})
	case !b.came && a.Code == uint32(codes.Unavailable):
		b.lose(Reply{Refused: true}) // see carrier.checkRefusals
	case a.Refused && b.last != nil && b.last.Code() == codes.Unavailable:
		b.last.arrive()
	case reset || b.came && b.stream == nil && b.last == nil:
		if b.method.Unary && !b.call.isOver() {
			b.fail("it was reset. The member has begun it: %v", b.came)
		}
	case b.last == nil || len(b.down) > 0 || a.Code != uint32(b.last.Code()) || a.Text != b.last.Message():
		b.fail("it ends with code %d, %q, and %d messages have not come. The member has ended it: %v", a.Code, a.Text, len(b.down), b.last)
	default:
		b.last.arrive()
	}
	b.lose(Reply{Lost: true})
}

// begins has the member take the stream, in a turn.
func (b *byteStream) begins(w *byteConn, s *frontend.Stream) {
	token := frontend.Caller(s, "").Token
	if b.wire != w || b.came || s.Method().Owner != b.method || token != b.said.shown.Token {
		b.fail("it has come to %s, for %s, with token %q", w.to.Name, s.Method().Path, token)
		return
	}
	b.came, b.stream = true, s
	s.Own(b)
	switch p := b.call; {
	case p != nil && w.leaving != nil:
		p.Refuse()
	case p != nil && p.Over == nil && !p.evenLate, b.res != nil && b.res != w.res, w.leaving != nil:
		b.abandon()
	default:
		b.Run()
	}
}

// Wake implements frontend.Waker.
func (b *byteStream) Wake() { b.wire.Soon(b, true) }

// Run hands what has happened on the stream to its call, in a turn.
func (b *byteStream) Run() {
	if b.stream != nil && b.stream.Ended() != nil {
		b.abandon()
	}
	for b.stream != nil && b.last == nil {
		message, came, err := b.stream.Receive()
		if err == io.EOF && b.link != nil && !b.link.saidAll {
			b.link.Ask()
		}
		if !came && (err == nil || err == io.EOF) {
			break
		}
		if len(b.up) == 0 || !bytes.Equal(message, b.up[0].bytes) {
			b.fail("a message of %d bytes has come to the member, and %d others are under way: %v",
				len(message), len(b.up), err)
			return
		}
		p := b.up[0]
		b.up, b.received, b.wire.of.beginning = b.up[1:], p.bytes, b
		p.arrive()
		b.wire.of.beginning = nil
	}
	if b.full {
		if b.send(); !b.full {
			b.link.wake()
		}
	}
}

// serve has a call answer the stream.
func (b *byteStream) serve(l *Link) { b.link, l.bytes = l, b }

// answer takes the call's last message to the client, and has arrive called there. It is called in
// a turn.
func (b *byteStream) answer(arrive func()) {
	if b.stream != nil && b.last == nil {
		b.unsent = append(b.unsent, parcel{b.link.encoded.Bytes(), arrive})
		b.send()
	}
}

// finish ends the stream from the member's side, in a turn.
func (b *byteStream) finish(err error, arrive func()) {
	if b.stream != nil && b.last == nil {
		b.last = &farewell{status.Convert(err), arrive}
		b.send()
	}
}

// send sends what there is room for. The status follows all messages, unless the call is evicted.
func (b *byteStream) send() {
	for progress := port.Moving; progress != port.Stalled && (b.full || len(b.unsent) > 0); {
		if b.stream.Ended() != nil {
			b.Wake()
			return
		}
		if !b.full {
			p := b.unsent[0]
			b.unsent, b.down = b.unsent[1:], append(b.down, p)
			_ = b.stream.Send(frontend.Whole(mem.BufferSlice{mem.SliceBuffer(p.bytes)}))
		}
		progress, _ = b.stream.Push() // neither fails for a small message in memory
		b.full = progress != port.Sent
	}
	if b.last != nil && (!b.full || errors.Is(b.last.Err(), serve.ErrStalled)) {
		b.leave(b.last.Status)
	}
	b.wire.Flush()
}

// leave ends what the member knows of the stream.
func (b *byteStream) leave(s *status.Status) {
	stream := b.stream
	b.stream, b.unsent, b.full = nil, nil, false
	stream.Finish(s)
	b.link.leave()
}

// abandon is called in a turn when the member knows that nobody is there any more.
func (b *byteStream) abandon() {
	if b.last = nil; b.call != nil {
		b.call.cancel()
	}
	b.leave(status.New(codes.DeadlineExceeded, "abandoned"))
}
