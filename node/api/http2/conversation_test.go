package http2

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/http2/http2test"
	"github.com/detcd/detcd/node/port"
)

// A talk is a conversation of a client and an owner that both do what a program of bytes says, at any
// time and in any order, while the bytes are cut anywhere and the writer is behind. The client holds
// the connection to the protocol. Here the owner holds it to what package http2 promises, and both
// look at the end that nothing was lost.
type conversation struct {
	testing.TB
	p      *http2test.Program
	client *http2test.Client
	c      *Conn
	cut    int // the most bytes that come at a time
	now    port.Instant
	in     Batch
	batch  int // counts the reads
	buffer []byte
	open   []*owned          // requests that the owner has to end
	all    map[uint32]*owned // that it was told of
}

// owned is a request as its owner sees it.
type owned struct {
	Stream
	heard, owed int  // bytes of its body that have come, and those that are not consumed
	whole       bool // the client has ended its part
	aborted     bool
	headed      bool // the answer has begun
	said        int  // bytes of it
	waits       bool // for Writable
	full        bool // some of what it has said waits, so it says no more
	lost        bool // the owner has given it up
	over        int  // the read after which the owner has ended it; 0: it has not
}

const (
	testPingTimeout  = 10 * time.Second // for answers to pings
	conversationData = 40_000           // the most data that an owner says at a time
)

func newConversation(t testing.TB, program []byte) *conversation {
	p := http2test.NewProgram(program)
	legal := p.Chance(128)
	config := Config{MaxStreams: 5, MaxHeaderBytes: 2000, MaxOutput: http2test.OneOf(p, 1000, 100, 100_000),
		StreamWindow: http2test.OneOf(p, 1, 100_000), ConnWindow: http2test.OneOf(p, 1, 200_000),
		PingAfter: time.Minute, PingTimeout: testPingTimeout}
	config.Grower = mover{}
	if !legal {
		config.MaxQueuedBytes = http2test.OneOf(p, 3000, 100_000)
		config.MinPingInterval = http2test.OneOf(p, 0, time.Second)
		config.PermitPingWithoutStream = p.Chance(128)
	}
	return &conversation{TB: t, p: p, c: New(1, config), cut: http2test.OneOf(p, 1<<20, 1000, 30, 1), now: 1,
		client: http2test.NewClient(t, p, legal), all: map[uint32]*owned{}}
}

// converse has a talk of a program, to its end.
func converse(t testing.TB, program []byte) *conversation {
	k := newConversation(t, program)
	for !k.p.Ended() && k.c.Err() == nil {
		k.step()
		checkInvariants(t, k.c)
	}
	k.settle()
	return k
}

// mover is a Grower that gives too little, and destroys what it has replaced.
type mover struct{}

func (mover) Grow(b []byte, n int) []byte {
	moved := append(make([]byte, 0, len(b)+n/2), b...)
	clear(b)
	return moved
}

func (k *conversation) step() {
	switch k.p.Below(16) {
	case 0, 1, 2:
		k.begin()
	case 3, 4, 5:
		k.send()
	case 6, 7:
		k.client.WriteControlFrame()
	case 8:
		if s := k.client.RandomStream(); s != nil && s.Live() {
			k.client.ResetStream(s)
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
		k.now = k.now.Add(http2test.OneOf(k.p, time.Millisecond, time.Second, testPingTimeout-1, time.Minute))
		k.exchange()
	default:
		k.exchange()
	}
}

// begin has the client begin a request.
func (k *conversation) begin() {
	fields := []string{":method", "POST", ":scheme", "http", ":path", "/a"}
	end := k.p.Chance(50)
	switch k.p.Below(8) {
	case 0: // more than the server takes
		large := strings.Repeat("x", 900)
		fields = append(fields, "a", large, "b", large, "c", large)
	case 1:
		if !end {
			fields = append(fields, "content-length", "10")
		}
	case 2:
		if !k.client.Legal {
			fields = fields[:2*k.p.Below(4)]
		}
	}
	k.client.Begin(end, fields...)
}

// send has the client send a piece of a body, or trailers.
func (k *conversation) send() {
	s := k.client.RandomStream()
	if s == nil || !s.Sends() {
		return
	}
	n, end := http2test.OneOf(k.p, 0, 1, 10, 300, 5000, 16_000), k.p.Chance(80)
	if end && k.p.Chance(80) {
		k.client.Trailers(s, "sum", strconv.Itoa(s.Sent))
		return
	}
	k.client.Write(s, content(s.ID, s.Sent, n), end)
}

// content is what a body has from a place on. No two streams have the same.
func content(id uint32, from, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(int(id)*37 + (from+i)*7 + (from+i)>>8)
	}
	return b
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

// write is the writer's work.
func (k *conversation) write() {
	if k.p.Chance(30) {
		k.buffer = nil
	}
	b := k.c.Output(k.buffer)
	k.client.Read(b)
	clear(b)
	k.buffer = b[:0]
	k.look()
}

// look asks which streams may go on.
func (k *conversation) look() {
	for _, name := range k.c.Writable() {
		if s := k.c.streams.get(name); s != nil && s.queuedLen() > 0 {
			k.Fatalf("stream %d is called writable, and %d bytes of it wait", name.ID, s.queuedLen())
		}
		if r := k.all[name.ID]; r != nil {
			r.waits, r.full = false, false
		}
	}
	for _, r := range k.open {
		s := k.c.streams.get(r.Stream)
		if r.waits && s != nil && !s.abortedOrEnded() && s.queuedLen() == 0 && min(s.sendWindow, k.c.sendCapacity()) > 0 && !k.c.out.schedulePingPending {
			k.Fatalf("the owner of stream %d waits though there is room, and no ping brings its turn", r.ID)
		}
	}
}

func (k *conversation) receive(piece []byte) {
	k.batch++
	gone := k.c.Err() != nil
	k.c.Receive(k.now, piece, &k.in)
	checkInvariants(k, k.c)
	for i, e := range k.in.Events {
		if e.Kind == ConnClosed {
			if gone || i < len(k.in.Events)-1 {
				k.Fatalf("the connection has ended before: %v", gone)
			}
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
	c := &k.c.config
	if n := len(k.c.out.buf); n > c.MaxOutput+c.MaxQueuedBytes+2*conversationData || k.c.out.queuedBytes > int(c.MaxStreams)*conversationData {
		k.Fatalf("%d bytes of output and %d of data wait for a client that does not read", n, k.c.out.queuedBytes)
	}
	if k.c.Open()-k.c.streams.aborted > int(c.MaxStreams) || len(k.c.partial) > frameHeaderLen+maxFrameSize || len(k.c.block.splitFields) > c.MaxHeaderBytes/32 {
		k.Fatalf("%d requests are open, %d bytes and %d fields are kept", k.c.Open(), len(k.c.partial), len(k.c.block.splitFields))
	}
	k.look()
}

func (k *conversation) hear(e Event) {
	r := k.all[e.Stream.ID]
	if e.Kind == Begin {
		if r != nil || e.Stream.ID > k.client.LastServed {
			k.Fatalf("%s: it has begun before, or the client was told that it is lost", describe(e))
		}
		r = &owned{Stream: e.Stream, whole: e.End}
		k.all[r.ID] = r
		k.open = append(k.open, r)
		return
	}
	if r == nil || r.Stream != e.Stream || r.aborted || r.over != 0 && r.over < k.batch || r.whole && e.Kind != Aborted {
		k.Fatalf("%s: %+v", describe(e), r)
	}
	switch e.Kind {
	case Body:
		if k.client.Legal && !bytes.Equal(e.Data, content(r.ID, r.heard, len(e.Data))) {
			k.Fatalf("stream %d has another body from byte %d on", r.ID, r.heard)
		}
		r.heard += len(e.Data)
		r.owed += len(e.Data)
		if r.over != 0 {
			k.consume(r, r.owed)
		}
		r.whole = e.End
	case Trailers:
		r.whole = true
	case Aborted:
		r.aborted = true
	}
}

func (k *conversation) consume(r *owned, n int) {
	k.c.Consumed(r.Stream, n)
	r.owed -= n
}

// act has the owner do something.
func (k *conversation) act() {
	if k.p.Chance(3) {
		k.c.Shutdown(k.now)
	}
	if len(k.open) == 0 {
		return
	}
	r := k.open[k.p.Below(len(k.open))]
	switch k.p.Below(12) {
	case 0, 1:
		k.consume(r, r.owed/2+r.owed&1)
	case 2, 3, 4, 5, 6:
		if n, end := http2test.OneOf(k.p, 0, 1, 10, 300, 3000, conversationData),
			k.p.Chance(60); !r.full {
			k.say(r, n, end)
		}
	case 7, 8:
		k.head(r)
		block := bytes.Clone(grpcTail)
		if k.p.Chance(20) { // more than a frame
			block = AppendField(block, "large", strings.Repeat("x", 20_000))
		}
		k.c.Headers(r.Stream, block, true)
		k.end(r)
	case 9:
		k.c.Reset(r.Stream, Cancel)
		r.lost = true
		k.end(r)
	case 10:
		k.c.Abort(r.Stream, Cancel)
		r.lost = true
	case 11:
		k.c.Await(r.Stream)
		r.waits = k.c.AwaitsResponse(r.Stream)
	}
}

func (k *conversation) head(r *owned) {
	if !r.headed {
		r.headed = true
		k.c.Headers(r.Stream, grpcHead, false)
	}
}

func (k *conversation) say(r *owned, n int, end bool) {
	k.head(r)
	b := content(r.ID+1, r.said, n)
	r.said += n
	r.full = !k.c.Data(r.Stream, end, b[:n/2], nil, b[n/2:])
	r.waits = r.waits || r.full && !end
	clear(b)
	if end {
		k.end(r)
	}
}

// end notes that the owner has ended a request.
func (k *conversation) end(r *owned) {
	r.over = k.batch
	k.open = slices.DeleteFunc(k.open, func(o *owned) bool { return o == r })
	k.consume(r, r.owed)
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
	for _, s := range k.client.Streams {
		if s.Sends() {
			k.client.Write(s, content(s.ID, s.Sent, 10), true)
		}
		if s.Sends() { // there was no room
			k.client.ResetStream(s)
		}
	}
	for range 3 { // who hears of an abort answers no more, and what waited before goes on
		k.client.OpenWindows()
		k.drain()
		for len(k.open) > 0 {
			k.say(k.open[0], 10, true)
		}
	}
	if k.c.shutdown.started {
		k.now = k.now.Add(shutdownPingTimeout)
		k.drain()
	}
	switch err := k.c.Err(); {
	case err != nil && !errors.Is(err, ErrShutdown):
		if k.client.Legal {
			k.Fatalf("the client has kept to the protocol: %v", err)
		}
		return
	case (err != nil) != k.c.shutdown.started:
		k.Fatalf("after a shutdown: %v; the connection has ended: %v", k.c.shutdown.started, err)
	}
	if k.c.Open() > 0 || k.c.out.queuedBytes > 0 || k.c.Err() == nil && (k.c.unconsumed != 0 || k.client.SendWindow() < k.c.config.ConnWindow/2) {
		k.Errorf("%d requests are open, %d bytes wait, and the client may send %d", k.c.Open(), k.c.out.queuedBytes, k.client.SendWindow())
	}
	for _, s := range k.client.Streams {
		k.compare(s, k.all[s.ID])
	}
}

// compare looks that a request has ended for its client as it has for its owner.
func (k *conversation) compare(s *http2test.Stream, r *owned) {
	switch {
	case s.Canceled, s.ID > k.client.LastServed:
	case s.Live():
		k.Errorf("stream %d has no answer. Its owner: %+v", s.ID, r)
	case r == nil || r.lost || r.aborted || s.Reset && !k.client.Legal:
	case !s.Complete || !bytes.Equal(s.Body, content(r.ID+1, 0, r.said)):
		k.Errorf("the answer on stream %d is whole: %v; it has %d bytes, of %d", s.ID, s.Complete, len(s.Body), r.said)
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
		seeds = 18_000 // a minute, with those of package frontend
	}
	for seed := range seeds {
		if converse(t, http2test.Seeded(1000+seed, 400)); t.Failed() {
			t.Fatalf("seed %d", 1000+seed)
		}
	}
}
