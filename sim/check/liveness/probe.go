package liveness

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	simcounts "github.com/detcd/detcd/sim/report/counts"
	"github.com/detcd/detcd/sim/world"
)

// probe is a client of one member of the core. In each round it renews a lease, watches a key,
// writes it, awaits the event and reads it. Each step has a deadline, and none is retried.
type probe struct {
	*client.Session
	replica     *cluster.Replica
	key         []byte
	cancelWatch func()
	check       skips.Check
	deadline    time.Duration // of each step
	ttl         int64         // of its lease, in seconds
	retries     bool          // see client.Connection.Retries
	// round begins a round.
	round func()
	// steps counts the steps that have begun or ended, so that a late response is ignored.
	steps   int
	stopped bool

	// roundAt is when the current round began, and succeededAt when the last complete one did.
	roundAt, succeededAt time.Duration
	// failedAt is when a step last timed out or was unavailable, and failedFrom when that step
	// began. problem is the last error.
	failedAt, failedFrom time.Duration
	problem              string
	// ops are the requests of the current step, and problemOps those of the last failed one.
	ops, problemOps []int
	// binding, if not nil, reports whether a step that began at a time could have failed the run.
	binding func(began time.Duration) bool
	// exemptAt is when its member last did not owe it service.
	exemptAt time.Duration
}

const (
	probeGroup = "P"
	// probePause is the longest pause between two rounds.
	probePause = 600 * time.Millisecond
)

var (
	errDeadline = errors.New("no response in time")
	errCanceled = errors.New("the member has canceled it")
)

func newProbe(c *client.Clients, s *cluster.Replica, deadline time.Duration) *probe {
	p := newSession(c, "probe of "+s.Name, 900+s.Host.Index(), s.Name)
	p.deadline = deadline
	p.moveTo(s)
	p.nextRound()
	return p
}

// newSession returns a probe that has no member yet.
func newSession(c *client.Clients, name string, id int, key string) *probe {
	p := &probe{
		Session:     c.AddSession(name, client.SessionIDs+id),
		check:       skips.CoreRequest,
		deadline:    client.FaultFreeWithin,
		ttl:         3600,
		key:         []byte(probeGroup + "/" + key),
		cancelWatch: func() {},
		problem:     "has not finished a round",
	}
	p.round = p.pinnedRound
	return p
}

func (p *probe) moveTo(s *cluster.Replica) {
	p.replica = s
	for _, conn := range []*client.Connection{&p.Connection, p.Calls} {
		conn.At = s
		conn.MinTimeout = p.deadline
		conn.Retries = p.retries
	}
}

func (p *probe) String() string { return "a client of " + p.replica.Name + " " + p.problem }

// fail ends the run, with the probe's last failed requests as the subject of the report.
func (p *probe) fail(promise, format string, args ...any) {
	p.Run.Fail(&cluster.Failure{Invariant: promise, Message: fmt.Sprintf(format, args...),
		Subject: observed.Subject{Ops: p.problemOps, Clients: []int{p.ID}}})
}

func (p *probe) stop() {
	p.stopped = true
	p.steps++
	p.cancelWatch()
}

func (p *probe) nextRound() {
	p.cancelWatch()
	p.Run.World.After(p.Rand.Duration(0, probePause), world.Client, func() {
		p.roundAt = p.Run.World.Now()
		switch {
		case p.stopped:
		case p.Op >= 0:
			p.nextRound()
		default:
			p.round()
		}
	})
}

func (p *probe) pinnedRound() {
	switch {
	case p.replica.Removed:
	case p.Lease == nil || p.Lease.ID == 0:
		p.grant(p.step("grant a lease", p.pinnedRound))
	default:
		p.renew(p.step("renew a lease", p.watch))
	}
}

// step begins a step, and returns the function that ends it. After an error the round ends.
func (p *probe) step(what string, next func()) (done func(error)) {
	p.steps++
	p.ops = p.ops[:0]
	step, began := p.steps, p.Run.World.Now()
	done = func(err error) {
		if p.steps != step {
			return
		}
		p.steps++
		counts := &p.Run.Counts
		if p.binding != nil && !p.binding(began) {
			counts = new(simcounts.Counts) // it is neither a verdict nor a skip
		}
		if err == nil {
			p.check.Pass(counts)
			next()
			return
		}
		p.problem = fmt.Sprintf("cannot %s (from %s to %s): %v", what,
			observed.FormatTime(int64(began)), observed.FormatTime(p.Run.Now()), err)
		p.problemOps = slices.Clone(p.ops)
		if !p.check.SkipIf(counts, p.mayRefuse(err), skips.RefusedProbe) {
			p.failedAt = p.Run.World.Now()
			p.failedFrom = began
		}
		p.nextRound()
	}
	p.Run.World.After(p.deadline, world.Client, func() { done(errDeadline) })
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
		return s.Users || s.Limits.LargeResponseBytes > 0
	}
	smallQueues := s.Node.MaxPendingRequests+s.Node.MaxPendingBytes+s.Node.MaxPendingLeaseOps > 0
	return status.Code(err) == codes.ResourceExhausted &&
		(smallQueues || s.Limits.LargeResponseBytes > 0)
}

func (p *probe) outcome(op int, ok bool) error {
	if ok {
		return nil
	}
	return cmp.Or(p.Run.History[op].Err, errDeadline)
}

func (p *probe) grant(done func(error)) {
	op := len(p.Run.History)
	p.Grant(&pb.LeaseGrantRequest{TTL: p.ttl}, func(ok bool) {
		p.Abandon() // the rounds renew it
		done(p.outcome(op, ok))
	})
}

func (p *probe) renew(done func(error)) {
	lease, now := p.Lease, p.Run.Now()
	i := len(lease.Renewals)
	lease.Renewals = append(lease.Renewals, leases.TTLCall{TimedCall: leases.TimedCall{
		SentAt: now, Until: leases.Forever, Outcome: observed.Unknown}})
	p.Calls.Invoke(0, &pb.LeaseKeepAliveRequest{ID: lease.ID}, func(reply client.Reply) {
		response, _ := reply.Value.(*pb.LeaseKeepAliveResponse)
		p.Renewed(lease, &lease.Renewals[i], reply, response)
		if response != nil && response.GetTTL() == 0 {
			p.Lease = nil // the check of leases confirms that it has expired or was revoked
		}
		err, _ := reply.Value.(error)
		if reply.Got {
			done(err)
		} else if reply.Refused || reply.Lost {
			done(client.ErrConnection)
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
	if p.replica.Process == nil {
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
	p.send(request, p.step(what, next))
}

func (p *probe) send(request proto.Message, done func(error)) {
	p.ops = append(p.ops, len(p.Run.History))
	p.Ask(request, func(op int, ok bool) { done(p.outcome(op, ok)) })
}
