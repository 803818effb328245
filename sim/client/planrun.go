package client

import (
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// followsPlan reports whether a plan dictates the client's requests.
func (c *Client) followsPlan() bool { return c.plannable && c.Run.Plan != nil }

// sendPlanned sends a planned request, as soon as the previous one has ended.
func (c *Client) sendPlanned(e *plan.Event) {
	r := c.Run
	r.Audit.Due(e)
	if c.Op >= 0 {
		c.plannedQueue = append(c.plannedQueue, e)
		return
	}
	if r.Quiet || r.HistoryFull() {
		return
	}
	to, err := r.PlannedReplica(e)
	if err != nil {
		return
	}
	c.At = to
	c.Planned = e
	request := r.resolveRequest(e)
	switch q := request.(type) {
	case *pb.LeaseGrantRequest:
		if e.Value(heldChoice) == plan.Yes {
			r.services.grant(c, q)
			return
		}
	case *pb.LeaseRevokeRequest:
		if r.services.revoke(c, q) {
			return
		}
	}
	op := c.Send(request)
	if put, ok := e.Request.(*pb.PutRequest); ok && r.OnPut != nil && e.Value("echo") == plan.Yes {
		r.OnPut(c, op, put)
	}
}

// sendNextPlanned sends the next queued request of the plan.
func (c *Client) sendNextPlanned() {
	if len(c.plannedQueue) > 0 {
		e := c.plannedQueue[0]
		c.plannedQueue = c.plannedQueue[1:]
		c.Run.World.After(0, world.Client, func() { c.sendPlanned(e) })
	}
}

// ApplyPlan applies the plan to a client's call, or records the call in the plan.
func (c *Client) ApplyPlan(call *Call, msg proto.Message) {
	r := c.Run
	if c.followsPlan() {
		if event := c.Planned; event != nil {
			call.applyPlan(event)
			if state, err := strconv.ParseUint(event.Value(plan.RestName), 16, 64); err == nil {
				*c.Rand = *prng.At(state)
			}
			c.Planned = nil
		}
		return
	}
	if r.Notes == nil || !c.plannable && c.Part == "" {
		return
	}
	event := call.planEvent(strconv.Itoa(c.ID), msg)
	if _, put := msg.(*pb.PutRequest); put && c.firstAttempt && r.OnPut != nil {
		event.Choose("echo", plan.Yes) // other clients may read the key back
	}
	if _, streamed := msg.(workload.Streamed); streamed {
		// The RNG state decides each chunk's latency.
		event.Choose(plan.RestName, strconv.FormatUint(c.Rand.State(), 16))
	}
	r.makeRevisionRelative(event)
	if c.plannable {
		r.Notes.Note(event)
		return
	}
	if q, is := msg.(*pb.LeaseGrantRequest); is && r.isSession(c) {
		q = proto.CloneOf(q)
		event.Request, r.grants[c.Op] = q, q
		event.Choose(heldChoice, plan.Yes)
	}
	r.Notes.InPlaceOf(c.Part, event)
}

// isSession reports whether a client belongs to a session.
func (cl *Clients) isSession(c *Client) bool {
	return slices.ContainsFunc(cl.Sessions, func(s *Session) bool { return s.Client == c })
}

// behindChoice gives a request's revision as a distance from the newest one. A plan thus stays
// meaningful when earlier writes are removed.
const behindChoice = "behind"

// makeRevisionRelative replaces an event's revision with behindChoice.
func (cl *Clients) makeRevisionRelative(event *plan.Event) {
	m := proto.Clone(event.Request)
	field := revisionField(m)
	if field == nil || m.ProtoReflect().Get(field).Int() <= 0 {
		return
	}
	event.Choose(behindChoice, strconv.FormatInt(cl.NewestSeenRevision()-m.ProtoReflect().Get(field).Int(), 10))
	m.ProtoReflect().Clear(field)
	event.Request = As(event.Request, m)
}

// resolveRequest returns an event's request, with an absolute revision.
func (cl *Clients) resolveRequest(e *plan.Event) proto.Message {
	m := proto.Clone(e.Request)
	behind, err := strconv.ParseInt(e.Value(behindChoice), 10, 64)
	if field := revisionField(m); field != nil && err == nil {
		m.ProtoReflect().Set(field,
			protoreflect.ValueOfInt64(max(1, cl.NewestSeenRevision()-behind)))
	}
	return As(e.Request, m)
}

// As wraps copied in workload.Streamed if request is.
func As(request, copied proto.Message) proto.Message {
	if _, streamed := request.(workload.Streamed); streamed {
		return workload.Streamed{RangeRequest: copied.(*pb.RangeRequest)}
	}
	return copied
}

// revisionField returns a request's revision field, or nil.
func revisionField(m proto.Message) protoreflect.FieldDescriptor {
	fields := m.ProtoReflect().Descriptor().Fields()
	if f := fields.ByName("start_revision"); f != nil {
		return f
	}
	return fields.ByName("revision")
}

// NewestSeenRevision returns the newest revision that any client has seen.
func (cl *Clients) NewestSeenRevision() (revision int64) {
	for _, c := range cl.clients {
		revision = max(revision, c.Seen)
	}
	return revision
}

// planState is the state for following or recording a plan.
type planState struct {
	services *planCalls
	// grants are the sessions' lease grants, by history index.
	grants  map[int]*pb.LeaseGrantRequest
	streams []*watchStream
}

// RecordPlan starts recording the run's choices as a plan.
func (cl *Clients) RecordPlan() {
	cl.Notes, cl.grants = new(plan.Notes), map[int]*pb.LeaseGrantRequest{}
}

// RecordedPlan returns the recorded plan, with the given setup fields and parts. It writes the
// granted lease ids into their requests, as other lines refer to them.
func (cl *Clients) RecordedPlan(set, with []string) *plan.Plan {
	for op, q := range cl.grants { // order does not matter
		if a, ok := cl.History[op].Response.(*pb.LeaseGrantResponse); ok {
			q.ID = a.GetID()
		}
	}
	return cl.Notes.Plan(set, with)
}

// Follow schedules the plan's requests. operators returns the action for a maintenance or
// membership event.
func (cl *Clients) Follow(operators func(*plan.Event) func()) {
	if cl.Plan == nil {
		return
	}
	p := &planCalls{run: cl, sessions: map[int64]*Session{}, leaders: map[string][]*v3electionpb.LeaderKey{},
		releasing: map[int64]bool{}, watchers: map[string]*planWatcher{}}
	cl.services = p
	var deferred []*plan.Event // at equal times, history requests come first
	for i := range cl.Plan.Events {
		e := &cl.Plan.Events[i]
		if m := e.Request; isSessionRequest(m) || isWatchRequest(m) || IsMaintenance(m) || isMembershipRequest(m) {
			deferred = append(deferred, e)
		} else if e.What == plan.ClientEvent {
			c := cl.clients[e.Client()]
			cl.World.At(e.At, world.Client, func() { c.sendPlanned(e) })
		}
	}
	for _, e := range deferred {
		switch {
		case isWatchRequest(e.Request):
			cl.World.At(e.At, world.Client, func() { p.sendWatchRequest(e) })
		case isSessionRequest(e.Request):
			cl.World.At(e.At, world.Client, func() { p.send(e) })
		default:
			cl.World.At(e.At, world.Client, operators(e))
		}
	}
}
