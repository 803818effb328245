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

// rpcRequest is what a client says with a call.
type rpcRequest struct {
	message        proto.Message
	path           string // of its method
	credential     credential
	requiresLeader bool
}

// headerFields are the header fields that say so.
func (s *rpcRequest) headerFields() (f []hpack.HeaderField) {
	if s.credential.Token != "" {
		f = append(f, hpack.HeaderField{Name: rpctypes.TokenFieldNameGRPC, Value: s.credential.Token})
	}
	if s.requiresLeader {
		f = append(f, hpack.HeaderField{Name: rpctypes.MetadataRequireLeaderKey, Value: rpctypes.MetadataHasLeader})
	}
	return f
}

// http2Call is a call as bytes.
type http2Call struct {
	*Call
	stream *http2Stream
	// renewals has the stream, if the call is a renewal of a lease. Other calls have their own.
	renewals *renewalStream
	// reply is what the member has answered.
	reply     *Reply
	repliedAt time.Duration
}

// http2Transport are the calls that go as bytes.
type http2Transport struct {
	run             *Clients
	conns           []*http2Conn // those that clients use
	dialed          int          // connections, all in all
	serverConfig    rpc.Config
	maxRequestBytes int64 // of the requests so far
	// streams are those that were opened, by number, and renewals those of them that go on and are for that.
	streams  []*http2Stream
	renewals []*renewalStream
	// delivering is what a member begins.
	delivering *http2Stream
}

func newHTTP2Transport(r *Clients) *http2Transport {
	if r.Setup.Posts.Lines == 0 {
		return nil
	}
	p := &http2Transport{run: r, serverConfig: r.Setup.Posts.Server}
	p.serverConfig.MaxMessage = cmp.Or(p.serverConfig.MaxMessage, 8<<20)
	p.serverConfig.Find = frontend.Find
	p.serverConfig.InitialWindow = r.Setup.Limits.LargeAnswer / 2 // what counts as small, as in production
	return p
}

// trySend sends a call as bytes. It returns false if that can't be.
func (s *http2Transport) trySend(call *Call) bool {
	if s == nil || call.request == nil {
		return false
	}
	c := &http2Call{Call: call}
	call.wire = c
	s.run.Counts.Posts++
	if call.request.path == KeepAlivePath {
		s.sendRenewal(c)
	} else {
		b := s.openStream(call.conn, call.To, call.request)
		c.stream, b.call = b, c
		b.sendRequest(b.conn.encodePadded(call.request.message), c.Arrive)
	}
	if c.LostThere {
		c.stream.conn.breakSoon()
	}
	return true
}

// encodePadded encodes a request. While memory is scarce, an unknown field makes some of them uploads.
func (w *http2Conn) encodePadded(m proto.Message) []byte {
	b, small := encode(m), w.transport.serverConfig.InitialWindow
	paddable := Is[*pb.PutRequest](m) || Is[*pb.RangeRequest](m)
	if small > 0 && paddable && !w.transport.run.Healed && w.rng.Permille(400) {
		b = protowire.AppendTag(b, 1000, protowire.BytesType)
		b = protowire.AppendBytes(b, make([]byte, w.rng.Intn(10*small)))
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

// caller is what a member knows of the caller, as it begins a call: what the header fields say.
func (s *http2Transport) caller(caller call.Caller) call.Caller {
	if s == nil || s.delivering == nil {
		return caller
	}
	return frontend.Caller(s.delivering.stream, caller.Address)
}

// credential is the token with which a call comes that a member begins. Where calls don't go as bytes, a
// client chooses it as late as that.
func (s *http2Transport) credential(id *identity) credential {
	if s == nil || s.delivering == nil {
		return id.Show()
	}
	return s.delivering.request.credential
}

const invariantDelivery = "each call comes once and whole, and is answered once, with what the member has said to it"

// respond is what the member says to the call, in a turn.
func (c *http2Call) respond(r Reply) {
	c.reply, c.repliedAt = &r, c.conn.Run.World.Now()
	if c.renewals != nil {
		c.renewals.respond(c)
	} else {
		c.stream.finish(r.err(), func() { c.End(r) })
	}
	if c.lostBack {
		c.stream.conn.breakSoon()
	}
}

// err is the error that a reply has; nil: there is none.
func (r *Reply) err() error {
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

// handleGiveUp tells the member that nobody waits for the answer any more.
func (c *http2Call) handleGiveUp() {
	if c.renewals != nil {
		c.renewals.abandonCall(c)
		return
	}
	b, waited := c.stream, c.conn.Run.World.Now()-c.repliedAt
	if !b.clientClosed && c.reply != nil && waited > b.conn.maxDeliveryTime() && c.To.Host.Calm() > waited {
		b.fail("the member has answered it %v ago, and nothing has come", waited)
	}
	b.cancel()
}

// deadlinePassed says whether the member may have given the call up, as its time is over by any clock.
func (c *http2Call) deadlinePassed() bool {
	return time.Duration(c.conn.Run.Now()-c.startedAt) >= c.timeout-c.timeout*setup.DriftMost/1_000_000-time.Millisecond
}
