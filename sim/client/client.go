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

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// Is reports whether the value of a reply has type T.
func Is[T any](v any) bool {
	_, ok := v.(T)
	return ok
}

// HasMessage reports whether v is an error with the given gRPC message.
func HasMessage(v any, text string) bool {
	err, ok := v.(error)
	return ok && status.Convert(err).Message() == text
}

// Client is a client of the cluster, with one request in flight at a time. All its requests are in
// the operation history.
type Client struct {
	Connection
	authRevision uint64 // from the last response that came from a view
	Workload     *workload.Generator
	Op           int   // history index of the request in flight; -1: none
	Seen         int64 // the newest revision in a response
	lastRequest  proto.Message
	Done         func(ok bool) // called after each request; nil: the client continues by itself
	Audits       uint64        // counts a scenario's puts, to make their values unique
	// requiresLeader makes a member without a leader refuse the client's requests.
	requiresLeader bool
	firstAttempt   bool          // the request being sent is not a retry
	isLoad         bool          // it belongs to Setup.Load
	plannable      bool          // a plan can dictate its requests
	plannedQueue   []*plan.Event // planned requests behind the one in flight
}

// Add adds a client. In runs with users it has all permissions, unless they are revoked.
func (cl *Clients) Add() *Client {
	c := cl.addAnonymous()
	names := []string{RootUser, StaffUser, StaffUser}
	if cl.Healed {
		names = names[:1]
	}
	cl.ActAs(&c.Connection, strconv.Itoa(c.ID), names...)
	return c
}

// addAnonymous adds a client that never authenticates.
func (cl *Clients) addAnonymous() *Client {
	id := len(cl.clients)
	s := cl.World.Stream("client " + strconv.Itoa(id))
	c := &Client{Connection: Connection{Run: cl, ID: id, Rand: s, Part: cl.Part}, Op: -1}
	c.requiresLeader = cl.World.Stream("asks for a leader " + strconv.Itoa(id)).Permille(250)
	c.Retries = cl.World.Stream("retries " + strconv.Itoa(id)).Permille(500)
	c.Address = cl.drawAddress(id)
	c.Workload = workload.New(cl.Setup.Mix, cl.World.Stream("requests "+strconv.Itoa(id)))
	c.Workload.NameValues(strconv.Itoa(id) + ".")
	c.SwitchEndpoint()
	cl.clients = append(cl.clients, c)
	return c
}

// RequireLeader sets whether a member without a leader must refuse the client's requests.
func (c *Client) RequireLeader(on bool) { c.requiresLeader = on }

// Think schedules the client's next request after a random think time.
func (c *Client) Think() {
	d := c.Rand.Duration(0, 2*c.Run.Setup.Think)
	if c.Rand.Permille(300) {
		d = c.Rand.Duration(0, 20*time.Millisecond) // bursts make requests overlap
	}
	c.Run.World.After(d, world.Client, c.sendNext)
}

// sendNext sends the next random request, after any quiet period.
func (c *Client) sendNext() {
	r := c.Run
	if wait := r.QuietUntil - r.Now(); wait > 0 {
		r.World.After(time.Duration(wait), world.Client, c.sendNext)
		return
	}
	if r.Quiet || r.HistoryFull() {
		return
	}
	if c.Rand.Permille(50) {
		c.SwitchEndpoint()
	}
	c.maybeMoveToLearner()
	c.lastRequest = c.Workload.Next(workload.Known{Revision: c.Seen, Compacted: r.Compacted})
	c.firstAttempt = true
	op := c.Send(c.lastRequest)
	c.firstAttempt = false
	if put, ok := c.lastRequest.(*pb.PutRequest); ok && r.OnPut != nil {
		r.OnPut(c, op, put)
	}
}

// maybeMoveToLearner occasionally points the client at a learner, which refuses most requests.
func (c *Client) maybeMoveToLearner() {
	if c.Run.MembersChange() && c.Run.learnerRNG.Permille(20) {
		if i := slices.IndexFunc(c.Run.Replicas, func(s *cluster.Replica) bool { return s.Learner }); i >= 0 {
			c.At = c.Run.Replicas[i]
		}
	}
}

// Send sends a request to the client's member, and returns its index in the history.
func (c *Client) Send(msg proto.Message) int {
	rpc := c.Ask(msg)
	c.ApplyPlan(rpc, msg)
	rpc.Dispatch()
	return c.Op
}

// Ask records a request in the history, and returns its call without sending it.
func (c *Client) Ask(msg proto.Message) *Call {
	r := c.Run
	c.Op = len(r.History)
	op, s := c.Op, c.At
	cred := c.Who.Show()
	r.History = append(r.History, observed.Operation{Client: c.ID, Caller: cred.caller, Call: r.Stamp(), Return: observed.Never,
		Request: unwrapRequest(msg), Outcome: observed.Unknown, Member: uint64(s.Peer.ID)})
	r.Methods = append(r.Methods, methodPath(msg))
	if !c.isLoad && !isInspectRequest(msg) {
		r.sent++
	}
	r.Story.SayOf(story.OfClients, "op %d: client %d sends to %s: %v", op, c.ID, s.Name, story.Text{Message: unwrapRequest(msg)})
	rpc := c.NewCall(r.Setup.Timeout, func(rpc *Call) { c.startCall(rpc, op, msg, cred) }, func(reply Reply) {
		switch {
		case reply.Got:
			c.handleAnswer(op, reply.Value.(Answer), reply.incarnation)
		case reply.Refused:
			c.handleAnswer(op, Answer{Err: ErrConnection, Certain: true, connRefused: true}, 0)
		case reply.Lost:
			r.Story.SayOf(story.OfClients, "op %d: client %d loses its connection", op, c.ID)
			c.finishOp(op, false)
		default:
			r.Story.SayOf(story.OfClients, "op %d: client %d times out", op, c.ID)
			c.finishOp(op, false)
		}
	})
	rpc.runIfAbandoned = true
	rpc.request = &rpcRequest{message: unwrapRequest(msg), path: methodPath(msg), credential: cred, requiresLeader: c.requiresLeader}
	if compaction, ok := msg.(*pb.CompactionRequest); ok {
		// A physical compaction waits for the removal of all versions, and for their readers.
		rpc.waitsForClients = compaction.GetPhysical()
	}
	return rpc
}

// startCall starts request op at the member. It runs in a turn.
func (c *Client) startCall(rpc *Call, op int, msg proto.Message, cred credential) {
	r, process := c.Run, rpc.To.Process
	cred.recordUse(r)
	l := rpc.Open(methodPath(msg), r.transport.caller(call.Caller{Token: cred.Token, Address: c.Address, RequiresLeader: c.requiresLeader}))
	admission, start := &admissionChecker{Client: c, op: op, process: process}, r.status.captureStart(process)
	start.term = currentTerm
	var a Answer
	l.onRequest = func() { admission.observeRequest(msg) }
	l.onResult = func(need call.Need, got call.Result) {
		// The client cannot abandon an alarm that is raised in place of its request.
		ownRequest := need.Request.GetAlarm() == nil || Is[*pb.AlarmRequest](msg)
		admission.observeError(got.Err)
		if got.Applied.Index != 0 && ownRequest {
			r.Checks.NotAbandoned(op, got.Applied.Index, rpc.abandonedAt)
		}
	}
	l.onDecided = func(o *call.Outcome, err error) {
		a = r.newAnswer(rpc.To, o, err, isReadOnly(msg))
		admission.check(a)
	}
	l.onResponse = func(m proto.Message) {
		a.Response = m
		r.status.checkResponse(rpc.To, m, a.index, start)
	}
	l.Finished = func(err error) {
		a.Err = err
		if err != nil {
			a.Response = nil
		}
		if errors.Is(err, serve.ErrStalled) {
			a.index, a.Certain = 0, true // only reads get this error
		}
		if l.dropped {
			a.index = 0
			a.Certain = false
		}
		rpc.Answer(a)
	}
	if stream, ok := msg.(workload.Streamed); ok {
		c.readInChunks(rpc, stream, &a)
	}
	l.Ask(unwrapRequest(msg))
}

// handleAnswer records the outcome of request op in the history.
func (c *Client) handleAnswer(op int, a Answer, incarnation uint32) {
	r := c.Run
	o := &r.History[op]
	if a.request != nil {
		o.Request = a.request
	}
	if a.caller != nil {
		o.Caller = *a.caller
	}
	o.Err = a.Err
	o.Index = a.index
	o.Position = a.position
	o.Incarnation = uint64(incarnation)
	if isAnyOf(a.Err, rpctypes.ErrGRPCUserEmpty) && r.tokenMayBeExpired(o.Caller, r.Now()) {
		// a member that has not yet applied AuthEnable ignores an expired token
		o.Caller = model.Caller{}
	}
	c.authRevision = a.authRevision
	switch {
	case a.Err == nil:
		o.Outcome, o.Response, o.Return = observed.Succeeded, a.Response, r.Stamp()
		c.Seen = max(c.Seen, HeaderOf(a.Response).GetRevision())
		if q, ok := o.Request.(*pb.CompactionRequest); ok {
			r.Compacted = max(r.Compacted, q.GetRevision())
		}
		r.Counts.Answered++
		if !c.isLoad && !isInspectRequest(o.Request) {
			r.succeeded++
		}
		if !r.Healed && isKeyWrite(o.Request) {
			r.Counts.FaultWrites++
		}
		r.Checks.Kept.Acknowledged(op, a.index)
		r.Checks.RecordResponse(op, o.Request, a.Response)
		if r.OnAnswer != nil {
			r.OnAnswer(op)
		}
	case a.Certain:
		o.Outcome, o.Return = observed.Rejected, r.Stamp()
		r.Counts.Refused++
	default:
		r.Counts.Unknown++
	}
	r.World.Note(world.Judged, o.Member, a.index, a.Hash())
	r.Story.SayOf(story.OfClients, "op %d: client %d receives: %v", op, c.ID, a)
	if a.connRefused && c.Done == nil && !c.followsPlan() && c.Rand.Permille(400) {
		c.Op = -1
		c.retryAfterRestart(c.Rand.Permille(600))
		return
	}
	c.finishOp(op, a.Err == nil)
}

// retryAfterRestart resends the last request as soon as the member is back. With needLeader, it
// waits until a single member leads. A member that has just started may not have applied all
// acknowledged writes, so this moment is worth testing.
func (c *Client) retryAfterRestart(needLeader bool) {
	var singleMember bool
	var poll func()
	wait := func() {
		pause := 20 * time.Millisecond
		if singleMember = len(c.Run.Replicas) == 1; singleMember && c.At.Process != nil {
			pause = 2 * time.Millisecond
		}
		c.Run.World.After(c.Rand.Duration(0, pause), world.Client, poll)
	}
	poll = func() {
		switch process := c.At.Process; {
		case c.Run.Quiet || c.Run.HistoryFull():
		case process == nil && !c.At.Absent, process != nil && singleMember && needLeader && process.Role != core.Leader:
			wait()
		default:
			c.Send(proto.Clone(c.lastRequest))
		}
	}
	wait()
}

// finishOp ends the request in flight, and continues with the next.
func (c *Client) finishOp(op int, ok bool) {
	c.Op = -1
	r := c.Run
	if r.History[op].Outcome == observed.Unknown && r.History[op].Err == nil {
		r.Counts.Unknown++
	}
	if c.Done != nil {
		c.Done(ok)
		return
	}
	if c.followsPlan() {
		c.sendNextPlanned()
		return
	}
	notLogged := !ok && (r.History[op].Index == 0)
	if notLogged && c.Rand.Permille(600) {
		c.SwitchEndpoint()
		if c.Rand.Permille(400) && !r.Quiet && !r.HistoryFull() {
			// Retry elsewhere, as client libraries do. The retry is a separate operation.
			c.Send(proto.Clone(c.lastRequest))
			return
		}
	}
	c.Think()
}

// Answer is the outcome of a request.
type Answer struct {
	Response    proto.Message
	Err         error
	Certain     bool // with Err: the request certainly had no effect
	connRefused bool // no member accepted the request
	index       uint64
	position    uint32
	// authRevision is that of the view from which the response was read.
	authRevision uint64
	// request, if not nil, replaces the request in the history.
	request proto.Message
	// caller, if not nil, replaces the caller in the history.
	caller *model.Caller
}

type connectionError struct{}

func (connectionError) Error() string { return "connection refused" }

// ErrConnection means that no member accepted a call.
var ErrConnection = connectionError{}

// Hash returns the answer's contribution to the fingerprint.
func (a Answer) Hash() uint64 {
	if a.Err != nil {
		return xxhash.Sum64String(a.Err.Error())
	}
	return hashOf(a.Response)
}

// hashBuf is hashOf's buffer. Only one run executes at a time.
var hashBuf []byte

// hashOf returns a hash of m's deterministic encoding.
func hashOf(m proto.Message) uint64 {
	var err error
	hashBuf, err = proto.MarshalOptions{Deterministic: true}.MarshalAppend(hashBuf[:0], m)
	if err != nil {
		panic("sim: cannot encode a response: " + err.Error())
	}
	return xxhash.Sum64(hashBuf)
}

// unwrapRequest returns a request as the history records it.
func unwrapRequest(m proto.Message) proto.Message {
	if s, ok := m.(workload.Streamed); ok {
		return s.RangeRequest
	}
	return m
}

// newAnswer converts a call's outcome to an Answer, without the response.
func (cl *Clients) newAnswer(s *cluster.Replica, o *call.Outcome, err error, readOnly bool) Answer {
	a := Answer{Err: err, index: o.Applied.Index, position: o.Applied.Position}
	if o.View != nil {
		a.index, _ = o.View.Applied()
		_, a.authRevision = o.View.Auth()
		readOnly = true
	}
	if err == nil {
		return a
	}
	refused := o.Status.ID == 0 // failed validation, so there is no outcome
	noSpace := errors.Is(err, rpctypes.ErrGRPCNoSpace)
	if noSpace && o.Applied.Response != nil {
		a.index, a.position = 0, 0 // that entry is the alarm, not the request
	}
	if isMemoryError(err) {
		a.index = 0 // independent of the state
	}
	a.Certain = readOnly || refused || noSpace || o.Applied.Index != 0 || request.CertainlyNotApplied(err)
	if cl.checkValueError(s, err) {
		a.index, a.Certain = 0, readOnly // any write was applied; only the response lacks a value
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
