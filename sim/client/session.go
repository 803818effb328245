package client

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
)

// Session is a client with a lease, which it keeps alive until it abandons or revokes it.
type Session struct {
	*Client
	Calls *Connection // for calls outside the operation history
	Lease *leases.Record
	// Keeping is set while renewals continue.
	Keeping bool
	Gone    bool // a member has reported that the lease is gone
	// Name, if not 0, is the lease id to request.
	Name       int64
	generation int
}

// AddSession adds a session, which is idle until Open or Grant.
func (cl *Clients) AddSession(name string, id int) *Session {
	c := cl.Add()
	s := &Session{Client: c, Calls: &Connection{Run: cl, ID: id, Rand: cl.World.Stream(name), At: c.At, Who: c.Who}}
	cl.Sessions = append(cl.Sessions, s)
	return s
}

// Ask sends a request that is recorded in the history, and calls done with its index there.
func (s *Session) Ask(r proto.Message, done func(op int, ok bool)) {
	op := -1
	s.Client.Done = func(ok bool) { done(op, ok) }
	op = s.Client.Send(r)
}

// Open grants a random lease, and starts to keep it alive.
func (s *Session) Open(done func(ok bool)) {
	c := s.Rand
	request := &pb.LeaseGrantRequest{TTL: drawLeaseTTL(&s.Run.Setup, c)}
	if c.Permille(200) {
		request.ID = c.Between(1, 1<<40)
	}
	if s.Name != 0 {
		request.ID = s.Name
		request.TTL = 1
	}
	s.Grant(request, done)
}

// Grant requests a lease, and starts to keep it alive.
func (s *Session) Grant(request *pb.LeaseGrantRequest, done func(ok bool)) {
	s.Lease = &leases.Record{Client: s.Client.ID, ID: request.ID, TTL: request.TTL, Request: request,
		Grant: leases.TimedCall{SentAt: s.Run.Now(), Until: leases.Forever, Outcome: observed.Unknown}}
	rec := s.Lease
	s.Run.Leases = append(s.Run.Leases, rec)
	s.Gone = false
	s.Keeping = false
	s.Ask(request, func(op int, ok bool) {
		o := &s.Run.History[op]
		if ok {
			resp := o.Response.(*pb.LeaseGrantResponse)
			rec.ID, rec.TTL, rec.Index, rec.Position = resp.GetID(), resp.GetTTL(), o.Index, o.Position
			rec.Grant.Until = s.Run.Now()
			rec.Grant.Outcome = observed.Succeeded
			s.startKeepAlive()
		} else if o.Outcome == observed.Rejected {
			rec.Grant.Until = s.Run.Now()
			rec.Grant.Outcome = observed.Rejected
		}
		done(ok)
	})
}

// startKeepAlive renews the lease about three times per TTL.
func (s *Session) startKeepAlive() {
	s.Keeping = true
	s.generation++
	s.scheduleRenewal(s.generation, s.Lease, false)
}

func (s *Session) scheduleRenewal(generation int, rec *leases.Record, urgent bool) {
	ttl := time.Duration(rec.TTL) * time.Second
	wait := s.Calls.Rand.Duration(ttl/6, ttl/2)
	if urgent {
		wait = s.Calls.Rand.Duration(0, 300*time.Millisecond)
	}
	s.Run.World.After(wait, world.Client, func() {
		if s.Keeping && s.generation == generation && !s.Run.Quiet {
			s.renew(generation, rec)
		}
	})
}

// UnknownFor bounds how long after its request a renewal of unknown outcome can take effect. It
// allows for a paused member, its wait for the leader, and a paused leader.
const UnknownFor = 90 * time.Second

func (s *Session) renew(generation int, rec *leases.Record) {
	s.RenewOnce(rec, func(act *leases.TTLCall) {
		urgent := false
		switch {
		case act.Outcome == observed.Unknown:
			s.Calls.SwitchEndpoint()
			urgent = true
		case act.Outcome == observed.Rejected:
			s.Gone = true
			s.Keeping = false
			return
		}
		s.scheduleRenewal(generation, rec, urgent)
	})
}

// RenewOnce sends one renewal, and calls done with its outcome.
func (s *Session) RenewOnce(rec *leases.Record, done func(act *leases.TTLCall)) {
	index := len(rec.Renewals)
	requestedAt := s.Run.Now()
	rec.Renewals = append(rec.Renewals, leases.TTLCall{TimedCall: leases.TimedCall{
		SentAt: requestedAt, Until: requestedAt + int64(UnknownFor), Outcome: observed.Unknown}})
	timeout := s.Calls.Rand.Duration(300*time.Millisecond, 3*time.Second)
	r := &pb.LeaseKeepAliveRequest{ID: rec.ID}
	s.Calls.Invoke(timeout, r, func(reply Reply) {
		resp, _ := reply.Value.(*pb.LeaseKeepAliveResponse)
		act := &rec.Renewals[index]
		s.Renewed(rec, act, reply, resp)
		done(act)
	})
}

// Renewed records the outcome of a renewal. resp is nil if no response arrived.
func (s *Session) Renewed(rec *leases.Record, act *leases.TTLCall, reply Reply, resp *pb.LeaseKeepAliveResponse) {
	requestedAt := act.SentAt
	switch {
	case resp == nil:
		s.logf(rec, "gets no response to its renewal of lease %x, requested at %s: %v", rec.ID, observed.FormatTime(requestedAt), reply.Value)
	default:
		act.Until, act.Outcome, act.TTL, act.Revision = s.Run.Now(), observed.Succeeded, resp.GetTTL(), resp.GetHeader().GetRevision()
		if resp.GetTTL() == 0 {
			act.Outcome = observed.Rejected
			s.logf(rec, "learns that lease %x is gone", rec.ID)
			break
		}
		s.Run.Counts.Renewed++
		s.logf(rec, "has renewed lease %x, requested at %s: %d s", rec.ID, observed.FormatTime(requestedAt), resp.GetTTL())
	}
	if reply.Refused { // no member has seen it
		act.SentAt = leases.Forever
		act.Until = leases.Forever
	}
}

// logf adds a line about the session's lease to the story.
func (s *Session) logf(rec *leases.Record, format string, args ...any) {
	if s.Run.Story.Telling {
		s.Run.Story.SayOf(story.OfClients, "client %d %s", s.Client.ID, fmt.Sprintf(format, args...))
	}
}

// TimeToLive calls LeaseTimeToLive for the session's lease.
func (s *Session) TimeToLive() {
	if s.Lease.ID != 0 {
		s.TimeToLiveOf(s.Lease, true)
	}
}

// TimeToLiveOf calls LeaseTimeToLive for a lease, optionally with its keys.
func (s *Session) TimeToLiveOf(rec *leases.Record, keys bool) {
	requestedAt, called := s.Run.Now(), s.Run.Stamp()
	s.Calls.Invoke(4*time.Second, &pb.LeaseTimeToLiveRequest{ID: rec.ID, Keys: keys}, func(reply Reply) {
		resp, ok := reply.Value.(*pb.LeaseTimeToLiveResponse)
		if !ok {
			return
		}
		a := leases.TTLCall{TimedCall: leases.TimedCall{SentAt: requestedAt, Until: s.Run.Now(), Outcome: observed.Succeeded}, TTL: resp.GetGrantedTTL(), Remaining: resp.GetTTL(),
			WithKeys: keys, Call: called, Return: s.Run.Stamp(), Revision: resp.GetHeader().GetRevision()}
		for _, key := range resp.GetKeys() {
			a.Keys = append(a.Keys, string(key))
		}
		if resp.GetTTL() < 0 {
			a.Outcome = observed.Rejected
		}
		s.logf(rec, "learns that lease %x has %d of %d s left, requested at %s", rec.ID, resp.GetTTL(), resp.GetGrantedTTL(), observed.FormatTime(requestedAt))
		rec.TimeToLives = append(rec.TimeToLives, a)
	})
}

// Abandon stops the renewals, so that the lease expires.
func (s *Session) Abandon() {
	s.Keeping = false
	s.generation++
}

// Revoke revokes the session's lease.
func (s *Session) Revoke(done func()) {
	s.Abandon()
	rec := s.Lease
	index := len(rec.Revokes)
	rec.Revokes = append(rec.Revokes, leases.TimedCall{SentAt: s.Run.Now(), Until: leases.Forever, Outcome: observed.Unknown})
	s.Ask(&pb.LeaseRevokeRequest{ID: rec.ID}, func(op int, ok bool) {
		act, o := &rec.Revokes[index], &s.Run.History[op]
		switch {
		case ok:
			act.Until = s.Run.Now()
			act.Outcome = observed.Succeeded
			act.Index = o.Index
			act.Position = o.Position
		case o.Index > 0 && errors.Is(o.Err, rpctypes.ErrGRPCLeaseNotFound), o.Outcome == observed.Rejected:
			act.Until = s.Run.Now()
			act.Outcome = observed.Rejected
		}
		done()
	})
}

// drawLeaseTTL draws a TTL in seconds.
func drawLeaseTTL(config *setup.Setup, s randSource) int64 {
	if config.LongLeases {
		return s.Between(25, 40)
	}
	if s.Permille(250) {
		return s.Between(15, 40)
	}
	return s.Between(1, 12)
}

type randSource interface {
	Permille(int) bool
	Between(lo, hi int64) int64
}

// LeaseIDs returns the ids of all granted leases, in order.
func (cl *Clients) LeaseIDs() (ids []int64) {
	for _, rec := range cl.Leases {
		if rec.Grant.Outcome == observed.Succeeded {
			ids = append(ids, rec.ID)
		}
	}
	return ids
}

// List calls LeaseLeases, and records the response.
func (s *Session) List() {
	r, called := s.Run, s.Run.Stamp()
	s.Calls.Invoke(4*time.Second, &pb.LeaseLeasesRequest{}, func(reply Reply) {
		resp, ok := reply.Value.(*pb.LeaseLeasesResponse)
		if !ok {
			return
		}
		list := leases.List{Client: s.Client.ID, Call: called, Return: r.Stamp(), Revision: resp.GetHeader().GetRevision()}
		for _, l := range resp.GetLeases() {
			list.IDs = append(list.IDs, l.GetID())
		}
		r.leaseLists = append(r.leaseLists, list)
	})
}

// EndRenewals records that no earlier renewal can take effect any more, as nothing is in flight.
// That gives a deadline to leases whose last renewal got no response.
func (cl *Clients) EndRenewals() {
	for _, lease := range cl.Leases {
		for i := range lease.Renewals {
			if a := &lease.Renewals[i]; a.SentAt <= cl.Now() {
				a.Until = min(a.Until, max(cl.Now(), a.SentAt+int64(2*cl.Setup.RequestTimeout())))
			}
		}
	}
}
