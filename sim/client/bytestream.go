package client

import (
	"bytes"
	"fmt"
	"strconv"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/rpcclient"
)

// byteStream is a stream as bytes: one gRPC call, in which client and member send any number of
// messages. What they say is kept beside the bytes, and must be what comes, in its order.
type byteStream struct {
	wire   *byteConn
	name   string
	method *rpc.Method
	said   *said // with the header fields
	id     uint32
	res    *cluster.Process // the life that may serve it; nil: any

	// The client's side.
	gone  bool      // it knows that the stream is over
	ended func()    // called then, unless the client has ended it itself; may be nil
	down  []parcel  // what the member has said and has not come, in order
	last  *farewell // with what the member has ended it

	// The member's side.
	came    bool
	request *rpc.Request // nil: it has not come, or is over
	up      []parcel     // what the client has said and has not come
	unsent  []parcel     // what waits until the client's windows have room
	full    bool         // so it is
	link    *Link        // the call; nil: it has not begun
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
	b := &byteStream{wire: s.wireOf(c, to), name: strconv.Itoa(len(s.streams)), method: methodsByPath[with.path], said: with}
	s.streams = append(s.streams, b)
	s.run.Counts.ByteStreams++
	b.id = b.wire.client.OpenStream(with.path, append(b.said.fields(), hpack.HeaderField{Name: streamField, Value: b.name}))
	b.wire.streams = append(b.wire.streams, b)
	return b
}

func (b *byteStream) fail(format string, args ...any) {
	b.wire.fail("stream %s, %s: %s", b.name, b.method.Path, fmt.Sprintf(format, args...))
}

// say takes a message to the member, and has arrive called there in a turn.
func (b *byteStream) say(m proto.Message, arrive func()) {
	if b.gone {
		return
	}
	p := parcel{encode(m), arrive}
	b.up = append(b.up, p)
	b.wire.client.Say(b.id, p.bytes)
	if b.method.Single {
		b.wire.client.SaidAll(b.id)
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
func (b *byteStream) lose() {
	if !b.gone {
		b.gone = true
		b.wire.dropStream(b)
		if b.ended != nil {
			b.ended()
		}
	}
}

// takes takes what has come to the client.
func (b *byteStream) takes(a rpcclient.Answer) {
	switch {
	case a.More && (len(b.down) == 0 || !bytes.Equal(a.Message, b.down[0].bytes)):
		b.fail("a message of %d bytes has come to the client, and %d others are under way", len(a.Message), len(b.down))
	case a.More:
		p := b.down[0]
		b.down = b.down[1:]
		p.arrive()
	case a.Refused, a.Reset:
		b.lose()
	case b.last == nil || len(b.down) > 0 || a.Code != uint32(b.last.Code()) || a.Text != b.last.Message():
		b.fail("it ends with code %d, %q, and %d messages have not come. The member has ended it: %v", a.Code, a.Text, len(b.down), b.last)
	default:
		b.last.arrive()
		b.lose()
	}
}

// begins has the member take the stream, in a turn.
func (b *byteStream) begins(w *byteConn, e *rpc.Event) {
	token, _ := e.Request.Field(rpctypes.TokenFieldNameGRPC)
	if b.wire != w || b.came || b.method != e.Request.Method || token != b.said.shown.Token {
		b.fail("it has come to %s, for %s, with token %q", w.to.Name, e.Request.Method.Path, token)
		return
	}
	if b.came = true; b.res != nil && b.res != w.res || w.leaving != nil {
		w.server.Drop(e.Request, http2.Cancel) // the member that the client has meant lives no more
		return
	}
	b.request = e.Request
	e.Request.Owner = b
	w.serving = append(w.serving, b)
	if e.Kind == rpc.Call {
		b.hears(e)
	}
}

// hears takes a message that has come to the member, in a turn.
func (b *byteStream) hears(e *rpc.Event) {
	if len(b.up) == 0 || !bytes.Equal(e.Data, b.up[0].bytes) {
		b.fail("a message of %d bytes has come to the member, and %d others are under way", len(e.Data), len(b.up))
		return
	}
	b.wire.server.Consumed(e.Request.Stream, e.Size)
	p := b.up[0]
	b.up = b.up[1:]
	b.wire.of.beginning = began{b.said, e.Request}
	p.arrive()
	b.wire.of.beginning = began{}
}

// serve has a call answer the stream.
func (b *byteStream) serve(l *Link) { b.link, l.bytes = l, b }

// closes notes that the client has no more to say, in a turn.
func (b *byteStream) closes() {
	if b.link != nil {
		b.link.Ask()
	}
}

// answer takes a message from the member to the client, and has arrive called there. It is called in a
// turn.
func (b *byteStream) answer(m proto.Message, arrive func()) {
	if b.request != nil && b.last == nil {
		b.unsent = append(b.unsent, parcel{encode(m), arrive})
		b.send()
	}
}

// finish ends the stream from the member's side, in a turn.
func (b *byteStream) finish(err error, arrive func()) {
	if b.request != nil && b.last == nil {
		b.last = &farewell{status.Convert(err), arrive}
		b.send()
	}
}

// cutShort ends the stream from the member's side, without what has yet to be sent.
func (b *byteStream) cutShort(err error) {
	b.unsent = nil
	b.finish(err, func() {})
	if b.request != nil {
		b.send()
	}
}

// send sends what there is room for.
func (b *byteStream) send() {
	server := b.wire.server
	for len(b.unsent) > 0 && !b.full {
		p := b.unsent[0]
		b.unsent = b.unsent[1:]
		b.down = append(b.down, p)
		prefix := rpc.Prefix(len(p.bytes), false)
		server.Header(b.request, nil)
		b.full = !server.Data(b.request.Stream, false, prefix[:], p.bytes)
	}
	if b.last != nil && len(b.unsent) == 0 {
		request := b.request
		b.leave()
		server.Finish(request, b.last.Status, nil)
	}
	b.wire.flush()
}

// goOn is called in a turn when the client's windows have room again.
func (b *byteStream) goOn() {
	b.full = false
	if b.send(); !b.full {
		b.link.wake()
	}
}

// leave ends what the member knows of the stream.
func (b *byteStream) leave() {
	b.wire.stopServing(b)
	b.request, b.unsent = nil, nil
	b.link.leave()
}

// abandoned is called in a turn when the member knows that nobody is there any more.
func (b *byteStream) abandoned() {
	if request := b.request; request != nil {
		b.leave()
		b.wire.server.Drop(request, http2.NoError)
	}
}
