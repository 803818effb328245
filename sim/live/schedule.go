package live

import (
	"context"
	"slices"
	"time"

	"github.com/detcd/detcd/sim/world/prng"
)

// A schedule is a series of episodes. Each has a quiet period, then one or two faults, and then
// heals. Some bugs need a second event during a fault, such as a compaction while a watcher is
// partitioned, so an episode may add those just before it heals.
type episode struct {
	quiet, length time.Duration
	first, last   []step
}

// step is a fault with its target. The numbers select a host and a member when the step runs, so
// the draws do not depend on which hosts exist, or on which member leads.
type step struct {
	fault        Fault
	host, member int
	leader       bool
}

// faultWeights favor the faults that programs most often mishandle.
var faultWeights = map[Fault]int{
	PartitionHost: 7, Disconnect: 1, DropResponse: 2, ServerErrors: 2, RestartHost: 3,
	PartitionMember: 2, KillMember: 2, PauseMember: 1, RestartMember: 1, Outage: 1,
	Compact: 1, RevokeLeases: 1,
}

// lengthWeights[n] is the weight of faults that last between 2^(n-1) and 2^n seconds. The longest
// outlast the default TTL of a session, 60 seconds.
var lengthWeights = []int{4, 4, 6, 10, 12, 5, 1, 1}

// maxOutage bounds an episode in which all members are down. gRPC's reconnect backoff grows with
// the outage, and could keep a correct program offline for a minute after the last fault.
const maxOutage = 16 * time.Second

// stepTimeout limits a group of steps, which would block without a leader.
const stepTimeout = 500 * time.Millisecond

func drawEpisode(r *prng.Source, faults []Fault) episode {
	longest := time.Second << r.Weighted(lengthWeights)
	e := episode{quiet: r.Duration(time.Second, 5*time.Second)}
	e.length = r.Duration(longest/2, longest)
	var weights []int
	for _, f := range faults {
		weights = append(weights, faultWeights[f])
	}
	const targets = 1 << 20
	for range 1 + r.Intn(2) {
		e.first = append(e.first, step{fault: faults[r.Weighted(weights)],
			host: r.Intn(targets), member: r.Intn(targets), leader: r.Permille(500)})
	}
	maybe := func(permille int, s step) {
		if r.Permille(permille) && slices.Contains(faults, s.fault) {
			e.last = append(e.last, s)
		}
	}
	for _, s := range e.first {
		if s.fault == PartitionHost {
			maybe(600, step{fault: Disconnect, host: s.host})
		}
		if s.fault == Outage {
			e.length = min(e.length, maxOutage)
		}
	}
	maybe(500, step{fault: Compact})
	maybe(100, step{fault: RevokeLeases})
	return e
}

// InjectFaults injects faults of the given kinds, or else DefaultFaults, for a duration. Their
// order and timing depend only on the seed. It then heals them, as Heal does.
func (c *Cluster) InjectFaults(ctx context.Context, d time.Duration, faults ...Fault) error {
	if err := Validate(faults...); err != nil {
		return err
	}
	if len(faults) == 0 {
		faults = DefaultFaults
	}
	// Latency lasts through all episodes, since a race needs no other fault.
	if slices.Contains(faults, Latency) && c.selected(1)[0] {
		defer c.slowNetwork()()
	}
	faults = slices.DeleteFunc(slices.Clone(Faults), func(f Fault) bool {
		return f == Latency || !slices.Contains(faults, f)
	})
	start := time.Now()
	planned := time.Duration(0) // the planned time, which slow steps do not shift
	wait := func(d time.Duration) error {
		planned += d
		return c.sleep(ctx, planned-time.Since(start))
	}
	for len(faults) > 0 && d-planned > stepTimeout {
		var e episode
		if !c.do(func() { e = drawEpisode(c.scheduleRand, faults) }) {
			return ErrClosed
		}
		keep := c.selected(len(e.first) + len(e.last))
		e.last = keptSteps(e.last, keep[len(e.first):])
		e.first = keptSteps(e.first, keep)
		remaining := d - planned - stepTimeout
		quiet := min(e.quiet, remaining/2)
		if err := wait(quiet); err != nil {
			return err
		}
		c.runSteps(ctx, e.first)
		if err := wait(min(e.length, remaining-quiet)); err != nil {
			return err
		}
		c.runSteps(ctx, e.last)
		if err := wait(stepTimeout); err != nil {
			return err
		}
		if len(e.first)+len(e.last) > 0 {
			c.do(c.heal)
		} else {
			c.do(c.endFaults) // a script may have injected some
		}
	}
	if err := wait(d - planned); err != nil {
		return err
	}
	return c.awaitHealthy(ctx)
}

// selected numbers the next n faults, and reports for each whether Config.Select keeps it.
func (c *Cluster) selected(n int) []bool {
	numbers := make([]int, n)
	for i := range numbers {
		numbers[i] = int(c.drawn.Add(1))
	}
	kept := numbers
	if c.config.Select != nil {
		kept = c.config.Select(slices.Clone(numbers))
	}
	keep := make([]bool, n)
	for i, number := range numbers {
		keep[i] = slices.Contains(kept, number)
	}
	return keep
}

func keptSteps(steps []step, keep []bool) (kept []step) {
	for i, s := range steps {
		if keep[i] {
			kept = append(kept, s)
		}
	}
	return kept
}

func (c *Cluster) runSteps(ctx context.Context, steps []step) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for _, s := range steps {
		if inject := clusterFaults[s.fault]; inject != nil {
			_ = inject(c, ctx) // without a leader the step is skipped
			continue
		}
		c.do(func() { c.runStep(s) })
	}
}

func (c *Cluster) runStep(s step) {
	if inject := replicaFaults[s.fault]; inject != nil {
		replica := c.sim.Replicas[s.member%len(c.sim.Replicas)]
		if leader := c.leader(); s.leader && leader != nil {
			replica = leader
		}
		inject(c, replica)
		return
	}
	hosts := slices.DeleteFunc(slices.Clone(c.hosts),
		func(h *Host) bool { return s.fault == RestartHost && len(h.programs) == 0 })
	if len(hosts) > 0 {
		hostFaults[s.fault](hosts[s.host%len(hosts)])
	}
}
