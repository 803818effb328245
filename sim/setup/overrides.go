package setup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/sim/world/prng"
)

// Overrides replace parts of what a seed draws. A zero field leaves that part to the seed.
type Overrides struct {
	// Members is the size of the initial cluster.
	Members int
	// Faults are the run's only faults, as sorted names of Selectable, or NoFaults alone.
	Faults []string
	// Duration is the exact length of the fault phase.
	Duration time.Duration
	// Clients is the number of clients that send random requests.
	Clients int
}

// SelectableFault is a fault that needs nothing of a setup but enough members.
type SelectableFault struct {
	// Name is as in plans.
	Name       string
	MinMembers int
	Help       string
}

// NoFaults selects a run without faults. MembershipFault selects membership changes, which an
// operator makes, so they are no kind of package fault.
const NoFaults, MembershipFault = "none", "membership"

// Selectable lists the values of Overrides.Faults.
var Selectable = []SelectableFault{
	{"partition", 2, "cut links between members, in one direction or both"},
	{"storm", 2, "drop, duplicate, delay and reorder messages"},
	{"noise", 2, "flip bits in messages"},
	{"crash", 1, "kill a member or cut its power, mostly during disk I/O"},
	{"blackout", 1, "crash several or all members at once"},
	{"usurper", 1, "crash leaders as soon as they are elected"},
	{"restart", 1, "restart a member gracefully"},
	{"pause", 1, "freeze a member"},
	{"doze", 1, "freeze a member and its clock"},
	{"wrong-clock", 1, "step a member's wall clock"},
	{"limp", 1, "slow one kind of a member's I/O, or its messages to one peer"},
	{"slow-disk", 1, "slow a member's disks"},
	{"hang", 1, "stall one kind of a member's I/O"},
	{"bad-disk", 1, "fill a disk, or fail a write or an fsync"},
	{"io-errors", 1, "fail random disk operations"},
	{"rot", 3, "flip bits on a disk"},
	{"wipe", 3, "erase a member's disks"},
	{MembershipFault, 1, "add, promote, update and remove members"},
}

// IsZero reports whether the seed draws everything.
func (o Overrides) IsZero() bool { return o.Members == 0 && !o.wholeOnly() }

// wholeOnly reports whether o replaces what defines a focused run.
func (o Overrides) wholeOnly() bool { return len(o.Faults) > 0 || o.Duration > 0 || o.Clients > 0 }

// Check returns an error if no run of a kind can have these overrides. The kind of a whole run is
// "" or KindWhole.
func (o Overrides) Check(kind string) error {
	focused := kind != "" && kind != KindWhole
	switch {
	case focused && !slices.Contains(Kinds, kind):
		return fmt.Errorf("no kind of run is named %q; use one of %s, or none for a whole run",
			kind, strings.Join(Kinds, ", "))
	case focused && o.wholeOnly():
		return fmt.Errorf("-kind=%s has its own faults, duration and clients: "+
			"remove -kind, or set only -members", kind)
	case o.Members == 0:
		return nil
	case o.Members < minMembers(kind):
		return fmt.Errorf("-kind=%s needs -members=%d or more", kind, minMembers(kind))
	}
	for _, f := range o.selected() {
		if o.Members < f.MinMembers {
			return fmt.Errorf("-faults=%s needs -members=%d or more", f.Name, f.MinMembers)
		}
	}
	return nil
}

func (o Overrides) selected() []SelectableFault {
	return slices.DeleteFunc(slices.Clone(Selectable),
		func(f SelectableFault) bool { return !slices.Contains(o.Faults, f.Name) })
}

// Draw draws the setup of a run of any kind, with the overrides.
func (o Overrides) Draw(seed uint64, kind string, faults []Rate) (Setup, error) {
	if err := o.Check(kind); err != nil {
		return Setup{}, err
	}
	members := cmp.Or(o.Members, unusualSize(seed, kind))
	if slices.Contains(Kinds, kind) {
		return drawFocused(seed, kind, members), nil
	}
	s := draw(seed, "", faults, members)
	needsMore := func(f SelectableFault) bool { return s.Members < f.MinMembers }
	if slices.ContainsFunc(o.selected(), needsMore) {
		s = draw(seed, "", faults, 3)
	}
	if o.Members == 1 { // most single members would grow
		s.MembershipChangeInterval = 0
		s.GrowTo = 0
	}
	if o.Clients > 0 {
		s.MaxOps = max(s.MaxOps, s.MaxOps*o.Clients/s.Clients)
		s.Clients = o.Clients
	}
	if o.Duration > 0 || len(o.Faults) > 0 {
		s.setDuration(cmp.Or(o.Duration, s.FaultPhase))
	}
	if len(o.Faults) > 0 {
		s.selectFaults(o.selected())
	}
	return s, nil
}

// pacedRequests is about the most requests that the random clients send in a fault phase of a given
// length. The checks keep the whole history, and their cost grows faster than it.
const pacedRequests = 4000

// setDuration makes the fault phase last exactly d, however many requests succeed.
func (se *Setup) setDuration(d time.Duration) {
	drawn, chosen := int(se.FaultPhase.Milliseconds()), int(d.Milliseconds())
	if chosen < drawn { // keep the number of requests and faults
		shorten := func(t time.Duration) time.Duration {
			return t * time.Duration(chosen) / time.Duration(drawn)
		}
		se.Think = max(10*time.Millisecond, shorten(se.Think))
		se.MembershipChangeInterval = shorten(se.MembershipChangeInterval)
		for name, mean := range se.Faults { // the order does not matter
			se.Faults[name] = shorten(mean)
		}
		se.FaultSpeedup = max(se.FaultSpeedup, int(30*time.Second/d))
	} else if l := &se.Load; l.Rate > 0 { // minutes of a busy run's load would exhaust the memory
		l.Rate = max(1, l.Rate*drawn/chosen)
		l.PeakRate = max(l.Rate, l.PeakRate*drawn/chosen)
	}
	se.Think = max(se.Think, d*time.Duration(se.Clients)/pacedRequests)
	se.FaultPhase = d
	se.MaxOps = unlimitedOps
}

// minAttempts is how often a run tries each selected fault, at least, on average. An attempt can
// find no target.
const minAttempts = 6

// selectFaults replaces all faults of the setup, also those that have no rate.
func (se *Setup) selectFaults(selected []SelectableFault) {
	se.LateStarts = false
	se.EarlyFaults = false
	se.OlderBuilds = false
	se.ClientLoss = 0
	se.Fair.Loss = 0
	se.Fair.Repeat = 0
	se.Fair.Reorder = 0
	se.Node.RetainLog.For = 0 // see pickRetainLog
	se.MembershipChangeInterval = 0
	se.GrowTo = 0
	se.Faults = Rates{}
	for _, f := range selected {
		rng := prng.New(se.Seed, "selected "+f.Name)
		mean := min(rng.Duration(5*time.Second, 25*time.Second), se.FaultPhase/minAttempts)
		if f.Name == MembershipFault {
			se.enableMembershipChanges(rng)
			se.MembershipChangeInterval = mean / 2
		} else {
			se.Faults[strings.ReplaceAll(f.Name, "-", " ")] = mean
		}
	}
}
