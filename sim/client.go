package sim

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// client is a client of the cluster. It has one request under way at a time. All its requests are in
// the history.
type client struct {
	connection
	authRevision uint64 // of users and roles, in the last answer that came from a view
	make         *workload.Generator
	op           int   // index in the history of the request under way; -1: none
	seen         int64 // the newest revision in an answer
	last         workload.Request
	done         func(ok bool) // what follows a request; nil: the client goes on by itself
	audits       uint64        // requests that were made through done
	// requiresLeader: it wants no answer from a member that knows of no leader.
	requiresLeader bool
	fresh          bool         // the request that sets out is no earlier one, tried again
	planned        bool         // a plan can tell its requests, one by one
	later          []*PlanEvent // those that wait for it
}

// addClient makes a client that may do everything, where there are users, unless somebody takes that away.
func (r *Run) addClient() *client {
	c := r.addNobody()
	names := []string{rootUser, staffUser, staffUser}
	if r.healed {
		names = names[:1]
	}
	r.actAs(&c.connection, strconv.Itoa(c.id), names...)
	return c
}

// addNobody makes a client that never says who it is.
func (r *Run) addNobody() *client {
	id := len(r.clients)
	s := r.world.Stream("client " + strconv.Itoa(id))
	c := &client{connection: connection{run: r, id: id, chance: s, part: r.adding}, op: -1}
	c.requiresLeader = r.world.Stream("asks for a leader " + strconv.Itoa(id)).Permille(250)
	c.make = workload.New(r.setup.Mix, r.world.Stream("requests "+strconv.Itoa(id)))
	c.make.NameValues(strconv.Itoa(id) + ".")
	c.move()
	r.clients = append(r.clients, c)
	return c
}

// think has the client make its next request after a while.
func (c *client) think() {
	d := c.chance.Duration(0, 2*c.run.setup.Think)
	if c.chance.Permille(300) {
		d = c.chance.Duration(0, 20*time.Millisecond) // bursts are when requests meet
	}
	c.run.world.After(d, world.Client, c.next)
}

// next makes the next request, after a lull if there is one.
func (c *client) next() {
	r := c.run
	if wait := r.lull - r.now(); wait > 0 {
		r.world.After(time.Duration(wait), world.Client, c.next)
		return
	}
	if r.quiet || r.full() {
		return
	}
	if c.chance.Permille(50) {
		c.move()
	}
	c.stray()
	c.last = c.make.Next(workload.Known{Revision: c.seen, Compacted: r.compacted})
	c.fresh = true
	op := c.send(c.last.Message, c.last.Group)
	c.fresh = false
	if put, ok := c.last.Message.(*pb.PutRequest); ok {
		r.echoes.sent(c, op, put)
	}
}

// stray has a client come to a learner now and then, which refuses most of what it is asked.
func (c *client) stray() {
	if t := c.run.turnover; t != nil && t.strays.Permille(20) {
		if at := slices.IndexFunc(c.run.seats, func(s *seat) bool { return s.learns }); at >= 0 {
			c.at = c.run.seats[at]
		}
	}
}

// send makes a request of the client's member, and returns its place in the history.
func (c *client) send(msg proto.Message, group string) int {
	e := c.ask(msg, group)
	c.travels(e, msg, group)
	e.setOut()
	return c.op
}

// ask notes a request in the history. It has yet to set out.
func (c *client) ask(msg proto.Message, group string) *errand {
	r := c.run
	c.op = len(r.history)
	op, s := c.op, c.at
	shown := c.who.show()
	r.history = append(r.history, linearizability.Operation{Client: c.id, By: shown.by, Call: r.stamp(), Return: linearizability.Never,
		Request: requestOf(msg), Outcome: linearizability.Unknown, Member: uint64(s.peer.ID)})
	r.groups = append(r.groups, group)
	r.story.sayOf(ofClients, "op %d: client %d asks %s: %v", op, c.id, s.name, told{requestOf(msg)})
	e := c.errand(r.setup.Patience, func(e *errand) { c.begin(e, op, msg, shown) }, func(p reply) {
		switch {
		case p.got:
			c.take(op, p.value.(answer), p.epoch)
		case p.refused:
			c.take(op, answer{err: errConnection, certain: true, nobody: true}, 0)
		case p.lost:
			r.story.sayOf(ofClients, "op %d: client %d has lost its connection", op, c.id)
			c.over(op, false)
		default:
			r.story.sayOf(ofClients, "op %d: client %d has no patience left", op, c.id)
			c.over(op, false)
		}
	})
	e.evenLate = true
	e.said = &said{message: requestOf(msg), path: pathOf(msg), shown: shown, requiresLeader: c.requiresLeader}
	if compaction, ok := msg.(*pb.CompactionRequest); ok {
		e.forOthers = compaction.GetPhysical() // its answer waits for all that is to be removed, and for those who still read it
	}
	return e
}

// begin has the member serve the request op, in a turn.
func (c *client) begin(e *errand, op int, msg proto.Message, shown proof) {
	r, res := c.run, e.to.now
	shown.arrives(r)
	l := e.open(pathOf(msg), r.posts.heard(call.Caller{Token: shown.token, Address: c.address, RequiresLeader: c.requiresLeader}))
	g, since := &guard{client: c, op: op, res: res}, r.figures.now(res)
	since.term = termOfAnswer
	bound := res.member.Status().Format >= format.Departures // before that, a copy may come to any leader
	var a answer
	l.taken = func() { g.comes(msg) }
	l.heard = func(need call.Need, got call.Result) {
		// An alarm that is raised in place of the request is not the client's to give up.
		own := need.Request.GetAlarm() == nil || is[*pb.AlarmRequest](msg)
		if g.hears(got.Err); got.Applied.Index != 0 && bound && own {
			r.checks.notAbandoned(op, got.Applied.Index, e.goneAt)
		}
	}
	l.decided = func(o *call.Outcome, err error) {
		a = r.answerOf(e.to, o, err, onlyReads(msg))
		g.check(a)
	}
	l.made = func(m proto.Message) {
		a.response = m
		r.figures.said(e.to, m, a.index, since)
	}
	l.finished = func(err error) {
		if a.err = err; err != nil {
			a.response = nil
		}
		e.answer(a)
	}
	if stream, ok := msg.(workload.Streamed); ok {
		c.readInChunks(e, stream, &a)
	}
	l.ask(requestOf(msg))
}

// take takes an answer from a life of a member.
func (c *client) take(op int, a answer, epoch uint32) {
	r := c.run
	o := &r.history[op]
	if a.asked != nil {
		o.Request = a.asked
	}
	o.Err, o.Index, o.Position, o.Incarnation = a.err, a.index, a.position, uint64(epoch)
	if isOne(a.err, rpctypes.ErrGRPCUserEmpty) && r.ranOut(o.By, r.now()) {
		o.By = model.Caller{} // a member that does not know yet that authentication is on takes no notice of such a token
	}
	c.authRevision = a.authRevision
	switch {
	case a.err == nil:
		o.Outcome, o.Response, o.Return = linearizability.Answered, a.response, r.stamp()
		c.seen = max(c.seen, headerOf(a.response).GetRevision())
		if q, ok := o.Request.(*pb.CompactionRequest); ok {
			r.compacted = max(r.compacted, q.GetRevision())
		}
		r.counts.Answered++
		r.checks.kept.Acknowledged(op, a.index)
		r.echoes.acknowledged(op)
	case a.certain:
		o.Outcome, o.Return = linearizability.Refused, r.stamp()
		r.counts.Refused++
	default:
		r.counts.Unknown++
	}
	r.world.Note(world.Judged, o.Member, a.index, a.hash())
	r.story.sayOf(ofClients, "op %d: client %d is answered: %v", op, c.id, a)
	if a.nobody && c.done == nil && !c.follows() && c.chance.Permille(400) {
		c.op = -1
		c.await(c.chance.Permille(600))
		return
	}
	c.over(op, a.err == nil)
}

// await makes the last request again as soon as the member is back; with leader set, and only one member in the cluster, as soon as it leads. A
// member that has just started may not know yet what it had promised, so that is a good time to ask it.
func (c *client) await(leader bool) {
	var alone bool
	var look func()
	wait := func() {
		pause := 20 * time.Millisecond
		if alone = len(c.run.seats) == 1; alone && c.at.now != nil {
			pause = 2 * time.Millisecond
		}
		c.run.world.After(c.chance.Duration(0, pause), world.Client, look)
	}
	look = func() {
		switch now := c.at.now; {
		case c.run.quiet || c.run.full():
		case now == nil && !c.at.absent, now != nil && alone && leader && now.role != node.Leader:
			wait()
		default:
			c.send(proto.Clone(c.last.Message), c.last.Group)
		}
	}
	wait()
}

// over ends the request under way.
func (c *client) over(op int, ok bool) {
	c.op = -1
	r := c.run
	if r.history[op].Outcome == linearizability.Unknown && r.history[op].Err == nil {
		r.counts.Unknown++
	}
	if c.done != nil {
		c.done(ok)
		return
	}
	if c.follows() {
		c.goOn()
		return
	}
	unlucky := !ok && (r.history[op].Index == 0)
	if unlucky && c.chance.Permille(600) {
		c.move()
		if c.chance.Permille(400) && !r.quiet && !r.full() {
			// Tries again elsewhere, as client libraries do: a request of its own.
			c.send(proto.Clone(c.last.Message), c.last.Group)
			return
		}
	}
	c.think()
}

// answer is what came of a request.
type answer struct {
	response proto.Message
	err      error
	certain  bool // with err: the request certainly had no effect
	nobody   bool // there was no member to take the request
	index    uint64
	position uint32
	// authRevision is that of users and roles in the view that the answer was made from.
	authRevision uint64
	// asked, if not nil, is what the answer is to, where the request left that open.
	asked proto.Message
}

type connectionError struct{}

func (connectionError) Error() string { return "connection refused" }

var errConnection = connectionError{}

func (a answer) hash() uint64 {
	if a.err != nil {
		return xxhash.Sum64String(a.err.Error())
	}
	return hashOf(a.response)
}

// hashed is the memory in which hashOf encodes. There is one run at a time.
var hashed []byte

// hashOf is what a fingerprint gets of an answer.
func hashOf(m proto.Message) uint64 {
	var err error
	hashed, err = proto.MarshalOptions{Deterministic: true}.MarshalAppend(hashed[:0], m)
	if err != nil {
		panic("sim: an answer can't be encoded: " + err.Error())
	}
	return xxhash.Sum64(hashed)
}

// requestOf is a request as the history has it.
func requestOf(m proto.Message) proto.Message {
	if s, ok := m.(workload.Streamed); ok {
		return s.RangeRequest
	}
	return m
}

// answerOf is how a call has come through the gate. It lacks the response.
func (r *Run) answerOf(s *seat, o *call.Outcome, err error, reads bool) answer {
	a := answer{err: err, index: o.Applied.Index, position: o.Applied.Position}
	if o.View != nil {
		a.index, _ = o.View.Applied()
		_, a.authRevision = o.View.Auth()
		reads = true
	}
	if err == nil {
		return a
	}
	refused := o.Status.ID == 0 // by validation: there is no outcome at all
	full := errors.Is(err, rpctypes.ErrGRPCNoSpace)
	if full && o.Applied.Response != nil {
		a.index, a.position = 0, 0 // what stands there is the alarm, in place of the request
	}
	if errors.Is(err, call.ErrMemory) {
		a.index = 0 // it says nothing of the state
	}
	a.certain = reads || refused || full || o.Applied.Index != 0 || node.CertainlyNotApplied(err)
	if r.isUnread(s, err) {
		a.index, a.certain = 0, reads // what was to be written is written, and only the answer lacks a value
	}
	return a
}

// headerOf returns a response's header.
func headerOf(m proto.Message) *pb.ResponseHeader {
	switch r := m.(type) {
	case interface{ GetHeader() *pb.ResponseHeader }:
		return r.GetHeader()
	}
	return nil
}
