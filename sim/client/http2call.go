package client

import (
	"cmp"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/sim/setup"
)

// In some runs, calls travel over HTTP/2 connections. The member handles them as in other runs. Its
// reply is also kept outside the connection, to check the bytes that arrive.

// rpcRequest is a request with its metadata.
type rpcRequest struct {
	message        proto.Message
	path           string // the gRPC method
	credential     credential
	requiresLeader bool
}

// headerFields returns the metadata as HTTP/2 header fields.
func (r *rpcRequest) headerFields() (f []hpack.HeaderField) {
	if r.credential.Token != "" {
		f = append(f, hpack.HeaderField{Name: rpctypes.TokenFieldNameGRPC, Value: r.credential.Token})
	}
	if r.requiresLeader {
		f = append(f, hpack.HeaderField{Name: rpctypes.MetadataRequireLeaderKey, Value: rpctypes.MetadataHasLeader})
	}
	return f
}

// http2Call is a call that travels over HTTP/2.
type http2Call struct {
	*Call
	stream *http2Stream
	// renewals is the shared stream of a lease renewal. Other calls have their own.
	renewals *renewalStream
	// reply is the member's reply, or nil.
	reply     *Reply
	repliedAt time.Duration
}

// http2Transport holds a run's HTTP/2 connections and streams.
type http2Transport struct {
	run             *Clients
	conns           []*http2Conn // open on the client's side
	dialed          int          // connections created so far
	serverConfig    frontend.Config
	maxRequestBytes int64 // largest request so far
	// streams holds every stream by number, and renewals the open keep-alive streams.
	streams  []*http2Stream
	renewals []*renewalStream
	// delivering is the stream whose request the member is handling.
	delivering *http2Stream
}

func newHTTP2Transport(cl *Clients) *http2Transport {
	if cl.Setup.HTTP2Calls.Lines == 0 {
		return nil
	}
	t := &http2Transport{run: cl, serverConfig: cl.Setup.HTTP2Calls.Server}
	t.serverConfig.MaxMessage = cmp.Or(t.serverConfig.MaxMessage, 8<<20)
	t.serverConfig.Find = frontend.Find
	// As in production, the initial window is the size limit of a small call.
	t.serverConfig.InitialWindow = cl.Setup.Limits.LargeResponseBytes / 2
	return t
}

// trySend sends a call over HTTP/2, and reports whether that was possible.
func (t *http2Transport) trySend(call *Call) bool {
	if t == nil || call.request == nil {
		return false
	}
	c := &http2Call{Call: call}
	call.wire = c
	t.run.Counts.HTTP2Calls++
	if call.request.path == KeepAlivePath {
		t.sendRenewal(c)
	} else {
		stream := t.openStream(call.conn, call.To, call.request)
		c.stream = stream
		stream.call = c
		stream.sendRequest(stream.conn.encodePadded(call.request.message), c.Arrive)
	}
	if c.LostThere {
		c.stream.conn.breakSoon()
	}
	return true
}

// encodePadded encodes a request. In runs with scarce memory, an unknown field pads some into
// uploads.
func (c *http2Conn) encodePadded(m proto.Message) []byte {
	b, small := encode(m), c.transport.serverConfig.InitialWindow
	paddable := Is[*pb.PutRequest](m) || Is[*pb.RangeRequest](m)
	if small > 0 && paddable && !c.transport.run.Healed && c.rng.Permille(400) {
		b = protowire.AppendTag(b, 1000, protowire.BytesType)
		b = protowire.AppendBytes(b, make([]byte, c.rng.Intn(10*small)))
	}
	return b
}

func encode(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic("sim: cannot encode a message: " + err.Error())
	}
	return b
}

// caller returns the caller from the headers of the request being delivered, or its argument
// without HTTP/2.
func (t *http2Transport) caller(caller call.Caller) call.Caller {
	if t == nil || t.delivering == nil {
		return caller
	}
	return frontend.Caller(t.delivering.stream, caller.Address)
}

// credential returns the token of the request being delivered. Without HTTP/2, the client chooses
// it only now.
func (t *http2Transport) credential(id *identity) credential {
	if t == nil || t.delivering == nil {
		return id.Show()
	}
	return t.delivering.request.credential
}

const invariantDelivery = "each call comes once and whole, and is answered once, with what the member has said to it"

// respond sends the member's reply. It runs in a turn.
func (c *http2Call) respond(r Reply) {
	c.reply, c.repliedAt = &r, c.conn.Run.World.Now()
	if c.renewals != nil {
		c.renewals.respond(c)
	} else {
		c.stream.finish(r.err(), func() { c.End(r) })
	}
	if c.lostBack && !c.conn.Run.Healed { // a call that waits, as for a lock, may outlast the faults
		c.stream.conn.breakSoon()
	}
}

// err returns the reply's error, or nil.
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

// handleGiveUp cancels the call on its stream. It fails the run if a reply is overdue.
func (c *http2Call) handleGiveUp() {
	if c.renewals != nil {
		c.renewals.abandonCall(c)
		return
	}
	stream, waited := c.stream, c.conn.Run.World.Now()-c.repliedAt
	if !stream.clientClosed && c.reply != nil && waited > stream.conn.maxDeliveryTime() && c.To.Host.FaultFree() > waited {
		stream.fail("the member responded %v ago, but nothing has arrived", waited)
	}
	stream.cancel()
}

// deadlinePassed reports whether the call may have timed out by the member's clock, which drifts.
func (c *http2Call) deadlinePassed() bool {
	return time.Duration(c.conn.Run.Now()-c.startedAt) >= c.timeout-c.timeout*setup.MaxDrift/1_000_000-time.Millisecond
}
