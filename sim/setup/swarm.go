package setup

import "github.com/detcd/detcd/sim/prng"

// A run in which everything happens hides much: one kind of fault excuses what another has caused, and a client that is always there keeps awake what would else
// sleep. So each seed switches features off at random. In many runs only a few are left, and each is sometimes the only one of its kind. (The idea is "swarm
// testing": Groce and others, 2012.)

// feature is something that a run may have or not.
type feature struct {
	name    string
	enabled bool
	disable func()
}

// newFeature makes a feature of a number or a time in the set-up that is zero where the run is without it.
func newFeature[T comparable](name string, value *T) feature {
	var zero T
	return feature{name: name, enabled: *value != zero, disable: func() { *value = zero }}
}

// faultKinds are all that goes wrong while there is trouble, but for upheavals: these draw for themselves whether they come.
func (c *Setup) faultKinds(faults []Rate) []feature {
	w := &c.Fair
	return append(c.optionalFaults(faults),
		newFeature("late starts", &c.LateStarts),
		newFeature("perilous infancy", &c.Infancy),
		newFeature("older builds", &c.OlderBuilds),
		newFeature("messages lost", &w.Loss),
		newFeature("messages repeated", &w.Repeat),
		newFeature("messages overtaken", &w.Reorder),
		newFeature("clients' messages lost", &c.ClientLoss),
	)
}

// clientKinds are the clients of which the set-up says how many there are. Others draw for
// themselves whether they are there.
func (c *Setup) clientKinds() []feature {
	return []feature{
		newFeature("watchers", &c.Watchers), newFeature("holders", &c.Holders),
		newFeature("lockers", &c.Lockers), newFeature("candidates", &c.Candidates),
	}
}

// requestKinds are requests of the mix. Every run has the others: ranges in chunks, and questions about members.
func (c *Setup) requestKinds() []feature {
	m := &c.Mix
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

// pickSwarm switches features off. Each of the three kinds of them is left as it was drawn in most runs.
func (c *Setup) pickSwarm(faults []Rate) {
	s := prng.New(c.Seed, "swarm")
	keepFew(s, 300, c.faultKinds(faults))
	keepFew(s, 200, c.clientKinds())
	keepFew(s, 200, c.requestKinds())
}

// keepFew leaves one to three features on, in as many runs of 1,000 as few says.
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
