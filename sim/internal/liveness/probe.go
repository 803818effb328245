package liveness

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/world"
)

// probe is a client of one member of the core. In each round it renews a lease, watches a key,
// writes it, awaits the event and reads it. Each step has a deadline, and none is retried.
type probe struct {
	*client.Session
	seat        *cluster.Seat
	key         []byte
	cancelWatch func()
	// steps counts the steps that have begun or ended, so that a late response is ignored.
	steps   int
	stopped bool

	// roundAt is when the current round began, and succeededAt when the last complete one did.
	roundAt, succeededAt time.Duration
	// failedAt is when a step last timed out or was unavailable. problem is the last error.
	failedAt time.Duration
	problem  string
}

const (
	probeGroup = "P"
	// probePause is the longest pause between two rounds.
	probePause = 600 * time.Millisecond
)

var (
	errDeadline = fmt.Errorf("no response in %v", client.CalmWithin)
	errCanceled = errors.New("the member has canceled it")
)

func newProbe(c *client.Clients, s *cluster.Seat) *probe {
	p := &probe{
		Session:     c.AddSession("probe of "+s.Name, client.SessionIDs+900+s.Host.Index()),
		seat:        s,
		key:         []byte(probeGroup + "/" + s.Name),
		cancelWatch: func() {},
		problem:     "has not finished a round",
	}
	for _, conn := range []*client.Connection{&p.Connection, p.Calls} {
		conn.At = s
		conn.MinPatience = client.CalmWithin
	}
	p.nextRound()
	return p
}

func (p *probe) String() string { return "a client of " + p.seat.Name + " " + p.problem }

func (p *probe) stop() {
	p.stopped = true
	p.steps++
	p.cancelWatch()
}

func (p *probe) nextRound() {
	p.cancelWatch()
	p.Run.World.After(p.Chance.Duration(0, probePause), world.Client, func() {
		p.roundAt = p.Run.World.Now()
		switch {
		case p.stopped || p.seat.Removed:
		case p.Op >= 0:
			p.nextRound()
		case p.Lease == nil || p.Lease.ID == 0:
			p.grant()
		default:
			p.renew()
		}
	})
}

// step begins a step, and returns the function that ends it. After an error the round ends.
func (p *probe) step(what string, next func()) (done func(error)) {
	p.steps++
	step, counts := p.steps, &p.Run.Counts
	done = func(err error) {
		if p.steps != step {
			return
		}
		p.steps++
		if err == nil {
			verdict.CoreRequest.Pass(counts)
			next()
			return
		}
		p.problem = fmt.Sprintf("cannot %s: %v", what, err)
		if !verdict.CoreRequest.SkipIf(counts, p.mayRefuse(err), verdict.RefusedProbe) {
			p.failedAt = p.Run.World.Now()
		}
		p.nextRound()
	}
	p.Run.World.After(client.CalmWithin, world.Client, func() { done(errDeadline) })
	return done
}

// mayRefuse reports whether the run's setup gives a healthy member cause for an error.
func (p *probe) mayRefuse(err error) bool {
	s := &p.Run.Setup
	switch {
	case client.OfIdentity(err):
		return s.Users
	case errors.Is(err, rpctypes.ErrGRPCNoSpace), errors.Is(err, rpctypes.ErrGRPCCorrupt):
		return s.HasQuota()
	case errors.Is(err, rpctypes.ErrGRPCCompacted):
		return true // a compaction overtook the new watch, which the check of watches confirms
	case errors.Is(err, errCanceled):
		return s.Users || s.Limits.LargeAnswer > 0
	}
	smallQueues := s.Node.MaxPendingRequests+s.Node.MaxPendingBytes+s.Node.MaxPendingLeaseAsks > 0
	return status.Code(err) == codes.ResourceExhausted && (smallQueues || s.Limits.LargeAnswer > 0)
}

func (p *probe) outcome(op int, ok bool) error {
	if ok {
		return nil
	}
	return cmp.Or(p.Run.History[op].Err, errDeadline)
}

func (p *probe) grant() {
	done, op := p.step("grant a lease", p.renew), len(p.Run.History)
	p.Grant(&pb.LeaseGrantRequest{TTL: 3600}, func(ok bool) {
		p.Abandon() // the rounds renew it
		done(p.outcome(op, ok))
	})
}

func (p *probe) renew() {
	done, lease, now := p.step("renew a lease", p.watch), p.Lease, p.Run.Now()
	i := len(lease.Renewals)
	lease.Renewals = append(lease.Renewals, leases.Answer{Act: leases.Act{
		Asked: now, Until: leases.Forever, Outcome: linearizability.Unknown}})
	p.Calls.Invoke(0, &pb.LeaseKeepAliveRequest{ID: lease.ID}, func(reply client.Reply) {
		response, _ := reply.Value.(*pb.LeaseKeepAliveResponse)
		p.Renewed(lease, &lease.Renewals[i], reply, response)
		if response != nil && response.GetTTL() == 0 {
			p.Lease = nil // another client has revoked it, which the check of leases confirms
		}
		if err, _ := reply.Value.(error); reply.Got {
			done(err)
		}
	})
}

func (p *probe) watch() {
	var events int64 // the newest revision among them
	awaited := func() {}
	created := p.step("create a watch", func() {
		put := &pb.PutRequest{Key: p.key, Value: fmt.Append(nil, p.steps)}
		p.request("write", put, func() {
			done := p.step("get a watch event", p.read)
			awaited = func() {
				if events >= p.Seen {
					done(nil)
				}
			}
			awaited()
		})
	})
	if p.seat.Process == nil {
		return
	}
	p.cancelWatch = p.WatchKey(p.key, func(r *pb.WatchResponse) {
		for _, e := range r.GetEvents() {
			events = e.GetKv().GetModRevision()
		}
		switch {
		case r.GetCompactRevision() > 0:
			p.step("watch", nil)(rpctypes.ErrGRPCCompacted)
		case r.GetCanceled():
			p.step("watch", nil)(fmt.Errorf("%w: %v", errCanceled, r))
		case r.GetCreated():
			created(nil)
		default:
			awaited()
		}
	})
}

func (p *probe) read() {
	p.request("read", &pb.RangeRequest{Key: p.key}, func() {
		p.succeededAt = p.roundAt
		p.nextRound()
	})
}

func (p *probe) request(what string, request proto.Message, next func()) {
	done := p.step(what, next)
	p.Ask(probeGroup, request, func(op int, ok bool) { done(p.outcome(op, ok)) })
}
