package client

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// Invoke makes a call that is not in the history of requests, such as a renewal of a lease, or one
// of the lock or election service. The value of its reply is an error, or the last message.
func (c *Connection) Invoke(patience time.Duration, r proto.Message, over func(Reply)) {
	e := c.Prepare(patience, r, over)
	e.Planned(r)
	e.SetOut()
}

// Prepare is visit for a call that has yet to set out.
func (c *Connection) Prepare(patience time.Duration, r proto.Message, over func(Reply)) *Call {
	e := c.NewCall(patience, func(e *Call) {
		res := e.To.Process
		in, since := c.Enter(res, requestOf(r)), c.Run.figures.now(res)
		done := func(resp proto.Message, err error) {
			in.Over(err)
			c.Run.World.Note(world.Judged, uint64(e.To.Peer.ID), uint64(c.ID), Answer{Response: resp, Err: err}.Hash())
			if err != nil {
				e.Answer(err)
				return
			}
			c.Run.figures.said(e.To, resp, 0, since)
			e.Answer(resp)
		}
		if e.bytes != nil && e.bytes.renewals != nil {
			e.bytes.renewals.renew(res, in.Who, r, done)
			return
		}
		var last proto.Message
		l := e.Open(pathOf(r), in.Who)
		l.decided = func(o *call.Outcome, err error) {
			e.entry = o.Applied.Index
			in.Over(err)
		}
		l.Sent = func(m proto.Message) {
			last = m
			e.part(m)
		}
		l.Finished = func(err error) { done(last, err) }
		l.Ask(requestOf(r))
	}, over)
	if c.Run.bytes != nil {
		e.said = &said{message: requestOf(r), path: pathOf(r), shown: c.Who.Show()}
	}
	return e
}

// ServeHere makes a call for a client on the member's own machine, in a turn.
func (r *Clients) ServeHere(p *cluster.Process, who call.Caller, request proto.Message, done func(error)) {
	l := (&Connection{Run: r, ID: localID}).Link(p, pathOf(request), who)
	l.Finished = done
	l.Ask(request)
}

// localID is the number of such clients.
const localID = ObserverIDs + 991

// keepAlive is a stream of renewals at its member.
type keepAlive struct {
	*Link
	// Owed are told what comes of each request, in order. An error ends the stream.
	Owed []func(proto.Message, error)
}

// NewKeepAlive makes l such a stream. ended is called last.
func NewKeepAlive(l *Link, ended func(error)) *keepAlive {
	k := &keepAlive{Link: l}
	next := func(m proto.Message, err error) {
		tell := k.Owed[0]
		k.Owed = k.Owed[1:]
		tell(m, err)
	}
	l.Sent = func(m proto.Message) { next(m, nil) }
	l.Finished = func(err error) {
		if len(k.Owed) > 0 && err == nil {
			l.of.fail(l, promiseLink, "it ends well, and owes %d answers", len(k.Owed))
		} else if len(k.Owed) > 0 {
			next(nil, err)
		}
		ended(err)
	}
	return k
}

// KeepAlivePath is the method of a stream of renewals.
const KeepAlivePath = pb.Lease_LeaseKeepAlive_FullMethodName
