package frontend

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/http2"
	"github.com/detcd/detcd/node/api/http2/http2test"
	"github.com/detcd/detcd/node/port"
)

// A talk is a conversation of a client and an owner that both do what a program of bytes says, as in
// package http2. The client knows what it has asked, and the owner what it has answered: each message
// must come once, whole and in order, and each request must end for both.
type conversation struct {
	testing.TB
	p      *http2test.Program
	client *http2test.Client
	c      *Conn
	cut    int // the most bytes that come at a time
	now    port.Instant
	in     Batch
	asked  map[uint32]*asked
	open   []*owned // requests that the owner has to end
	all    map[uint32]*owned
	ended  bool // a request since the last read
}

// asked is a request as its client knows it.
type asked struct {
	*http2test.Stream
	// odd: something about it is wrong or rare, so it may be refused.
	odd      bool
	raw      bool // some bytes that are no message, or one by chance
	single   bool
	messages []sentMessage
	body     []byte // what is still to be sent
	end      bool   // and then no more follows
}

type sentMessage struct {
	text       []byte
	compressed bool
}

// owned is a request as its owner knows it.
type owned struct {
	*Request
	id     uint32
	heard  int  // messages
	owed   int  // bytes of them that are not consumed
	silent bool // nobody waits for an answer any more
	lost   bool // so it is, or the owner has given it up
	over   bool
	said   []byte
	code   codes.Code
}

const testPingTimeout = 10 * time.Second // for answers to pings

func newConversation(t testing.TB, program []byte) *conversation {
	p := http2test.NewProgram(program)
	config := Config{MaxMessage: http2test.OneOf(p, maxMessage, 100_000), Find: find,
		HTTP: map[bool]func(*Event){true: ignoreHTTP}[p.Chance(128)],
		Config: http2.Config{MaxStreams: 5, MaxOutput: http2test.OneOf(p, 1000, 100, 100_000),
			StreamWindow: http2test.OneOf(p, 1, 200_000), ConnWindow: http2test.OneOf(p, 1, 200_000),
			PingAfter: time.Minute, PingTimeout: testPingTimeout}}
	legal := p.Chance(180)
	if !legal {
		config.MaxQueuedBytes = http2test.OneOf(p, 3000, 100_000)
	}
	return &conversation{TB: t, p: p, c: NewConn(new(manual), config), now: 1, cut: http2test.OneOf(p, 1<<20, 1000, 30, 1),
		client: http2test.NewClient(t, p, legal), asked: map[uint32]*asked{}, all: map[uint32]*owned{}}
}

// converse has a talk of a program, to its end.
func converse(t testing.TB, program []byte) {
	k := newConversation(t, program)
	for !k.p.Ended() && k.c.Err() == nil {
		k.step()
	}
	k.settle()
}

func (k *conversation) step() {
	switch k.p.Below(16) {
	case 0, 1, 2:
		k.begin()
	case 3, 4, 5, 6:
		if a := k.some(); a != nil && a.Sends() {
			k.say(a)
			k.send(a)
		}
	case 7:
		k.client.WriteControlFrame()
	case 8:
		if a := k.some(); a != nil && a.Live() {
			k.client.ResetStream(a.Stream)
		}
	case 9:
		if !k.client.Legal {
			k.client.WriteIllegalFrame()
		}
	case 10, 11, 12:
		k.act()
	case 13:
		if k.client.Legal {
			k.drain() // its answers to pings are under way
		}
		k.now = k.now.Add(http2test.OneOf(k.p, time.Millisecond, 5*time.Millisecond, time.Second, time.Minute))
		k.exchange()
	default:
		k.exchange()
	}
}

// some draws one of the last requests. Nil: there is none, or it came of a frame against the protocol.
func (k *conversation) some() *asked {
	if s := k.client.RandomStream(); s != nil {
		return k.asked[s.ID]
	}
	return nil
}

// begin has the client begin a request: most are as they should be.
func (k *conversation) begin() {
	path, kind := http2test.OneOf(k.p, one, one, many), "application/grpc"
	var more []string
	odd := true
	switch k.p.Below(16) {
	case 0:
		path = "/test.Test/Two"
	case 1:
		kind = "application/json" // no gRPC
	case 2:
		more = []string{"grpc-timeout", http2test.OneOf(k.p, "0n", "7m", "2S", "x", "99999999H")}
	case 3:
		more = []string{"a-bin", http2test.OneOf(k.p, "AAEC", "A*")}
	case 4:
		more = []string{"host", "a"}
	default:
		odd = false
	}
	if k.p.Chance(100) {
		more = append(more, "grpc-encoding", "gzip")
	}
	s := k.client.Begin(k.p.Chance(5), append([]string{":method", "POST", ":scheme", "http", ":path", path,
		":authority", "a", "content-type", kind, "te", "trailers"}, more...)...)
	if s != nil {
		k.asked[s.ID] = &asked{Stream: s, odd: odd || s.Ended, single: path == one}
	}
}

// say has the client make up its mind about what it sends next in a request.
func (k *conversation) say(a *asked) {
	if a.end || len(a.body) > 0 {
		return
	}
	a.end = k.p.Chance(128)
	if k.p.Chance(20) {
		a.odd, a.raw, a.end = true, true, true
		a.body = bytes.Clone(k.p.Bytes(http2test.OneOf(k.p, 3, 5, 9)))
		return
	}
	n := http2test.OneOf(k.p, 0, 1, 90, maxMessage, maxMessage+1, 70_000)
	m := sentMessage{text: content(a.ID, len(a.messages), n), compressed: k.p.Chance(60)}
	prefix := Prefix(n, m.compressed)
	a.body = append(prefix[:], m.text...)
	a.messages = append(a.messages, m)
	// Messages that are too large, or compressed in no way that was named, are refused.
	a.odd = a.odd || n > maxMessage || m.compressed
}

// content is a message. No two requests have the same.
func content(id uint32, number, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(int(id)*37 + number*11 + i*7 + i>>8)
	}
	return b
}

// send sends what the windows have room for, in pieces.
func (k *conversation) send(a *asked) {
	for range 10 {
		if !a.Sends() || len(a.body) == 0 && !a.end {
			return
		}
		n := min(len(a.body), http2test.OneOf(k.p, 20_000, 20_000, 3, 300))
		if n = k.client.Write(a.Stream, a.body[:n], a.end && n == len(a.body)); n == 0 {
			return
		}
		a.body = a.body[n:]
	}
}

// exchange gives the connection what the client has sent, and mostly the client what the connection
// has to say.
func (k *conversation) exchange() {
	wire := k.client.Sent()
	for first := true; first || len(wire) > 0; first = false {
		if k.c.Full() {
			k.write()
		}
		n := min(k.cut, len(wire))
		k.receive(wire[:n])
		wire = wire[n:]
	}
	if !k.p.Chance(60) {
		k.write()
	}
}

func (k *conversation) write() {
	b := k.c.Output(nil)
	k.client.Read(b)
	clear(b)
}

func (k *conversation) receive(piece []byte) {
	k.ended = false
	k.c.parse(k.now, piece, &k.in)
	for _, e := range k.in.events { // the owner may answer a late request before it hears of that
		if e.Kind == deadlineExceeded && k.isRight(e, nil, nil) && k.all[e.Request.ID] != nil {
			k.all[e.Request.ID].lost = true
		}
	}
	for _, e := range k.in.events {
		if e.Kind == connClosed {
			return
		}
		k.hear(e)
		if k.p.Chance(20) { // some things are done at once
			k.act()
		}
	}
	clear(piece) // nothing may be kept of it
	if k.c.Err() == nil && k.c.Wake() <= k.now {
		k.Fatalf("the connection wants to be told the time at once, again and again")
	}
}

func (k *conversation) hear(e Event) {
	id := e.Request.ID
	if id == 0 {
		if !k.ended {
			k.Fatalf("an event of kind %d is about nothing", e.Kind)
		}
		return
	}
	o := k.all[id]
	begins := e.Kind == wholeRequest || e.Kind == streamOpened || e.Kind == Plain
	if begins != (o == nil) || o != nil && (o.over || o.silent || o.Request != e.Request) || id > k.client.LastServed {
		k.Fatalf("an event of kind %d for stream %d: %+v", e.Kind, id, o)
	}
	if begins {
		o = &owned{Request: e.Request, id: id}
		k.open = append(k.open, o)
		k.all[id] = o
	}
	o.owed += e.Size
	if e.Kind == wholeRequest || e.Kind == streamMessage {
		o.heard++
	}
	if k.client.Legal && !k.isRight(e, o, k.asked[id]) {
		k.Fatalf("an event of kind %d with %d bytes for stream %d: %+v", e.Kind, len(e.Data), id, o)
	}
	o.silent = e.Kind == Aborted || e.Kind == deadlineExceeded
	o.lost = o.lost || o.silent
}

// isRight says whether an event tells what the client has done.
func (k *conversation) isRight(e Event, o *owned, a *asked) bool {
	switch e.Kind {
	case wholeRequest, streamMessage:
		if a.raw {
			return true
		}
		if o.heard > len(a.messages) ||
			e.Kind == wholeRequest && (len(a.messages) != 1 || !a.Ended) {
			return false
		}
		m := a.messages[o.heard-1]
		return m.compressed == e.compressed && bytes.Equal(m.text, e.Data)
	case halfClosed:
		return a.Ended && (a.raw || o.heard == len(a.messages))
	case badMessage:
		return a.odd
	case Aborted:
		return a.Canceled
	case deadlineExceeded:
		return e.Request.Deadline != 0 && e.Request.Deadline <= k.now
	}
	return true
}

// act has the owner do something.
func (k *conversation) act() {
	if k.p.Chance(3) {
		k.c.Shutdown(k.now)
	}
	if len(k.open) == 0 {
		return
	}
	o := k.open[k.p.Below(len(k.open))]
	switch k.p.Below(10) {
	case 0, 1:
		k.consume(o, (o.owed+1)/2)
	case 2, 3, 4:
		k.tell(o, http2test.OneOf(k.p, 0, 1, 10, 300, 3000, 40_000))
	case 5, 6:
		k.answer(o)
	case 7:
		k.finish(o, codes.NotFound)
	case 8:
		o.lost = true
		k.end(o, func() { k.c.Drop(o.Request, http2.Cancel) })
	case 9:
		o.lost = true
		k.c.Abort(o.Stream, http2.Cancel)
	}
}

func (k *conversation) consume(o *owned, n int) {
	k.c.Consumed(o.Stream, n)
	o.owed -= n
}

// tell answers by a message, with more to come.
func (k *conversation) tell(o *owned, n int) {
	k.c.respond(o.Request, nil)
	prefix, text := Prefix(n, false), content(o.id+1, len(o.said), n)
	o.said = append(append(o.said, prefix[:]...), text...)
	k.c.Data(o.Stream, false, prefix[:], text[:n/2], text[n/2:])
	clear(text)
}

// answer answers by a message, and ends the request.
func (k *conversation) answer(o *owned) {
	prefix, text := Prefix(90, false), content(o.id+1, len(o.said), 90)
	o.said = append(append(o.said, prefix[:]...), text...)
	k.end(o, func() { k.c.reply(o.Request, text[:1], text[1:]) })
	clear(text)
}

// finish ends a request by a status.
func (k *conversation) finish(o *owned, code codes.Code) {
	o.code = code
	k.end(o, func() {
		k.c.finish(o.Request, status.New(code, "100%"), []hpack.HeaderField{{Name: "a-bin", Value: "\x00"}})
	})
}

func (k *conversation) end(o *owned, by func()) {
	k.open = slices.DeleteFunc(k.open, func(other *owned) bool { return other == o })
	o.over, k.ended = true, true
	by()
}

// drain carries all that is under way.
func (k *conversation) drain() {
	for range 1000 {
		k.exchange()
		if k.write(); k.client.Quiet() && k.c.Pending() == 0 {
			return
		}
	}
	k.Fatalf("client and server keep each other busy")
}

// settle ends all that is under way. Then each request has its answer, or its client knows that it
// has none, and nothing is left.
func (k *conversation) settle() {
	k.client.CloseBlock()
	for range 20 { // what is larger than a window takes several
		k.client.OpenWindows()
		more := false
		for _, s := range k.client.Streams {
			if a := k.asked[s.ID]; a != nil && s.Sends() {
				a.end = true
				k.send(a)
				more = true
			}
		}
		k.drain()
		for _, o := range k.open {
			k.consume(o, o.owed)
		}
		if !more {
			break
		}
	}
	for _, s := range k.client.Streams {
		if s.Sends() {
			k.client.ResetStream(s)
		}
	}
	for range 2 { // who hears of an abort answers no more, and what waited before goes on
		k.drain()
		for len(k.open) > 0 {
			k.answer(k.open[0])
		}
		k.client.OpenWindows()
	}
	k.now = k.now.Add(5 * time.Second) // for a client that does not close its connection
	k.drain()
	if err := k.c.Err(); err != nil && !errors.Is(err, http2.ErrShutdown) {
		if k.client.Legal {
			k.Fatalf("the client has kept to the protocol: %v", err)
		}
		return
	}
	if k.c.Open() > 0 || k.c.Err() == nil && k.client.SendWindow() < max(k.c.config.ConnWindow, 1<<16-1)/2 {
		k.Errorf("%d requests are open, and the client may send %d bytes", k.c.Open(), k.client.SendWindow())
	}
	for _, r := range k.c.requests {
		if r != nil {
			k.Errorf("the request on stream %d is still known", r.ID)
		}
	}
	for _, r := range k.c.free {
		if r.ID != 0 || r.reader.message != nil || r.Owner != nil {
			k.Errorf("a request that is over keeps %v", r)
		}
	}
	for _, s := range k.client.Streams {
		k.compare(s, k.asked[s.ID], k.all[s.ID])
	}
}

// compare looks that a request has ended for its client as it has for its owner.
func (k *conversation) compare(s *http2test.Stream, a *asked, o *owned) {
	switch {
	case s.Canceled, s.ID > k.client.LastServed:
	case s.Live():
		k.Errorf("stream %d has no answer. Its owner: %+v", s.ID, o)
	case !k.client.Legal, o != nil && o.lost:
	case o == nil:
		busy := s.Reset && s.Code == http2test.RefusedStream
		if !busy && !a.odd && (!a.single || len(a.messages) == 1) {
			k.Errorf("stream %d was refused: %+v", s.ID, s)
		}
	case !s.Complete || !bytes.Equal(s.Body, o.said) || s.Field("grpc-status") != strconv.Itoa(int(o.code)):
		k.Errorf("the answer on stream %d is whole: %v; it has %d bytes, of %d, and status %s, of %d",
			s.ID, s.Complete, len(s.Body), len(o.said), s.Field("grpc-status"), o.code)
	}
}

// FuzzConversation has talks that nobody has thought of.
func FuzzConversation(f *testing.F) {
	for seed := range uint64(20) {
		f.Add(http2test.Seeded(seed, 300))
	}
	f.Fuzz(func(t *testing.T, program []byte) {
		if len(program) < 5000 {
			converse(t, program)
		}
	})
}

// The same for seeds, where no fuzzer runs.
func TestConversation_OfManySeeds(t *testing.T) {
	seeds := uint64(suite.Size(200, 2000))
	if suite.Nightly() {
		seeds = 18_000 // a minute, with those of package http2
	}
	for seed := range seeds {
		if converse(t, http2test.Seeded(1000+seed, 400)); t.Failed() {
			t.Fatalf("seed %d", 1000+seed)
		}
	}
}
