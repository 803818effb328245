package client

import (
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// follows says whether a plan tells what the client does.
func (c *Client) follows() bool { return c.planned && c.Run.Plan != nil }

// follow makes a request that the plan tells, as soon as the one before it is over.
func (c *Client) follow(e *plan.Event) {
	r := c.Run
	if c.Op >= 0 {
		c.later = append(c.later, e)
		return
	}
	if r.Quiet || r.HistoryFull() {
		return
	}
	to, err := r.ToldSeat(e)
	if err != nil {
		return
	}
	c.At, c.Told = to, e
	request := r.related(e)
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
	op := c.Send(request, e.Value("group"))
	if put, ok := e.Request.(*pb.PutRequest); ok && r.OnPut != nil && e.Value("echo") == plan.Yes {
		r.OnPut(c, op, put)
	}
}

// goOn makes the next request that has waited for the one before.
func (c *Client) goOn() {
	if len(c.later) > 0 {
		e := c.later[0]
		c.later = c.later[1:]
		c.Run.World.After(0, world.Client, func() { c.follow(e) })
	}
}

// Travels has a call of a client be as its plan says, or notes how it is.
func (c *Client) Travels(e *Call, msg proto.Message, group string) {
	r := c.Run
	if c.follows() {
		if told := c.Told; told != nil {
			e.follow(told)
			if state, err := strconv.ParseUint(told.Value(plan.RestName), 16, 64); err == nil {
				*c.Chance = *prng.At(state)
			}
			c.Told = nil
		}
		return
	}
	if r.Notes == nil || !c.planned && c.Part == "" {
		return
	}
	n := e.event(strconv.Itoa(c.ID), msg)
	if group != "" {
		n.Choose("group", group)
	}
	if _, put := msg.(*pb.PutRequest); put && c.fresh && r.OnPut != nil {
		n.Choose("echo", plan.Yes) // others may read what it writes
	}
	if _, inPieces := msg.(workload.Streamed); inPieces {
		// It decides how long each piece is under way.
		n.Choose(plan.RestName, strconv.FormatUint(c.Chance.State(), 16))
	}
	r.relate(n)
	if c.planned {
		r.Notes.Note(n)
		return
	}
	if q, is := msg.(*pb.LeaseGrantRequest); is && r.isSession(c) {
		q = proto.CloneOf(q)
		n.Request, r.grants[c.Op] = q, q
		n.Choose(heldChoice, plan.Yes)
	}
	r.Notes.InPlaceOf(c.Part, n)
}

// isSession says whether a client is that of a session.
func (r *Clients) isSession(c *Client) bool {
	return slices.ContainsFunc(r.Sessions, func(s *Session) bool { return s.Client == c })
}

// behindChoice is how many revisions before the newest one the revision lies that a request names.
// So a plan makes sense also when there are fewer writes before the request.
const behindChoice = "behind"

// relate has an event name its revision by behindChoice.
func (r *Clients) relate(n *plan.Event) {
	m := proto.Clone(n.Request)
	field := revisionOf(m)
	if field == nil || m.ProtoReflect().Get(field).Int() <= 0 {
		return
	}
	n.Choose(behindChoice, strconv.FormatInt(r.NewestTold()-m.ProtoReflect().Get(field).Int(), 10))
	m.ProtoReflect().Clear(field)
	n.Request = As(n.Request, m)
}

// related is the request of an event, with the revision that it means now.
func (r *Clients) related(e *plan.Event) proto.Message {
	m := proto.Clone(e.Request)
	behind, err := strconv.ParseInt(e.Value(behindChoice), 10, 64)
	if field := revisionOf(m); field != nil && err == nil {
		m.ProtoReflect().Set(field, protoreflect.ValueOfInt64(max(1, r.NewestTold()-behind)))
	}
	return As(e.Request, m)
}

// As gives a copy of a request the type that the request has.
func As(request, copied proto.Message) proto.Message {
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

// NewestTold is the newest revision that a client was told of.
func (r *Clients) NewestTold() (revision int64) {
	for _, c := range r.clients {
		revision = max(revision, c.Seen)
	}
	return revision
}

// planState is what clients keep to follow a plan, and to note one.
type planState struct {
	services *planCalls
	// grants are the requests for leases of sessions, by their places in the history.
	grants  map[int]*pb.LeaseGrantRequest
	streams []*watchStream
}

// TakeNotes has all that is decided be noted.
func (r *Clients) TakeNotes() {
	r.Notes, r.grants = new(plan.Notes), map[int]*pb.LeaseGrantRequest{}
}

// Noted is the plan of a run that had these fields and parts. Other lines name the leases that were
// granted, so the requests for them do, too.
func (r *Clients) Noted(set, with []string) *plan.Plan {
	for op, q := range r.grants { // each by itself
		if a, ok := r.History[op].Response.(*pb.LeaseGrantResponse); ok {
			q.ID = a.GetID()
		}
	}
	return r.Notes.Plan(set, with)
}

// Follow has clients make the requests that the plan tells. For those of operators, it asks
// operators what is to be done.
func (r *Clients) Follow(operators func(*plan.Event) func()) {
	if r.Plan == nil {
		return
	}
	p := &planCalls{run: r, sessions: map[int64]*Session{}, leaders: map[string][]*v3electionpb.LeaderKey{},
		leaving: map[int64]bool{}, watchers: map[string]*planWatcher{}}
	r.services = p
	var later []*plan.Event // of two lines of one time, that of the history is first
	for i := range r.Plan.Events {
		e := &r.Plan.Events[i]
		if m := e.Request; isCall(m) || isWatch(m) || IsUpkeep(m) || isOfSteward(m) {
			later = append(later, e)
		} else if e.What == plan.ClientEvent {
			c := r.clients[e.Client()]
			r.World.At(e.At, world.Client, func() { c.follow(e) })
		}
	}
	for _, e := range later {
		switch {
		case isWatch(e.Request):
			r.World.At(e.At, world.Client, func() { p.watch(e) })
		case isCall(e.Request):
			r.World.At(e.At, world.Client, func() { p.make(e) })
		default:
			r.World.At(e.At, world.Client, operators(e))
		}
	}
}
