package client

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// Invoke makes a call outside the operation history, such as a lease renewal or a lock or election
// call. The reply's value is an error or the last message.
func (c *Connection) Invoke(timeout time.Duration, r proto.Message, done func(Reply)) {
	rpc := c.Prepare(timeout, r, done)
	rpc.Planned(r)
	rpc.Dispatch()
}

// Prepare is like Invoke, but does not send the call.
func (c *Connection) Prepare(timeout time.Duration, r proto.Message, done func(Reply)) *Call {
	rpc := c.NewCall(timeout, func(rpc *Call) {
		process := rpc.To.Process
		auth, start := c.Enter(process, unwrapRequest(r)), c.Run.status.captureStart(process)
		finish := func(resp proto.Message, err error) {
			auth.Over(err)
			c.Run.World.Note(world.Judged, uint64(rpc.To.Peer.ID), uint64(c.ID), Answer{Response: resp, Err: err}.Hash())
			if err != nil {
				rpc.Answer(err)
				return
			}
			c.Run.status.checkResponse(rpc.To, resp, 0, start)
			rpc.Answer(resp)
		}
		if rpc.wire != nil && rpc.wire.renewals != nil {
			rpc.wire.renewals.handleRequest(process, auth.Who, r, finish)
			return
		}
		var last proto.Message
		l := rpc.Open(methodPath(r), auth.Who)
		l.onDecided = func(o *call.Outcome, err error) {
			rpc.appliedIndex = o.Applied.Index
			auth.Over(err)
		}
		l.Sent = func(m proto.Message) {
			last = m
			rpc.sendMessage(m)
		}
		l.Finished = func(err error) { finish(last, err) }
		l.Ask(unwrapRequest(r))
	}, done)
	if c.Run.transport != nil {
		rpc.request = &rpcRequest{message: unwrapRequest(r), path: methodPath(r), credential: c.Who.Show()}
	}
	return rpc
}

// ServeHere makes a call from the member's own host. It runs in a turn.
func (cl *Clients) ServeHere(p *cluster.Process, caller call.Caller, request proto.Message, done func(error)) {
	l := (&Connection{Run: cl, ID: localClientID}).Link(p, methodPath(request), caller)
	l.Finished = done
	l.Ask(request)
}

// localClientID is the client id of ServeHere's calls.
const localClientID = ObserverIDs + 991

// keepAliveCall is the server side of a LeaseKeepAlive stream.
type keepAliveCall struct {
	*Link
	// Owed has a callback for each pending request, in order. An error ends the stream.
	Owed []func(proto.Message, error)
}

// NewKeepAlive wraps l as a LeaseKeepAlive stream. onFinished is called last.
func NewKeepAlive(l *Link, onFinished func(error)) *keepAliveCall {
	ka := &keepAliveCall{Link: l}
	next := func(m proto.Message, err error) {
		notify := ka.Owed[0]
		ka.Owed = ka.Owed[1:]
		notify(m, err)
	}
	l.Sent = func(m proto.Message) { next(m, nil) }
	l.Finished = func(err error) {
		if len(ka.Owed) > 0 && err == nil {
			l.runtime.fail(l, invariantResponseOrder, "it succeeded with %d responses missing", len(ka.Owed))
		} else if len(ka.Owed) > 0 {
			next(nil, err)
		}
		onFinished(err)
	}
	return ka
}

// KeepAlivePath is the gRPC method of lease renewals.
const KeepAlivePath = pb.Lease_LeaseKeepAlive_FullMethodName
