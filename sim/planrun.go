package sim

import (
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// planNotes are what a run notes of its choices, for a plan.
type planNotes struct {
	set    []string
	events []*PlanEvent
	spare  map[string][]PlanEvent // as Plan.spare
	// grants are the requests for leases of sessions, by their places in the history.
	grants  map[int]*pb.LeaseGrantRequest
	streams []*watchStream
}

// note takes an event into the plan that is written, if one is.
func (r *Run) note(e *PlanEvent) {
	if r.notes != nil {
		r.notes.events = append(r.notes.events, e)
	}
}

// plan is what was noted. Other lines name the leases that were granted, so the requests for them
// do, too.
func (n *planNotes) plan(h linearizability.History) *Plan {
	for op, r := range n.grants { // each by itself
		if a, ok := h[op].Response.(*pb.LeaseGrantResponse); ok {
			r.ID = a.GetID()
		}
	}
	p := &Plan{Set: n.set, spare: n.spare}
	for _, q := range allParts() {
		p.With = append(p.With, q.name)
	}
	for _, e := range n.events {
		p.Events = append(p.Events, *e)
	}
	p.sort()
	return p
}

// at has something happen at a time that a plan tells.
func (r *Run) at(t time.Duration, kind world.Kind, fn func()) {
	r.world.After(max(0, t-r.world.Now()), kind, fn)
}

// followFault has a fault strike when the plan says so.
func (r *Run) followFault(f *fault) {
	for i := range r.follows.Events {
		e := &r.follows.Events[i]
		if e.What != f.name {
			continue
		}
		r.at(e.At, world.Fault, func() {
			if r.healed {
				return
			}
			// What a strike draws late may come after the next one has begun, and from where
			// that one stands. So all strikes of a kind draw from one source.
			if state, err := strconv.ParseUint(e.value(restName), 16, 64); err == nil {
				*f.strikes = *prng.At(state)
			} else if r.setup.Chance != 0 {
				*f.strikes = *prng.New(r.setup.Seed, f.name+e.At.String())
			}
			r.strike(f, e)
			// A seed draws here when the fault strikes next. What follows later from this
			// strike is drawn after that.
			f.strikes.Uint64()
		})
	}
}

// followClients has clients make the requests that the plan tells.
func (r *Run) followClients() {
	if r.follows == nil {
		return
	}
	for i := range r.follows.Events {
		e := &r.follows.Events[i]
		m := e.Request
		if e.What == clientEvent && !isCall(m) && !isWatch(m) && !isUpkeep(m) && !isOfSteward(m) {
			c := r.clients[e.client()]
			r.at(e.At, world.Client, func() { c.follow(e) })
		}
	}
	r.followServices()
}

// client is the number of the client that an event is about.
func (e *PlanEvent) client() int {
	n, err := strconv.Atoi(e.value("who"))
	if err != nil || n < 0 {
		return 0
	}
	return min(n, clientsMost-1)
}

// clientsMost bounds the clients of a plan.
const clientsMost = 1000

// follows says whether a plan tells what the client does.
func (c *client) follows() bool { return c.planned && c.run.follows != nil }

// follow makes a request that the plan tells, as soon as the one before it is over.
func (c *client) follow(e *PlanEvent) {
	r := c.run
	if c.op >= 0 {
		c.later = append(c.later, e)
		return
	}
	if r.quiet || r.full() {
		return
	}
	to, err := r.toldSeat(e)
	if err != nil {
		return
	}
	c.at, c.told = to, e
	request := r.related(e)
	switch q := request.(type) {
	case *pb.LeaseGrantRequest:
		if e.value(heldChoice) == yes {
			r.services.grant(c, q)
			return
		}
	case *pb.LeaseRevokeRequest:
		if r.services.revoke(c, q) {
			return
		}
	}
	op := c.send(request, e.value("group"))
	if put, ok := e.Request.(*pb.PutRequest); ok && e.value("echo") == yes {
		r.echoes.sent(c, op, put)
	}
}

// goOn makes the next request that has waited for the one before.
func (c *client) goOn() {
	if len(c.later) > 0 {
		e := c.later[0]
		c.later = c.later[1:]
		c.run.world.After(0, world.Client, func() { c.follow(e) })
	}
}

// travels has an errand of a client be as its plan says, or notes how it is.
func (c *client) travels(e *errand, msg proto.Message, group string) {
	r := c.run
	if c.follows() {
		if told := c.told; told != nil {
			e.follow(told)
			if state, err := strconv.ParseUint(told.value(restName), 16, 64); err == nil {
				*c.chance = *prng.At(state)
			}
			c.told = nil
		}
		return
	}
	if r.notes == nil || !c.planned && c.part == "" {
		return
	}
	n := e.event(strconv.Itoa(c.id), msg)
	if group != "" {
		n.choose("group", group)
	}
	if _, put := msg.(*pb.PutRequest); put && c.fresh && r.echoes != nil {
		n.choose("echo", yes) // others may read what it writes
	}
	if _, inPieces := msg.(workload.Streamed); inPieces {
		// It decides how long each piece is under way.
		n.choose(restName, strconv.FormatUint(c.chance.State(), 16))
	}
	r.relate(n)
	if c.planned {
		r.note(n)
		return
	}
	if q, is := msg.(*pb.LeaseGrantRequest); is && r.isSession(c) {
		q = proto.CloneOf(q)
		n.Request, r.notes.grants[c.op] = q, q
		n.choose(heldChoice, yes)
	}
	r.notes.inPlaceOf(c.part, n)
}

// isSession says whether a client is that of a session.
func (r *Run) isSession(c *client) bool {
	return slices.ContainsFunc(r.sessions, func(s *session) bool { return s.client == c })
}

// behindChoice is how many revisions before the newest one the revision lies that a request names.
// So a plan makes sense also when there are fewer writes before the request.
const behindChoice = "behind"

// relate has an event name its revision by behindChoice.
func (r *Run) relate(n *PlanEvent) {
	m := proto.Clone(n.Request)
	field := revisionOf(m)
	if field == nil || m.ProtoReflect().Get(field).Int() <= 0 {
		return
	}
	n.choose(behindChoice, strconv.FormatInt(r.told()-m.ProtoReflect().Get(field).Int(), 10))
	m.ProtoReflect().Clear(field)
	n.Request = as(n.Request, m)
}

// related is the request of an event, with the revision that it means now.
func (r *Run) related(e *PlanEvent) proto.Message {
	m := proto.Clone(e.Request)
	behind, err := strconv.ParseInt(e.value(behindChoice), 10, 64)
	if field := revisionOf(m); field != nil && err == nil {
		m.ProtoReflect().Set(field, protoreflect.ValueOfInt64(max(1, r.told()-behind)))
	}
	return as(e.Request, m)
}

// as gives a copy of a request the type that the request has.
func as(request, copied proto.Message) proto.Message {
	if _, inPieces := request.(workload.Streamed); inPieces {
		return workload.Streamed{RangeRequest: copied.(*pb.RangeRequest)}
	}
	return copied
}

// revisionOf returns the field by which a request names a revision; nil: it has none.
func revisionOf(m proto.Message) protoreflect.FieldDescriptor {
	fields := m.ProtoReflect().Descriptor().Fields()
	if f := fields.ByName("start_revision"); f != nil {
		return f
	}
	return fields.ByName("revision")
}

// told is the newest revision that a client was told of.
func (r *Run) told() (revision int64) {
	for _, c := range r.clients {
		revision = max(revision, c.seen)
	}
	return revision
}

// time is a choice that is a time.
func (e *PlanEvent) time(name string, otherwise time.Duration) time.Duration {
	if d, err := time.ParseDuration(e.value(name)); err == nil {
		return d
	}
	return otherwise
}
