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
func Small(o sim.Options, trial func(kind string) Trial, over func() bool) (*plan.Plan, error) {
	o.Noted = o.Plan == nil
	r := sim.Simulate(o)
	if r.Failure == nil {
		return nil, fmt.Errorf("it keeps all promises: %s", r.Line())
	}
	if trial == nil {
		trial = func(kind string) Trial { return runHere(o, kind) }
	}
	try, p := trial(r.Failure.Kind()), o.Plan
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
	p = (&shrinker{kind: r.Failure.Kind(), plan: p, try: try, over: over, note: func(p *plan.Plan) map[string][]plan.Event {
		return sim.Simulate(sim.Options{Plan: p, Noted: true, Mixed: o.Mixed, Without: o.Without}).Noted.Spare
	}}).shrink()
	p.Until = 0
	p.Title = fmt.Sprintf("It breaks the promise of %s: %s", r.Failure.Kind(), Size(p))
	return p, nil
}

// runHere runs plans one after the other.
func runHere(o sim.Options, kind string) Trial {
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
	s.forgetTheRest()
	s.settle()
	for {
		before := s.plan.String()
		// What costs most goes first: each later trial is the quicker for it.
		s.drop(len(s.plan.With), func(p *plan.Plan, from, to int) { p.With = slices.Delete(p.With, from, to) })
		s.unfold()
		s.endSooner()
		s.dropEvents()
		s.hurry()
		s.drop(len(s.plan.Set), func(p *plan.Plan, from, to int) { p.Set = slices.Delete(p.Set, from, to) })
		s.fewer(lucksTried)
		s.lowerBounds()
		s.simplify()
		s.simplifyRequests()
		s.hurry()
		if s.plan.String() == before && !isSmall(s.plan) {
			s.tryHarder()
		}
		if s.plan.String() == before || s.over() {
			return s.plan
		}
	}
}

// forgetTheRest drops what comes after the failure: it can't have led there. That changes nothing of
// the run before it, also where chance is drawn from streams.
func (s *shrinker) forgetTheRest() {
	s.take(s.change(func(p *plan.Plan) { p.With = slices.DeleteFunc(p.With, isLater) }))
	s.endSooner()
}

// isLater says whether a part of that name comes when trouble is over.
func isLater(name string) bool {
	return slices.ContainsFunc(sim.Parts, func(p sim.Part) bool { return p.Later && p.Name == name })
}

// settle has chance follow from place and time, if the failure comes with that, too: then less
// depends on what goes.
func (s *shrinker) settle() {
	if s.value("Chance") != "0" {
		return
	}
	var plans []*plan.Plan
	for number := range chancesTried {
		plans = append(plans, s.with("Chance", number+1))
	}
	s.take(plans...)
}

// chancesTried is how many numbers are tried for Setup.Chance.
const chancesTried = 24

type shrinker struct {
	kind string // of the failure in question
	plan *plan.Plan
	try  Trial
	over func() bool
	// vain are the texts of plans that were tried in vain. They come again when all has been tried
	// once more.
	vain map[string]bool
	// note runs a plan, and returns the requests that its parts make by themselves, by their names.
	note func(*plan.Plan) map[string][]plan.Event
}

// change makes a copy of the plan with something changed.
func (s *shrinker) change(fn func(p *plan.Plan)) *plan.Plan {
	was := s.plan
	p := &plan.Plan{Set: slices.Clone(was.Set), With: slices.Clone(was.With),
		Events: slices.Clone(was.Events), Until: was.Until}
	fn(p)
	return p
}

// first returns the index of the first plan that will do; -1: none does.
func (s *shrinker) first(plans []*plan.Plan) int {
	var fresh []*plan.Plan
	var texts []string
	var places []int
	for i, p := range plans {
		if text := p.String(); !s.vain[text] {
			fresh, texts, places = append(fresh, p), append(texts, text), append(places, i)
		}
	}
	if len(fresh) == 0 {
		return -1
	}
	at := s.try(fresh)
	if s.vain == nil {
		s.vain = make(map[string]bool)
	}
	for i, text := range texts {
		if at >= 0 && i >= at {
			return places[at]
		}
		s.vain[text] = true
	}
	return -1
}

// take tries plans, and goes on from the first that will do.
func (s *shrinker) take(plans ...*plan.Plan) bool {
	if len(plans) == 0 || s.over() {
		return false
	}
	at := s.first(plans)
	if at >= 0 {
		s.plan = plans[at]
	}
	return at >= 0
}

// drop takes away as much as can go of n things: all of them, else halves, quarters and so on, down
// to single ones. (The idea is "delta debugging": Zeller and Hildebrandt, 2002.) Later things go
// first, as nothing before them depends on them.
func (s *shrinker) drop(n int, remove func(p *plan.Plan, from, to int)) {
	for size := n; size > 0 && !s.over(); size = min(size/2, n) {
		for end := n; end > 0; {
			var plans []*plan.Plan
			var cuts [][2]int
			for to := end; to > 0 && len(plans) < triedAtOnce; to -= size {
				from := max(0, to-size)
				cuts = append(cuts, [2]int{from, to})
				plans = append(plans, s.change(func(p *plan.Plan) { remove(p, from, to) }))
			}
			if s.over() {
				return
			}
			at := s.first(plans)
			if at < 0 {
				end = cuts[len(cuts)-1][0]
				continue
			}
			s.plan = plans[at]
			n -= cuts[at][1] - cuts[at][0]
			end = cuts[at][0]
		}
	}
}

// triedAtOnce is how many plans are given to a trial at a time.
const triedAtOnce = 8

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
		s.take(s.change(func(p *plan.Plan) {
			p.Events = slices.DeleteFunc(p.Events, func(e plan.Event) bool { return group(&e) == g })
		}))
	}
	s.drop(len(s.plan.Events), func(p *plan.Plan, from, to int) { p.Events = slices.Delete(p.Events, from, to) })
}

// with returns the plan with a field set.
func (s *shrinker) with(path string, value any) *plan.Plan {
	return s.change(func(p *plan.Plan) {
		p.Set = slices.DeleteFunc(p.Set, func(line string) bool {
			return strings.HasPrefix(line, path+" ")
		})
		p.Set = append(p.Set, fmt.Sprintf("%s %v", path, value))
	})
}

// value is what the plan sets a field to; empty: it does not.
func (s *shrinker) value(path string) string {
	for _, line := range s.plan.Set {
		if text, is := strings.CutPrefix(line, path+" "); is {
			return text
		}
	}
	return ""
}

// endSooner ends the time of trouble sooner, with all that comes after it.
func (s *shrinker) endSooner() {
	trouble, err := time.ParseDuration(s.value("Trouble"))
	if err != nil {
		return
	}
	for step := trouble / 2; step > time.Second && !s.over(); step /= 2 {
		end := trouble - step
		p := s.with("Trouble", end.Round(time.Millisecond))
		p.Events = slices.DeleteFunc(p.Events, func(e plan.Event) bool { return e.At > end })
		if s.take(p) {
			trouble = end
		}
	}
}

// unfold has the requests of parts in their place, as lines that can go one by one: those of all
// parts, or else of as many as can be.
func (s *shrinker) unfold() {
	if len(s.plan.With) == 0 || s.over() {
		return
	}
	spare := s.note(s.plan)
	unfolded := func(parts ...string) *plan.Plan {
		return s.change(func(p *plan.Plan) {
			for _, name := range parts {
				if requests := spare[name]; len(requests) > 0 && s.canTell(name) {
					p.With = slices.DeleteFunc(p.With, func(w string) bool { return w == name })
					p.Events = append(p.Events, requests...)
				}
			}
			p.Sort()
			nameLeases(p)
		})
	}
	if len(spare) == 0 || s.take(s.troubled(unfolded(s.plan.With...)), unfolded(s.plan.With...)) {
		return
	}
	for _, name := range slices.Clone(s.plan.With) {
		if len(spare[name]) > 0 && s.take(unfolded(name)) {
			spare = s.note(s.plan) // the others may do something else now
		}
	}
}

// canTell says whether lines can take the place of a part. Some parts know more than their requests
// say. Clients that hold locks and lead go by what they were answered, and lines do not: these may
// break such a promise by themselves.
func (s *shrinker) canTell(part string) bool {
	switch part {
	case actor.ExecutionerPart:
		return false
	case actor.TurnoverPart:
		return true
	case "lockers", "candidates", "sharers", actor.CalmClients:
		return !slices.Contains(ofHolders, s.kind)
	}
	// Where members change, a run with lines may come to rest later than one with clients (seed 56).
	return s.kind != "liveness" || s.value("Turnover") == ""
}

// ofHolders are the promises that hold only for who keeps the rules of locks and elections.
var ofHolders = []string{"fencing", "one holder of a lock", "election"}

// nameLeases has all requests for leases name one. What a member chooses might be the id that
// another line names, as that was chosen in the same way.
func nameLeases(p *plan.Plan) {
	for i := range p.Events {
		if q, is := p.Events[i].Request.(*pb.LeaseGrantRequest); is && q.GetID() == 0 {
			q = proto.CloneOf(q)
			q.ID = 1<<52 + int64(i)
			p.Events[i].Request = q
		}
	}
}

// troubled is a plan in which nothing comes after the trouble, which lasts until all requests were
// made.
func (s *shrinker) troubled(p *plan.Plan) *plan.Plan {
	now := s.plan
	defer func() { s.plan = now }()
	s.plan = p
	trouble, err := time.ParseDuration(s.value("Trouble"))
	if n := len(p.Events); n > 0 && (err != nil || trouble < p.Events[n-1].At) {
		p = s.with("Trouble", p.Events[n-1].At+time.Second)
	}
	p.With = slices.DeleteFunc(p.With, isLater)
	return p
}

// fewEvents are so few that each can be tried several times.
const fewEvents = 30

// fewer leaves fewer members, and fewer clients of each kind.
func (s *shrinker) fewer(lucks int) {
	for _, members := range []int{1, 3} {
		if was, err := strconv.Atoi(cmp.Or(s.value("Members"), "3")); err != nil || was <= members {
			break
		}
		if s.take(s.luck(s.with("Members", members), lucks)...) {
			break
		}
	}
	for _, kind := range []string{"Watchers", "Holders", "Lockers", "Candidates", "Clients"} {
		for {
			n, err := strconv.Atoi(s.value(kind))
			if err != nil || n < 2 || !s.take(s.with(kind, 1), s.with(kind, n-1)) {
				break
			}
		}
	}
}

// lowerBounds halves the numbers of the set-up. Where something comes after so many entries, fewer
// requests lead to it then.
func (s *shrinker) lowerBounds() {
	if s.kind == "liveness" || s.kind == "catching up" {
		return // with bounds that are low enough no cluster does that in time, whatever its code
	}
	for _, line := range slices.Clone(s.plan.Set) {
		path, text, _ := strings.Cut(line, " ")
		n, err := strconv.Atoi(text)
		if err != nil || path == "Seed" || path == "Chance" || path == "Members" {
			continue
		}
		for n > 1 && s.take(s.with(path, n/2)) {
			n /= 2
		}
	}
}

// simplify takes choices away from events, and halves times.
func (s *shrinker) simplify() {
	for i := 0; i < len(s.plan.Events) && len(s.plan.Events) <= fewEvents; i++ {
		for c := 0; c < len(s.plan.Events[i].Choices) && !s.over(); {
			var plans []*plan.Plan
			choice := s.plan.Events[i].Choices[c]
			if choice.Name != "who" || s.plan.Events[i].What != plan.ClientEvent {
				plans = append(plans, s.change(func(p *plan.Plan) {
					e := &p.Events[i]
					e.Choices = slices.Delete(slices.Clone(e.Choices), c, c+1)
				}))
			}
			if d, err := time.ParseDuration(choice.Value); err == nil && d > 10*time.Millisecond {
				plans = append(plans, s.change(func(p *plan.Plan) {
					e := &p.Events[i]
					e.Choices = slices.Clone(e.Choices)
					e.Choices[c].Value = (d / 2).Round(time.Millisecond).String()
				}))
			}
			if !s.take(plans...) {
				c++
			}
		}
	}
}

// hurry has all come sooner that comes after a long pause.
func (s *shrinker) hurry() {
	last := time.Duration(0)
	for i := 0; i < len(s.plan.Events) && len(s.plan.Events) <= fewEvents; i++ {
		for {
			pause := s.plan.Events[i].At - last
			if pause <= pauseLeast || !s.take(s.sooner(i, pause/2)) {
				break
			}
		}
		last = s.plan.Events[i].At
	}
}

// pauseLeast is the shortest pause that is worth a trial.
const pauseLeast = 200 * time.Millisecond

// sooner has the events from the i-th on come sooner, and the end of the trouble with them.
func (s *shrinker) sooner(i int, by time.Duration) *plan.Plan {
	by = by.Round(time.Millisecond)
	p := s.change(func(*plan.Plan) {})
	if trouble, err := time.ParseDuration(s.value("Trouble")); err == nil {
		p = s.with("Trouble", trouble-by)
	}
	for ; i < len(p.Events); i++ {
		p.Events[i].At -= by
	}
	return p
}
