package access

import (
	"cmp"
	"slices"
	"sort"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/model"
)

// decision asks for a state between two that says the same as a member did: that a caller may make all requests, or that it may not make one of them. State n is what the first n
// requests of the log made.
type decision struct {
	from, to  int
	caller    model.Caller
	requests  []proto.Message
	err       error // nil: the member allowed it
	violation func() *linearizability.Violation
}

// replay goes over the log once, and answers all questions on its way.
type replay struct {
	truth       *linearizability.Truth
	pending     []*decision
	authEnabled []bool // by state: authentication
}

func newReplay(t *linearizability.Truth) *replay { return &replay{truth: t} }

func (p *replay) add(d *decision) { p.pending = append(p.pending, d) }

// stateAfter is the state after an entry.
func (p *replay) stateAfter(index uint64) int {
	log := p.truth.Log()
	return sort.Search(len(log), func(i int) bool { return log[i].Index > index })
}

func (p *replay) run() *linearizability.Violation {
	slices.SortStableFunc(p.pending, func(a, b *decision) int { return cmp.Compare(a.from, b.from) })
	var active []*decision
	state, log, revision := model.New(), p.truth.Log(), uint64(0)
	for n := 0; ; n++ {
		enabled, current := state.Auth()
		p.authEnabled = append(p.authEnabled, enabled)
		changed := current != revision || n > 0 && enabled != p.authEnabled[n-1]
		revision = current
		firstNew := len(active)
		for len(p.pending) > 0 && p.pending[0].from <= n {
			active, p.pending = append(active, p.pending[0]), p.pending[1:]
		}
		unmatched := active[:0]
		for i, d := range active {
			// Who somebody is depends on users alone.
			if (changed || i >= firstNew || !isIdentityError(d.err)) && d.matches(state) {
				continue
			}
			if d.to <= n {
				return d.violation()
			}
			unmatched = append(unmatched, d)
		}
		active = unmatched
		if n == len(log) {
			return nil
		}
		_, _ = state.Apply(log[n].Request) // what is refused changes nothing
	}
}

// matches says whether a state says the same as the member did.
func (d *decision) matches(s *model.State) bool {
	if isIdentityError(d.err) { // members look at a token before they look at what is asked for
		return isIdentityError(s.Proved(d.caller)) && (d.caller.User != "" || sameError(d.err, s.Proved(d.caller)))
	}
	for _, m := range d.requests {
		err := s.May(d.caller, m)
		switch {
		case d.err == nil && err != nil:
			return false
		case d.err != nil && sameError(d.err, err):
			return true
		}
	}
	return d.err == nil
}
