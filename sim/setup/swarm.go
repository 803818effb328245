package setup

import (
	"github.com/detcd/detcd/sim/world/prng"
)

// A run with every feature hides bugs: one fault explains the effects of another, and a busy client
// keeps the system from going idle. So each seed disables features at random. Many runs keep only a
// few, and each feature is sometimes the only one of its kind (Groce et al., "Swarm Testing",
// 2012).

// feature is an optional part of a run.
type feature struct {
	name    string
	enabled bool
	disable func()
}

// newFeature returns a feature for a setup field whose zero value disables it.
func newFeature[T comparable](name string, value *T) feature {
	var zero T
	return feature{name: name, enabled: *value != zero, disable: func() { *value = zero }}
}

// faultKinds returns the faults that swarm testing may disable. Those marked Always are exempt.
func (se *Setup) faultKinds(faults []Rate) []feature {
	w := &se.Fair
	return append(se.optionalFaults(faults),
		newFeature("late starts", &se.LateStarts),
		newFeature("perilous infancy", &se.EarlyFaults),
		newFeature("older builds", &se.OlderBuilds),
		newFeature("messages lost", &w.Loss),
		newFeature("messages repeated", &w.Repeat),
		newFeature("messages overtaken", &w.Reorder),
		newFeature("clients' messages lost", &se.ClientLoss),
	)
}

// clientKinds returns the clients whose numbers are in the setup. Other clients draw their own
// presence.
func (se *Setup) clientKinds() []feature {
	return []feature{
		newFeature("watchers", &se.Watchers), newFeature("holders", &se.Holders),
		newFeature("lockers", &se.Lockers), newFeature("candidates", &se.Candidates),
	}
}

// requestKinds returns the optional requests of Setup.Mix. Every run has streamed ranges and member
// queries.
func (se *Setup) requestKinds() []feature {
	m := &se.Mix
	return []feature{
		newFeature("put", &m.Put),
		newFeature("get", &m.Get),
		newFeature("range", &m.Range),
		newFeature("delete", &m.Delete),
		newFeature("delete range", &m.DeleteRange),
		newFeature("txn", &m.Txn),
		newFeature("past range", &m.Past),
		newFeature("stale range", &m.Stale),
		newFeature("compact", &m.Compact),
		newFeature("lease grant", &m.Grant),
		newFeature("lease revoke", &m.Revoke),
	}
}

// pickSwarm disables features. Most runs leave each of the three groups as drawn.
func (se *Setup) pickSwarm(faults []Rate) {
	s := prng.New(se.Seed, "swarm")
	keepFew(s, 300, se.faultKinds(faults))
	keepFew(s, 200, se.clientKinds())
	keepFew(s, 200, se.requestKinds())
}

// keepFew disables all but one to three features, in the given permille of runs.
func keepFew(s *prng.Source, permille int, all []feature) {
	remaining, selected := 1+s.Weighted([]int{3, 2, 1}), s.Permille(permille)
	s.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if !selected {
		return
	}
	for _, f := range all {
		switch {
		case !f.enabled:
		case remaining > 0:
			remaining--
		default:
			f.disable()
		}
	}
}
