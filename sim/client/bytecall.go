package client

import (
	"cmp"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/frontend"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/sim/setup"
)

// In some runs calls go as bytes, over connections as real clients have them. What a member does with
// a call stays the same. What it answers is kept beside the bytes, so that a run knows whether they
// say the same.

// said is what a client says with a call.
type said struct {
	message        proto.Message
	path           string // of its method
	shown          proof
	requiresLeader bool
}

// fields are the header fields that say so.
func (s *said) fields() (f []hpack.HeaderField) {
	if s.shown.Token != "" {
		f = append(f, hpack.HeaderField{Name: rpctypes.TokenFieldNameGRPC, Value: s.shown.Token})
	}
	if s.requiresLeader {
		f = append(f, hpack.HeaderField{Name: rpctypes.MetadataRequireLeaderKey, Value: rpctypes.MetadataHasLeader})
	}
	return f
}

// byteCall is a call as bytes.
type byteCall struct {
	*Call
	stream *byteStream
	// renewals has the stream, if the call is a renewal of a lease. Other calls have their own.
	renewals *renewals
	// given is what the member has answered.
	given   *Reply
	givenAt time.Duration
}

// byteCalls are the calls that go as bytes.
type byteCalls struct {
	run     *Clients
	wires   []*byteConn // those that clients use
	made    int         // connections, all in all
	server  rpc.Config
	largest int64 // of the requests so far
	// streams are those that were opened, by number, and renewals those of them that go on and are for that.
	streams  []*byteStream
	renewals []*renewals
	// beginning is what a member begins.
	beginning *byteStream
}

func newByteCalls(r *Clients) *byteCalls {
	if r.Setup.Posts.Lines == 0 {
		return nil
	}
	p := &byteCalls{run: r, server: r.Setup.Posts.Server}
	p.server.MaxMessage = cmp.Or(p.server.MaxMessage, 8<<20)
	p.server.Find = frontend.Find
	p.server.InitialWindow = r.Setup.Limits.LargeAnswer / 2 // what counts as small, as in production
	return p
}

// take sends a call as bytes. It returns false if that can't be.
func (s *byteCalls) take(e *Call) bool {
	if s == nil || e.said == nil {
		return false
	}
	p := &byteCall{Call: e}
	e.bytes = p
	s.run.Counts.Posts++
	if e.said.path == KeepAlivePath {
		s.renew(p)
	} else {
		b := s.open(e.conn, e.To, e.said)
		p.stream, b.call = b, p
		b.say(b.wire.pad(e.said.message), p.Arrive)
	}
	if p.LostThere {
		p.stream.wire.breakSoon()
	}
	return true
}

// pad encodes a request. While memory is scarce, an unknown field makes some of them uploads.
func (w *byteConn) pad(m proto.Message) []byte {
	b, small := encode(m), w.of.server.InitialWindow
	pads := Is[*pb.PutRequest](m) || Is[*pb.RangeRequest](m)
	if small > 0 && pads && !w.of.run.Healed && w.chance.Permille(400) {
		b = protowire.AppendTag(b, 1000, protowire.BytesType)
		b = protowire.AppendBytes(b, make([]byte, w.chance.Intn(10*small)))
	}
	return b
}

func encode(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic("sim: a message can't be encoded: " + err.Error())
	}
	return b
}

// heard is what a member knows of the caller, as it begins a call: what the header fields say.
func (s *byteCalls) heard(who call.Caller) call.Caller {
	if s == nil || s.beginning == nil {
		return who
	}
	return frontend.Caller(s.beginning.stream, who.Address)
}

// shown is the token with which a call comes that a member begins. Where calls don't go as bytes, a
// client chooses it as late as that.
func (s *byteCalls) shown(who *identity) proof {
	if s == nil || s.beginning == nil {
		return who.Show()
	}
	return s.beginning.said.shown
}

const promiseBytes = "each call comes once and whole, and is answered once, with what the member has said to it"

// answer is what the member says to the call, in a turn.
func (p *byteCall) answer(r Reply) {
	p.given, p.givenAt = &r, p.conn.Run.World.Now()
	if p.renewals != nil {
		p.renewals.tell(p)
	} else {
		p.stream.finish(r.failure(), func() { p.End(r) })
	}
	if p.lostBack {
		p.stream.wire.breakSoon()
	}
}

// failure is the error that a reply has; nil: there is none.
func (r *Reply) failure() error {
	if a, ok := r.Value.(Answer); ok {
		return a.Err
	}
	if err, ok := r.Value.(error); ok {
		return err
	}
	if r.Refused {
		return ErrConnection
	}
	return nil
}

// giveUp tells the member that nobody waits for the answer any more.
func (p *byteCall) giveUp() {
	if p.renewals != nil {
		p.renewals.giveUp(p)
		return
	}
	b, waited := p.stream, p.conn.Run.World.Now()-p.givenAt
	if !b.gone && p.given != nil && waited > b.wire.takes() && p.To.Host.Calm() > waited {
		b.fail("the member has answered it %v ago, and nothing has come", waited)
	}
	b.hangUp()
}

// isOver says whether the member may have given the call up, as its time is over by any clock.
func (p *byteCall) isOver() bool {
	return time.Duration(p.conn.Run.Now()-p.asked) >= p.patience-p.patience*setup.DriftMost/1_000_000-time.Millisecond
}
