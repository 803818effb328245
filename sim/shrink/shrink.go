// Package shrink minimizes the plan of a failed run. A plan has settings, events, and parts:
// optional kinds of clients, scenarios and checks (sim.Part). Every accepted step fails with the
// same Failure.Kind. The package runs the simulator, so a process may have only one caller at a
// time.
package shrink

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/plan"
)

// Trial runs plans, and returns the index of the first that still violates the invariant, or -1. It
// may run them in parallel.
type Trial func(plans []*plan.Plan) int

// Small is Bounded without a limit on runs.
func Small(o sim.Options, newTrial func(kind string) Trial, shouldStop func() bool) (*plan.Plan, error) {
	return Bounded(o, math.MaxInt, newTrial, shouldStop)
}

// Bounded returns a minimized plan that fails like the run of o. It stops after about maxRuns
// trials, counted as if they ran in sequence, so the result is the same on every machine unless
// shouldStop ends it sooner. newTrial returns the Trial for a Failure.Kind. If newTrial is nil,
// plans run in this process.
func Bounded(
	o sim.Options, maxRuns int, newTrial func(kind string) Trial, shouldStop func() bool,
) (*plan.Plan, error) {
	o.RecordPlan = o.Plan == nil
	r := sim.Simulate(o)
	if r.Failure == nil {
		return nil, fmt.Errorf("the run does not fail: %s", r.Line())
	}
	if newTrial == nil {
		newTrial = func(kind string) Trial { return inProcessTrial(o, kind) }
	}
	try, p := newTrial(r.Failure.Kind()), o.Plan
	if p == nil {
		p = r.RecordedPlan
		if try([]*plan.Plan{p}) < 0 {
			return nil, fmt.Errorf("seed %d violates %q, but its recorded plan does not: "+
				"the failure depends on a choice that plans cannot express yet", o.Seed, r.Failure.Kind())
		}
	}
	if failedAt := r.Failure.At; !r.Failure.Judged {
		p.Until = failedAt + failedAt/4 + 2*time.Second // with other random choices the failure may come later
	}
	s := &shrinker{failureKind: r.Failure.Kind(), plan: p, try: try}
	s.shouldStop = func() bool { return s.runs >= maxRuns || shouldStop() }
	s.recordRequests = func(p *plan.Plan) map[string][]plan.Event {
		recording := sim.Options{Plan: p, RecordPlan: true, Mixed: o.Mixed, Without: o.Without}
		return sim.Simulate(recording).RecordedPlan.Spare
	}
	p = s.shrink()
	if r.Failure.Invariant != plan.Invariant {
		// Other lines may still refer to the members and words that are gone.
		p = sim.Simulate(sim.Options{Plan: p, Mixed: o.Mixed, Without: o.Without}).FollowedPlan
	}
	p.Until = 0
	p.Title = fmt.Sprintf("Violates %q: %s", r.Failure.Kind(), Size(p))
	return p, nil
}

// inProcessTrial returns a Trial that runs plans sequentially.
func inProcessTrial(o sim.Options, kind string) Trial {
	return func(plans []*plan.Plan) int {
		return slices.IndexFunc(plans, func(p *plan.Plan) bool {
			r := sim.Simulate(sim.Options{Plan: p, Mixed: o.Mixed, Without: o.Without})
			return r.Failure != nil && r.Failure.Kind() == kind
		})
	}
}

// shrink reduces the plan's parts, clients, requests, faults, members, times and settings, while it
// violates the same invariant. It returns at a fixed point, or when shouldStop reports true.
func (s *shrinker) shrink() *plan.Plan {
	s.dropAfterFailure()
	s.useKeyedRandomness()
	for {
		before := s.plan.String()
		// Drop the most expensive things first, to speed up later trials.
		s.deltaDebug(len(s.plan.With), func(p *plan.Plan, from, to int) { p.With = slices.Delete(p.With, from, to) })
		s.inlineParts()
		s.shortenFaultPhase()
		s.dropEvents()
		s.shortenGaps()
		s.deltaDebug(len(s.plan.Set), func(p *plan.Plan, from, to int) { p.Set = slices.Delete(p.Set, from, to) })
		s.dropThresholds()
		s.reduceCounts(defaultSaltTrials)
		s.halveSettings()
		s.simplifyChoices()
		s.simplifyRequests()
		s.shortenGaps()
		if s.plan.String() == before && !isSmall(s.plan) {
			s.tryExpensivePasses()
		}
		if s.plan.String() == before || s.shouldStop() {
			return s.plan
		}
	}
}

// dropAfterFailure drops everything after the failure. That leaves the earlier run unchanged, even
// with randomness from streams.
func (s *shrinker) dropAfterFailure() {
	s.adoptFirstFailing(s.modified(func(p *plan.Plan) { p.With = slices.DeleteFunc(p.With, runsAfterFaults) }))
	s.shortenFaultPhase()
}

// runsAfterFaults reports whether the named part runs after the fault phase.
func runsAfterFaults(name string) bool {
	return slices.ContainsFunc(sim.Parts, func(p sim.Part) bool { return p.Later && p.Name == name })
}

// useKeyedRandomness derives randomness from each draw's location and time instead of streams, if
// the failure persists. Removing an event then disturbs the others less.
func (s *shrinker) useKeyedRandomness() {
	if s.setting("Salt") != "0" {
		return
	}
	var plans []*plan.Plan
	for number := range keyedRandomnessTrials {
		plans = append(plans, s.withSetting("Salt", number+1))
	}
	s.adoptFirstFailing(plans...)
}

// keyedRandomnessTrials is the number of Setup.Salt values to try.
const keyedRandomnessTrials = 24

type shrinker struct {
	failureKind string
	plan        *plan.Plan
	try         Trial
	shouldStop  func() bool
	// runs counts the plans up to the first failing one of each Trial.
	runs int
	// rejected has the texts of the plans that did not fail. Later rounds generate them again.
	rejected map[string]bool
	// recordRequests runs a plan, and returns the requests that its parts generate, by part name.
	recordRequests func(*plan.Plan) map[string][]plan.Event
}

// modified returns a copy of the plan, changed by fn.
func (s *shrinker) modified(fn func(p *plan.Plan)) *plan.Plan {
	current := s.plan
	p := &plan.Plan{Set: slices.Clone(current.Set), With: slices.Clone(current.With),
		Events: slices.Clone(current.Events), Until: current.Until}
	fn(p)
	return p
}

// firstFailing returns the index of the first plan that still fails, or -1.
func (s *shrinker) firstFailing(plans []*plan.Plan) int {
	var untried []*plan.Plan
	var texts []string
	var indexes []int
	for i, p := range plans {
		if text := p.String(); !s.rejected[text] {
			untried, texts, indexes = append(untried, p), append(texts, text), append(indexes, i)
		}
	}
	if len(untried) == 0 {
		return -1
	}
	found := s.try(untried)
	if s.rejected == nil {
		s.rejected = make(map[string]bool)
	}
	for i, text := range texts {
		s.runs++
		if found >= 0 && i >= found {
			return indexes[found]
		}
		s.rejected[text] = true
	}
	return -1
}

// adoptFirstFailing continues with the first plan that still fails, and reports whether there was
// one.
func (s *shrinker) adoptFirstFailing(plans ...*plan.Plan) bool {
	if len(plans) == 0 || s.shouldStop() {
		return false
	}
	found := s.firstFailing(plans)
	if found >= 0 {
		s.plan = plans[found]
	}
	return found >= 0
}

// deltaDebug removes as many of n items as possible: all, then halves, quarters and so on (Zeller
// and Hildebrandt, 2002). It tries later items first, as earlier ones cannot depend on them.
func (s *shrinker) deltaDebug(n int, remove func(p *plan.Plan, from, to int)) {
	for size := n; size > 0 && !s.shouldStop(); size = min(size/2, n) {
		for end := n; end > 0; {
			var plans []*plan.Plan
			var cuts [][2]int
			for to := end; to > 0 && len(plans) < trialBatchSize; to -= size {
				from := max(0, to-size)
				cuts = append(cuts, [2]int{from, to})
				plans = append(plans, s.modified(func(p *plan.Plan) { remove(p, from, to) }))
			}
			if s.shouldStop() {
				return
			}
			found := s.firstFailing(plans)
			if found < 0 {
				end = cuts[len(cuts)-1][0]
				continue
			}
			s.plan = plans[found]
			n -= cuts[found][1] - cuts[found][0]
			end = cuts[found][0]
		}
	}
}

// trialBatchSize is the number of plans passed to a Trial at once.
const trialBatchSize = 8

// dropEvents removes events, beginning with whole clients and fault kinds.
func (s *shrinker) dropEvents() {
	var groups []string
	group := func(e *plan.Event) string {
		if e.What == plan.ClientEvent {
			return e.What + " " + e.Value("who")
		}
		return e.What
	}
	for i := range s.plan.Events {
		if g := group(&s.plan.Events[i]); !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
	}
	for _, g := range groups {
		s.adoptFirstFailing(s.modified(func(p *plan.Plan) {
			p.Events = slices.DeleteFunc(p.Events, func(e plan.Event) bool { return group(&e) == g })
		}))
	}
	s.deltaDebug(len(s.plan.Events), func(p *plan.Plan, from, to int) { p.Events = slices.Delete(p.Events, from, to) })
}

// withSetting returns a copy of the plan that sets a field.
func (s *shrinker) withSetting(path string, value any) *plan.Plan {
	return s.modified(func(p *plan.Plan) {
		p.Set = slices.DeleteFunc(p.Set, func(line string) bool {
			return strings.HasPrefix(line, path+" ")
		})
		p.Set = append(p.Set, fmt.Sprintf("%s %v", path, value))
	})
}

// setting returns the value that the plan sets for a field, or "".
func (s *shrinker) setting(path string) string {
	for _, line := range s.plan.Set {
		if text, found := strings.CutPrefix(line, path+" "); found {
			return text
		}
	}
	return ""
}

// shortenFaultPhase ends the fault phase (the setting FaultPhase) earlier, and drops the events
// after its end.
func (s *shrinker) shortenFaultPhase() {
	faultPhase, err := time.ParseDuration(s.setting("FaultPhase"))
	if err != nil {
		return
	}
	for step := faultPhase / 2; step > time.Second && !s.shouldStop(); step /= 2 {
		end := faultPhase - step
		p := s.withSetting("FaultPhase", end.Round(time.Millisecond))
		p.Events = slices.DeleteFunc(p.Events, func(e plan.Event) bool { return e.At > end })
		if s.adoptFirstFailing(p) {
			faultPhase = end
		}
	}
}

// inlineParts replaces parts by the requests they generate, which can then be dropped individually.
// It tries all parts at once, then each alone.
func (s *shrinker) inlineParts() {
	if len(s.plan.With) == 0 || s.shouldStop() {
		return
	}
	recorded := s.recordRequests(s.plan)
	inlined := func(parts ...string) *plan.Plan {
		return s.modified(func(p *plan.Plan) {
			for _, name := range parts {
				if requests := recorded[name]; len(requests) > 0 && s.canInline(name) {
					p.With = slices.DeleteFunc(p.With, func(w string) bool { return w == name })
					p.Events = append(p.Events, requests...)
				}
			}
			p.Sort()
			assignLeaseIDs(p)
		})
	}
	if len(recorded) == 0 || s.adoptFirstFailing(s.extendFaultPhase(inlined(s.plan.With...)), inlined(s.plan.With...)) {
		return
	}
	for _, name := range slices.Clone(s.plan.With) {
		if len(recorded[name]) > 0 && s.adoptFirstFailing(inlined(name)) {
			recorded = s.recordRequests(s.plan) // the other parts may behave differently now
		}
	}
}

// canInline reports whether plan events can replace a part. Some parts have state that their
// requests do not show. Lock and election clients react to responses, so replaying their requests
// may itself violate lockInvariants.
func (s *shrinker) canInline(part string) bool {
	switch part {
	case actor.WaiterRevokerPart:
		return false
	case actor.MembershipChangePart:
		return true
	case "lockers", "candidates", "sharers", actor.FaultFreeClients:
		return !slices.Contains(lockInvariants, s.failureKind)
	}
	// With membership changes, replayed requests may settle later than real clients (seed 56).
	return s.failureKind != "liveness" || s.setting("MembershipChangeInterval") == ""
}

// lockInvariants hold only if clients follow the lock and election protocols.
var lockInvariants = []string{"fencing", "one holder of a lock", "election"}

// assignLeaseIDs gives every lease grant an explicit id. An id chosen by a member could collide
// with a recorded one, which was chosen the same way.
func assignLeaseIDs(p *plan.Plan) {
	for i := range p.Events {
		if grant, ok := p.Events[i].Request.(*pb.LeaseGrantRequest); ok && grant.GetID() == 0 {
			grant = proto.CloneOf(grant)
			grant.ID = 1<<52 + int64(i)
			p.Events[i].Request = grant
		}
	}
}

// extendFaultPhase extends p's fault phase past its last event, and drops the parts after that
// phase.
func (s *shrinker) extendFaultPhase(p *plan.Plan) *plan.Plan {
	saved := s.plan
	defer func() { s.plan = saved }()
	s.plan = p
	faultPhase, err := time.ParseDuration(s.setting("FaultPhase"))
	if n := timedEvents(p); n > 0 && (err != nil || faultPhase < p.Events[n-1].At) {
		p = s.withSetting("FaultPhase", p.Events[n-1].At+time.Second)
	}
	p.With = slices.DeleteFunc(p.With, runsAfterFaults)
	return p
}

// timedEvents returns the number of events before those at plan.Never.
func timedEvents(p *plan.Plan) int {
	never := func(e plan.Event) bool { return e.At == plan.Never }
	if i := slices.IndexFunc(p.Events, never); i >= 0 {
		return i
	}
	return len(p.Events)
}

// smallPlanEvents is the most events for which per-event passes are affordable.
const smallPlanEvents = 30

// reduceCounts reduces the number of members, and of clients of each kind.
func (s *shrinker) reduceCounts(trials int) {
	for _, members := range []int{1, 3} {
		if current, err := strconv.Atoi(cmp.Or(s.setting("Members"), "3")); err != nil || current <= members {
			break
		}
		if s.adoptFirstFailing(s.saltVariants(s.withSetting("Members", members), trials)...) {
			break
		}
	}
	for _, kind := range []string{"Watchers", "Holders", "Lockers", "Candidates", "Clients"} {
		for {
			n, err := strconv.Atoi(s.setting(kind))
			if err != nil || n < 2 || !s.adoptFirstFailing(s.withSetting(kind, 1), s.withSetting(kind, n-1)) {
				break
			}
		}
	}
}

// dropThresholds gives as many thresholds as possible production's value.
func (s *shrinker) dropThresholds() {
	s.deltaDebug(len(strings.Fields(s.setting("Thresholds"))), func(p *plan.Plan, from, to int) {
		kept := slices.Delete(strings.Fields(s.setting("Thresholds")), from, to)
		p.Set = s.withSetting("Thresholds", strings.Join(kept, " ")).Set
	})
}

// halveSettings halves the numeric settings, so that fewer requests reach a threshold.
func (s *shrinker) halveSettings() {
	if s.failureKind == "liveness" || s.failureKind == "catching up" {
		return // with low enough limits, even a correct cluster misses these deadlines
	}
	for _, line := range slices.Clone(s.plan.Set) {
		path, text, _ := strings.Cut(line, " ")
		n, err := strconv.Atoi(text)
		if err != nil || path == "Seed" || path == "Salt" || path == "Members" {
			continue
		}
		for n > 1 && s.adoptFirstFailing(s.withSetting(path, n/2)) {
			n /= 2
		}
	}
}

// simplifyChoices removes choices from events, and halves their durations.
func (s *shrinker) simplifyChoices() {
	for i := 0; i < len(s.plan.Events) && len(s.plan.Events) <= smallPlanEvents; i++ {
		for c := 0; c < len(s.plan.Events[i].Choices) && !s.shouldStop(); {
			var plans []*plan.Plan
			choice := s.plan.Events[i].Choices[c]
			if choice.Name != "who" || s.plan.Events[i].What != plan.ClientEvent {
				plans = append(plans, s.modified(func(p *plan.Plan) {
					e := &p.Events[i]
					e.Choices = slices.Delete(slices.Clone(e.Choices), c, c+1)
				}))
			}
			if d, err := time.ParseDuration(choice.Value); err == nil && d > 10*time.Millisecond {
				plans = append(plans, s.modified(func(p *plan.Plan) {
					e := &p.Events[i]
					e.Choices = slices.Clone(e.Choices)
					e.Choices[c].Value = (d / 2).Round(time.Millisecond).String()
				}))
			}
			if !s.adoptFirstFailing(plans...) {
				c++
			}
		}
	}
}

// shortenGaps halves the long gaps between events.
func (s *shrinker) shortenGaps() {
	last := time.Duration(0)
	for i := 0; i < timedEvents(s.plan) && len(s.plan.Events) <= smallPlanEvents; i++ {
		for {
			gap := s.plan.Events[i].At - last
			if gap <= minGap || !s.adoptFirstFailing(s.shiftEarlier(i, gap/2)) {
				break
			}
		}
		last = s.plan.Events[i].At
	}
}

// minGap is the longest gap that is not worth a trial.
const minGap = 200 * time.Millisecond

// shiftEarlier moves the events from index i on, and the end of the fault phase, earlier by delta.
func (s *shrinker) shiftEarlier(i int, delta time.Duration) *plan.Plan {
	delta = delta.Round(time.Millisecond)
	p := s.modified(func(*plan.Plan) {})
	if faultPhase, err := time.ParseDuration(s.setting("FaultPhase")); err == nil {
		p = s.withSetting("FaultPhase", faultPhase-delta)
	}
	for ; i < timedEvents(p); i++ {
		p.Events[i].At -= delta
	}
	return p
}
