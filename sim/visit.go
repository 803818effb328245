package sim

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/world"
)

// visit makes a call that is not in the history of requests, such as a renewal of a lease, or one
// of the lock or election service. The value of its reply is an error, or the last message.
func (c *connection) visit(patience time.Duration, r proto.Message, over func(reply)) {
	e := c.visitor(patience, r, over)
	e.planned(r)
	e.setOut()
}

// visitor is visit for a call that has yet to set out.
func (c *connection) visitor(patience time.Duration, r proto.Message, over func(reply)) *errand {
	e := c.errand(patience, func(e *errand) {
		res := e.to.now
		in, since := c.enter(res, requestOf(r)), e.to.run.figures.now(res)
		done := func(resp proto.Message, err error) {
			in.over(err)
			c.run.world.Note(world.Judged, uint64(e.to.peer.ID), uint64(c.id), answer{response: resp, err: err}.hash())
			if err != nil {
				e.answer(err)
				return
			}
			c.run.figures.said(e.to, resp, 0, since)
			e.answer(resp)
		}
		if e.post != nil && e.post.renewals != nil {
			e.post.renewals.renew(res, in.who, r, done)
			return
		}
		var last proto.Message
		l := e.open(pathOf(r), in.who)
		l.decided = func(o *call.Outcome, err error) {
			e.entry = o.Applied.Index
			in.over(err)
		}
		l.sent = func(m proto.Message) {
			last = m
			e.part(m)
		}
		l.finished = func(err error) { done(last, err) }
		l.ask(requestOf(r))
	}, over)
	if c.run.posts != nil {
		e.said = &said{message: requestOf(r), path: pathOf(r), shown: c.who.show()}
	}
	return e
}

// serveHere makes a call for a client on the member's own machine, in a turn.
func (r *resident) serveHere(who call.Caller, request proto.Message, done func(error)) {
	l := (&connection{run: r.seat.run, id: localID}).link(r, pathOf(request), who)
	l.finished = done
	l.ask(request)
}

// localID is the number of such clients.
const localID = observerIDs + 991

// keepAlive is a stream of renewals at its member.
type keepAlive struct {
	*link
	// owed are told what comes of each request, in order. An error ends the stream.
	owed []func(proto.Message, error)
}

// newKeepAlive makes l such a stream. ended is called last.
func newKeepAlive(l *link, ended func(error)) *keepAlive {
	k := &keepAlive{link: l}
	next := func(m proto.Message, err error) {
		tell := k.owed[0]
		k.owed = k.owed[1:]
		tell(m, err)
	}
	l.sent = func(m proto.Message) { next(m, nil) }
	l.finished = func(err error) {
		if len(k.owed) > 0 && err == nil {
			l.of.fail(l, promiseLink, "it ends well, and owes %d answers", len(k.owed))
		} else if len(k.owed) > 0 {
			next(nil, err)
		}
		ended(err)
	}
	return k
}

const keepAlivePath = pb.Lease_LeaseKeepAlive_FullMethodName
