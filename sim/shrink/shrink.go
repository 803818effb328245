// Package shrink makes the plan of a run that has failed as small as it can, for a person to read.
package shrink

import (
	"cmp"
	"fmt"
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

// Trial runs plans, and returns the index of the first that still breaks the promise in question;
// -1: none does. It may run several at a time.
type Trial func(plans []*plan.Plan) int

// Small finds a small plan that fails as a run does. trial makes what runs plans, given the kind of
// the failure (Failure.Kind); nil: they run here, one at a time.
func Small(o sim.Options, newTrial func(kind string) Trial, shouldStop func() bool) (*plan.Plan, error) {
	o.Noted = o.Plan == nil
	r := sim.Simulate(o)
	if r.Failure == nil {
		return nil, fmt.Errorf("it keeps all promises: %s", r.Line())
	}
	if newTrial == nil {
		newTrial = func(kind string) Trial { return inProcessTrial(o, kind) }
	}
	try, p := newTrial(r.Failure.Kind()), o.Plan
	if p == nil {
		p = r.Noted
		if try([]*plan.Plan{p}) < 0 {
			return nil, fmt.Errorf("seed %d breaks the promise of %s, but what it decides, written down, does not: "+
				"something that matters has no name in a plan yet", o.Seed, r.Failure.Kind())
		}
	}
	if at := r.Failure.At; !r.Failure.Judged {
		p.Until = at + at/4 + 2*time.Second // with other luck it may come later
	}
	p = (&shrinker{failureKind: r.Failure.Kind(), plan: p, try: try, shouldStop: shouldStop, recordRequests: func(p *plan.Plan) map[string][]plan.Event {
		return sim.Simulate(sim.Options{Plan: p, Noted: true, Mixed: o.Mixed, Without: o.Without}).Noted.Spare
	}}).shrink()
	p.Until = 0
	p.Title = fmt.Sprintf("It breaks the promise of %s: %s", r.Failure.Kind(), Size(p))
	return p, nil
}

// inProcessTrial runs plans one after the other.
func inProcessTrial(o sim.Options, kind string) Trial {
	return func(plans []*plan.Plan) int {
		return slices.IndexFunc(plans, func(p *plan.Plan) bool {
			r := sim.Simulate(sim.Options{Plan: p, Mixed: o.Mixed, Without: o.Without})
			return r.Failure != nil && r.Failure.Kind() == kind
		})
	}
}

// shrink makes a plan smaller for as long as it breaks the same promise: fewer parts, clients,
// requests, faults and members, shorter times, and a set-up that is plain but for what matters. It
// ends when nothing more can go, or when over says so.
func (s *shrinker) shrink() *plan.Plan {
	s.dropAfterFailure()
	s.useKeyedRandomness()
	for {
		before := s.plan.String()
		// What costs most goes first: each later trial is the quicker for it.
		s.deltaDebug(len(s.plan.With), func(p *plan.Plan, from, to int) { p.With = slices.Delete(p.With, from, to) })
		s.inlineParts()
		s.shortenFaultPhase()
		s.dropEvents()
		s.shortenGaps()
		s.deltaDebug(len(s.plan.Set), func(p *plan.Plan, from, to int) { p.Set = slices.Delete(p.Set, from, to) })
		s.reduceCounts(defaultChanceTrials)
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

// dropAfterFailure drops what comes after the failure: it can't have led there. That changes nothing of
// the run before it, also where chance is drawn from streams.
func (s *shrinker) dropAfterFailure() {
	s.adoptFirstFailing(s.modified(func(p *plan.Plan) { p.With = slices.DeleteFunc(p.With, runsAfterFaults) }))
	s.shortenFaultPhase()
}

// runsAfterFaults says whether a part of that name comes when trouble is over.
func runsAfterFaults(name string) bool {
	return slices.ContainsFunc(sim.Parts, func(p sim.Part) bool { return p.Later && p.Name == name })
}

// useKeyedRandomness has chance follow from place and time, if the failure comes with that, too: then less
// depends on what goes.
func (s *shrinker) useKeyedRandomness() {
	if s.setting("Chance") != "0" {
		return
	}
	var plans []*plan.Plan
	for number := range keyedRandomnessTrials {
		plans = append(plans, s.withSetting("Chance", number+1))
	}
	s.adoptFirstFailing(plans...)
}

// keyedRandomnessTrials is how many numbers are tried for Setup.Chance.
const keyedRandomnessTrials = 24

type shrinker struct {
	failureKind string // of the failure in question
	plan        *plan.Plan
	try         Trial
	shouldStop  func() bool
	// rejected are the texts of plans that were tried in vain. They come again when all has been tried
	// once more.
	rejected map[string]bool
	// recordRequests runs a plan, and returns the requests that its parts make by themselves, by their names.
	recordRequests func(*plan.Plan) map[string][]plan.Event
}

// modified makes a copy of the plan with something changed.
func (s *shrinker) modified(fn func(p *plan.Plan)) *plan.Plan {
	current := s.plan
	p := &plan.Plan{Set: slices.Clone(current.Set), With: slices.Clone(current.With),
		Events: slices.Clone(current.Events), Until: current.Until}
	fn(p)
	return p
}

// firstFailing returns the index of the first plan that will do; -1: none does.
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
		if found >= 0 && i >= found {
			return indexes[found]
		}
		s.rejected[text] = true
	}
	return -1
}

// adoptFirstFailing tries plans, and goes on from the first that will do.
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

// deltaDebug takes away as much as can go of n things: all of them, else halves, quarters and so on, down
// to single ones. (The idea is "delta debugging": Zeller and Hildebrandt, 2002.) Later things go
// first, as nothing before them depends on them.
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

// trialBatchSize is how many plans are given to a trial at a time.
const trialBatchSize = 8

// dropEvents takes events away: whole clients and kinds of faults first.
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

// withSetting returns the plan with a field set.
func (s *shrinker) withSetting(path string, value any) *plan.Plan {
	return s.modified(func(p *plan.Plan) {
		p.Set = slices.DeleteFunc(p.Set, func(line string) bool {
			return strings.HasPrefix(line, path+" ")
		})
		p.Set = append(p.Set, fmt.Sprintf("%s %v", path, value))
	})
}

// setting is what the plan sets a field to; empty: it does not.
func (s *shrinker) setting(path string) string {
	for _, line := range s.plan.Set {
		if text, found := strings.CutPrefix(line, path+" "); found {
			return text
		}
	}
	return ""
}

// shortenFaultPhase ends the time of trouble sooner, with all that comes after it.
func (s *shrinker) shortenFaultPhase() {
	faultPhase, err := time.ParseDuration(s.setting("Trouble"))
	if err != nil {
		return
	}
	for step := faultPhase / 2; step > time.Second && !s.shouldStop(); step /= 2 {
		end := faultPhase - step
		p := s.withSetting("Trouble", end.Round(time.Millisecond))
		p.Events = slices.DeleteFunc(p.Events, func(e plan.Event) bool { return e.At > end })
		if s.adoptFirstFailing(p) {
			faultPhase = end
		}
	}
}

// inlineParts has the requests of parts in their place, as lines that can go one by one: those of all
// parts, or else of as many as can be.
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
			recorded = s.recordRequests(s.plan) // the others may do something else now
		}
	}
}

// canInline says whether lines can take the place of a part. Some parts know more than their requests
// say. Clients that hold locks and lead go by what they were answered, and lines do not: these may
// break such a promise by themselves.
func (s *shrinker) canInline(part string) bool {
	switch part {
	case actor.ExecutionerPart:
		return false
	case actor.TurnoverPart:
		return true
	case "lockers", "candidates", "sharers", actor.CalmClients:
		return !slices.Contains(lockInvariants, s.failureKind)
	}
	// Where members change, a run with lines may come to rest later than one with clients (seed 56).
	return s.failureKind != "liveness" || s.setting("Turnover") == ""
}

// lockInvariants are the promises that hold only for who keeps the rules of locks and elections.
var lockInvariants = []string{"fencing", "one holder of a lock", "election"}

// assignLeaseIDs has all requests for leases name one. What a member chooses might be the id that
// another line names, as that was chosen in the same way.
func assignLeaseIDs(p *plan.Plan) {
	for i := range p.Events {
		if q, ok := p.Events[i].Request.(*pb.LeaseGrantRequest); ok && q.GetID() == 0 {
			q = proto.CloneOf(q)
			q.ID = 1<<52 + int64(i)
			p.Events[i].Request = q
		}
	}
}

// extendFaultPhase is a plan in which nothing comes after the trouble, which lasts until all requests were
// made.
func (s *shrinker) extendFaultPhase(p *plan.Plan) *plan.Plan {
	saved := s.plan
	defer func() { s.plan = saved }()
	s.plan = p
	faultPhase, err := time.ParseDuration(s.setting("Trouble"))
	if n := len(p.Events); n > 0 && (err != nil || faultPhase < p.Events[n-1].At) {
		p = s.withSetting("Trouble", p.Events[n-1].At+time.Second)
	}
	p.With = slices.DeleteFunc(p.With, runsAfterFaults)
	return p
}

// smallPlanEvents are so few that each can be tried several times.
const smallPlanEvents = 30

// reduceCounts leaves fewer members, and fewer clients of each kind.
func (s *shrinker) reduceCounts(trials int) {
	for _, members := range []int{1, 3} {
		if current, err := strconv.Atoi(cmp.Or(s.setting("Members"), "3")); err != nil || current <= members {
			break
		}
		if s.adoptFirstFailing(s.chanceVariants(s.withSetting("Members", members), trials)...) {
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

// halveSettings halves the numbers of the set-up. Where something comes after so many entries, fewer
// requests lead to it then.
func (s *shrinker) halveSettings() {
	if s.failureKind == "liveness" || s.failureKind == "catching up" {
		return // with bounds that are low enough no cluster does that in time, whatever its code
	}
	for _, line := range slices.Clone(s.plan.Set) {
		path, text, _ := strings.Cut(line, " ")
		n, err := strconv.Atoi(text)
		if err != nil || path == "Seed" || path == "Chance" || path == "Members" {
			continue
		}
		for n > 1 && s.adoptFirstFailing(s.withSetting(path, n/2)) {
			n /= 2
		}
	}
}

// simplifyChoices takes choices away from events, and halves times.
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

// shortenGaps has all come sooner that comes after a long pause.
func (s *shrinker) shortenGaps() {
	last := time.Duration(0)
	for i := 0; i < len(s.plan.Events) && len(s.plan.Events) <= smallPlanEvents; i++ {
		for {
			gap := s.plan.Events[i].At - last
			if gap <= minGap || !s.adoptFirstFailing(s.shiftEarlier(i, gap/2)) {
				break
			}
		}
		last = s.plan.Events[i].At
	}
}

// minGap is the shortest pause that is worth a trial.
const minGap = 200 * time.Millisecond

// shiftEarlier has the events from the i-th on come sooner, and the end of the trouble with them.
func (s *shrinker) shiftEarlier(i int, delta time.Duration) *plan.Plan {
	delta = delta.Round(time.Millisecond)
	p := s.modified(func(*plan.Plan) {})
	if faultPhase, err := time.ParseDuration(s.setting("Trouble")); err == nil {
		p = s.withSetting("Trouble", faultPhase-delta)
	}
	for ; i < len(p.Events); i++ {
		p.Events[i].At -= delta
	}
	return p
}
