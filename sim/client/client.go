package client

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/story"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// Is says whether the value of a reply has a type.
func Is[T any](v any) bool {
	_, ok := v.(T)
	return ok
}

// Says says whether an answer is the error with that text.
func Says(v any, text string) bool {
	err, ok := v.(error)
	return ok && status.Convert(err).Message() == text
}

// Client is a client of the cluster. It has one request under way at a time. All its requests are in
// the history.
type Client struct {
	Connection
	authRevision uint64 // of users and roles, in the last answer that came from a view
	Workload     *workload.Generator
	Op           int   // index in the history of the request under way; -1: none
	Seen         int64 // the newest revision in an answer
	last         workload.Request
	Done         func(ok bool) // what follows a request; nil: the client goes on by itself
	Audits       uint64        // requests that were made through done
	// requiresLeader: it wants no answer from a member that knows of no leader.
	requiresLeader bool
	fresh          bool          // the request that sets out is no earlier one, tried again
	load           bool          // it belongs to Setup.Load
	planned        bool          // a plan can tell its requests, one by one
	later          []*plan.Event // those that wait for it
}

// Add makes a client that may do everything, where there are users, unless somebody takes that away.
func (r *Clients) Add() *Client {
	c := r.addNobody()
	names := []string{RootUser, StaffUser, StaffUser}
	if r.Healed {
		names = names[:1]
	}
	r.ActAs(&c.Connection, strconv.Itoa(c.ID), names...)
	return c
}

// addNobody makes a client that never says who it is.
func (r *Clients) addNobody() *Client {
	id := len(r.clients)
	s := r.World.Stream("client " + strconv.Itoa(id))
	c := &Client{Connection: Connection{Run: r, ID: id, Chance: s, Part: r.Part}, Op: -1}
	c.requiresLeader = r.World.Stream("asks for a leader " + strconv.Itoa(id)).Permille(250)
	c.Retries = r.World.Stream("retries " + strconv.Itoa(id)).Permille(500)
	c.Workload = workload.New(r.Setup.Mix, r.World.Stream("requests "+strconv.Itoa(id)))
	c.Workload.NameValues(strconv.Itoa(id) + ".")
	c.Move()
	r.clients = append(r.clients, c)
	return c
}

// RequireLeader sets whether the client wants no response from a member without a leader.
func (c *Client) RequireLeader(on bool) { c.requiresLeader = on }

// Think has the client make its next request after a while.
func (c *Client) Think() {
	d := c.Chance.Duration(0, 2*c.Run.Setup.Think)
	if c.Chance.Permille(300) {
		d = c.Chance.Duration(0, 20*time.Millisecond) // bursts are when requests meet
	}
	c.Run.World.After(d, world.Client, c.next)
}

// next makes the next request, after a lull if there is one.
func (c *Client) next() {
	r := c.Run
	if wait := r.QuietUntil - r.Now(); wait > 0 {
		r.World.After(time.Duration(wait), world.Client, c.next)
		return
	}
	if r.Quiet || r.HistoryFull() {
		return
	}
	if c.Chance.Permille(50) {
		c.Move()
	}
	c.stray()
	c.last = c.Workload.Next(workload.Known{Revision: c.Seen, Compacted: r.Compacted})
	c.fresh = true
	op := c.Send(c.last.Message, c.last.Group)
	c.fresh = false
	if put, ok := c.last.Message.(*pb.PutRequest); ok && r.OnPut != nil {
		r.OnPut(c, op, put)
	}
}

// stray has a client come to a learner now and then, which refuses most of what it is asked.
func (c *Client) stray() {
	if c.Run.MembersChange() && c.Run.strays.Permille(20) {
		if at := slices.IndexFunc(c.Run.Seats, func(s *cluster.Seat) bool { return s.Learner }); at >= 0 {
			c.At = c.Run.Seats[at]
		}
	}
}

// Send makes a request of the client's member, and returns its place in the history.
func (c *Client) Send(msg proto.Message, group string) int {
	e := c.Ask(msg, group)
	c.Travels(e, msg, group)
	e.SetOut()
	return c.Op
}

// Ask notes a request in the history. It has yet to set out.
func (c *Client) Ask(msg proto.Message, group string) *Call {
	r := c.Run
	c.Op = len(r.History)
	op, s := c.Op, c.At
	shown := c.Who.Show()
	r.History = append(r.History, linearizability.Operation{Client: c.ID, By: shown.by, Call: r.Stamp(), Return: linearizability.Never,
		Request: requestOf(msg), Outcome: linearizability.Unknown, Member: uint64(s.Peer.ID)})
	r.Groups = append(r.Groups, group)
	if !c.load && !inquires(msg) {
		r.sent++
	}
	r.Story.SayOf(story.OfClients, "op %d: client %d asks %s: %v", op, c.ID, s.Name, story.Text{Message: requestOf(msg)})
	e := c.NewCall(r.Setup.Patience, func(e *Call) { c.begin(e, op, msg, shown) }, func(p Reply) {
		switch {
		case p.Got:
			c.take(op, p.Value.(Answer), p.epoch)
		case p.Refused:
			c.take(op, Answer{Err: ErrConnection, Certain: true, nobody: true}, 0)
		case p.Lost:
			r.Story.SayOf(story.OfClients, "op %d: client %d has lost its connection", op, c.ID)
			c.over(op, false)
		default:
			r.Story.SayOf(story.OfClients, "op %d: client %d has no patience left", op, c.ID)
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
func (c *Client) begin(e *Call, op int, msg proto.Message, shown proof) {
	r, res := c.Run, e.To.Process
	shown.arrives(r)
	l := e.Open(pathOf(msg), r.bytes.heard(call.Caller{Token: shown.Token, Address: c.Address, RequiresLeader: c.requiresLeader}))
	g, since := &guard{Client: c, op: op, res: res}, r.figures.now(res)
	since.term = termOfAnswer
	bound := res.Member.Status().Format >= format.Departures // before that, a copy may come to any leader
	var a Answer
	l.taken = func() { g.comes(msg) }
	l.heard = func(need call.Need, got call.Result) {
		// An alarm that is raised in place of the request is not the client's to give up.
		own := need.Request.GetAlarm() == nil || Is[*pb.AlarmRequest](msg)
		if g.hears(got.Err); got.Applied.Index != 0 && bound && own {
			r.Checks.NotAbandoned(op, got.Applied.Index, e.goneAt)
		}
	}
	l.decided = func(o *call.Outcome, err error) {
		a = r.answerOf(e.To, o, err, onlyReads(msg))
		g.check(a)
	}
	l.made = func(m proto.Message) {
		a.Response = m
		r.figures.said(e.To, m, a.index, since)
	}
	l.Finished = func(err error) {
		if a.Err = err; err != nil {
			a.Response = nil
		}
		if errors.Is(err, serve.ErrStalled) {
			a.index, a.Certain = 0, true // only reads end so
		}
		e.Answer(a)
	}
	if stream, ok := msg.(workload.Streamed); ok {
		c.readInChunks(e, stream, &a)
	}
	l.Ask(requestOf(msg))
}

// take takes an answer from a life of a member.
func (c *Client) take(op int, a Answer, epoch uint32) {
	r := c.Run
	o := &r.History[op]
	if a.asked != nil {
		o.Request = a.asked
	}
	if a.by != nil {
		o.By = *a.by
	}
	o.Err, o.Index, o.Position, o.Incarnation = a.Err, a.index, a.position, uint64(epoch)
	if isOne(a.Err, rpctypes.ErrGRPCUserEmpty) && r.ranOut(o.By, r.Now()) {
		o.By = model.Caller{} // a member that does not know yet that authentication is on takes no notice of such a token
	}
	c.authRevision = a.authRevision
	switch {
	case a.Err == nil:
		o.Outcome, o.Response, o.Return = linearizability.Answered, a.Response, r.Stamp()
		c.Seen = max(c.Seen, HeaderOf(a.Response).GetRevision())
		if q, ok := o.Request.(*pb.CompactionRequest); ok {
			r.Compacted = max(r.Compacted, q.GetRevision())
		}
		r.Counts.Answered++
		if !c.load && !inquires(o.Request) {
			r.succeeded++
		}
		if !r.Healed && changesKeys(o.Request) {
			r.Counts.FaultWrites++
		}
		r.Checks.Kept.Acknowledged(op, a.index)
		if r.OnAnswer != nil {
			r.OnAnswer(op)
		}
	case a.Certain:
		o.Outcome, o.Return = linearizability.Refused, r.Stamp()
		r.Counts.Refused++
	default:
		r.Counts.Unknown++
	}
	r.World.Note(world.Judged, o.Member, a.index, a.Hash())
	r.Story.SayOf(story.OfClients, "op %d: client %d is answered: %v", op, c.ID, a)
	if a.nobody && c.Done == nil && !c.follows() && c.Chance.Permille(400) {
		c.Op = -1
		c.await(c.Chance.Permille(600))
		return
	}
	c.over(op, a.Err == nil)
}

// await makes the last request again as soon as the member is back; with leader set, and only one member in the cluster, as soon as it leads. A
// member that has just started may not know yet what it had promised, so that is a good time to ask it.
func (c *Client) await(leader bool) {
	var alone bool
	var look func()
	wait := func() {
		pause := 20 * time.Millisecond
		if alone = len(c.Run.Seats) == 1; alone && c.At.Process != nil {
			pause = 2 * time.Millisecond
		}
		c.Run.World.After(c.Chance.Duration(0, pause), world.Client, look)
	}
	look = func() {
		switch now := c.At.Process; {
		case c.Run.Quiet || c.Run.HistoryFull():
		case now == nil && !c.At.Absent, now != nil && alone && leader && now.Role != node.Leader:
			wait()
		default:
			c.Send(proto.Clone(c.last.Message), c.last.Group)
		}
	}
	wait()
}

// over ends the request under way.
func (c *Client) over(op int, ok bool) {
	c.Op = -1
	r := c.Run
	if r.History[op].Outcome == linearizability.Unknown && r.History[op].Err == nil {
		r.Counts.Unknown++
	}
	if c.Done != nil {
		c.Done(ok)
		return
	}
	if c.follows() {
		c.goOn()
		return
	}
	unlucky := !ok && (r.History[op].Index == 0)
	if unlucky && c.Chance.Permille(600) {
		c.Move()
		if c.Chance.Permille(400) && !r.Quiet && !r.HistoryFull() {
			// Tries again elsewhere, as client libraries do: a request of its own.
			c.Send(proto.Clone(c.last.Message), c.last.Group)
			return
		}
	}
	c.Think()
}

// Answer is what came of a request.
type Answer struct {
	Response proto.Message
	Err      error
	Certain  bool // with err: the request certainly had no effect
	nobody   bool // there was no member to take the request
	index    uint64
	position uint32
	// authRevision is that of users and roles in the view that the answer was made from.
	authRevision uint64
	// asked, if not nil, is what the answer is to, where the request left that open.
	asked proto.Message
	// by, if not nil, replaces the caller in the history.
	by *model.Caller
}

type connectionError struct{}

func (connectionError) Error() string { return "connection refused" }

// ErrConnection says that there was no member to take a call.
var ErrConnection = connectionError{}

// Hash is what the fingerprint gets of the answer.
func (a Answer) Hash() uint64 {
	if a.Err != nil {
		return xxhash.Sum64String(a.Err.Error())
	}
	return hashOf(a.Response)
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
func (r *Clients) answerOf(s *cluster.Seat, o *call.Outcome, err error, reads bool) Answer {
	a := Answer{Err: err, index: o.Applied.Index, position: o.Applied.Position}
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
	if lacksMemory(err) {
		a.index = 0 // it says nothing of the state
	}
	a.Certain = reads || refused || full || o.Applied.Index != 0 || node.CertainlyNotApplied(err)
	if r.isUnread(s, err) {
		a.index, a.Certain = 0, reads // what was to be written is written, and only the answer lacks a value
	}
	return a
}

// HeaderOf returns a response's header.
func HeaderOf(m proto.Message) *pb.ResponseHeader {
	switch r := m.(type) {
	case interface{ GetHeader() *pb.ResponseHeader }:
		return r.GetHeader()
	}
	return nil
}
