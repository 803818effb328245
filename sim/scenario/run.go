// Package scenario assembles a simulated run, and has the scenarios that follow its random faults.
//
// A scenario states its precondition with begin. It then finds a repaired cluster without active
// faults, so the expected outcome is exact. After that, an await that times out fails the run, and
// only an exemption can skip its verdict. All code runs on the cluster's goroutine.
package scenario

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// Run is a simulated cluster with its checks, clients and faults.
type Run struct {
	*cluster.Cluster
	Checks  *check.Checks
	Clients *client.Clients
	Actors  *actor.Actors
	Faults  *fault.Injector

	// current names the current scenario. started is set if its precondition holds, and skipped if
	// an exemption applies to it.
	current          skips.Check
	started, skipped bool
	// destroyed is set once a disaster has left no cluster for other scenarios.
	destroyed bool
	electedAt time.Duration
}

// New returns a run whose initial members exist, but have not started. withStory enables the story,
// the readable log of the run.
func New(s setup.Setup, tracer *world.Tracer, withStory bool) *Run {
	r := &Run{Cluster: cluster.New(s, tracer)}
	if withStory {
		r.Story.Begin()
	}
	r.Checks = check.New(r.Cluster)
	r.Clients = client.New(r.Checks)
	r.Actors, r.Faults = actor.New(r.Clients), fault.New(r.Clients)
	r.AllowedExits = append(r.AllowedExits, corruptMemoryExit, damagedSurvivorExit)
	r.On.Receiving.Add(corruptReceived)
	r.On.Elected.Add(func(*cluster.Process) { r.electedAt = r.World.Now() })
	r.AddReplicas()
	return r
}

// Play runs a scenario, counts its verdict, and reports whether its precondition held.
func (r *Run) Play(name string, scenario func(*Run)) bool {
	r.current = skips.Check(name)
	r.started = false
	r.skipped = false
	scenario(r)
	if r.started && !r.skipped {
		r.current.Pass(&r.Counts)
	}
	return r.started
}

// begin reports whether a scenario is to run.
func (r *Run) begin(precondition bool) bool {
	r.started = precondition && r.Failure == nil && !r.destroyed
	return r.started
}

// skipIf skips the scenario's verdict if an exemption applies.
func (r *Run) skipIf(applies bool, e skips.Exemption) bool {
	r.skipped = r.skipped || r.current.SkipIf(&r.Counts, applies, e)
	return applies
}

// sleep advances simulated time.
func (r *Run) sleep(d time.Duration) { r.Advance(r.World.Now()+d, nil) }

// await waits for a condition that a healthy cluster must reach, and fails the run on timeout.
func (r *Run) await(description string, done func() bool) bool {
	if !r.Advance(r.World.Now()+client.ServeWithin, done) {
		r.Fail(&cluster.Failure{Invariant: "liveness", Subject: r.Clients.Waiting(),
			Message: fmt.Sprintf("waited %v for %s: %s",
				client.ServeWithin, description, r.Clients.Positions())})
	}
	return r.Failure == nil
}

// AwaitConvergence waits until all members have the same entries, and no request is in flight.
func (r *Run) AwaitConvergence() bool {
	return r.await("the members to agree", func() bool { return converged(r) })
}

// awaitStableLeader waits until one leader has lasted four election timeouts.
func awaitStableLeader(r *Run) bool {
	return r.await("a stable leader", func() bool {
		return r.World.Now()-r.electedAt > 4*r.Setup.ElectionTimeout() && r.Leader() != nil
	})
}

// request sends a request, and waits for its outcome.
func (r *Run) request(c *client.Client, m proto.Message) *observed.Operation {
	c.Done = func(bool) {}
	op := c.Send(m)
	r.Clients.WidenWindows() // with a tiny window a long list would time out
	r.await("a response", func() bool { return c.Op < 0 })
	return &r.Clients.History[op]
}

// persist is request for a client that may have to log in first, or finds its member still
// redirecting or busy. It reports whether the request has succeeded.
func (r *Run) persist(c *client.Client, m proto.Message) bool {
	for deadline := r.World.Now() + client.ServeWithin; ; r.sleep(r.Setup.Ticks(1)) {
		op := r.request(c, m)
		busy := errors.Is(rpctypes.Error(op.Err), rpctypes.ErrTooManyRequests)
		retry := busy || client.OfIdentity(op.Err) || errors.Is(op.Err, core.ErrNotProposable)
		if r.Failure != nil || !retry {
			return op.Outcome == observed.Succeeded
		}
		if r.World.Now() > deadline {
			r.Failf("liveness", "%s has refused a request for %v: %v", c.At, client.ServeWithin, op.Err)
		}
	}
}

// shuffled returns members in a random order.
func shuffled(replicas []*cluster.Replica, rng *prng.Source) []*cluster.Replica {
	rng.Shuffle(len(replicas), func(i, j int) { replicas[i], replicas[j] = replicas[j], replicas[i] })
	return replicas
}

// followers returns the voters other than the leader, in a random order.
func followers(r *Run, rng *prng.Source) []*cluster.Replica {
	leads := func(s *cluster.Replica) bool { return s == r.Leader() }
	return slices.DeleteFunc(shuffled(r.Voters(), rng), leads)
}

// unpublished reports whether a member is not ready for clients yet.
func unpublished(s *cluster.Replica) bool { return s.Process == nil || s.Process.Published == 0 }
