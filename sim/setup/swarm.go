package setup

import "github.com/detcd/detcd/sim/prng"

// A run in which everything happens hides much: one kind of fault excuses what another has caused, and a client that is always there keeps awake what would else
// sleep. So each seed switches features off at random. In many runs only a few are left, and each is sometimes the only one of its kind. (The idea is "swarm
// testing": Groce and others, 2012.)

// feature is something that a run may have or not.
type feature struct {
	name string
	on   bool
	off  func()
}

// has makes a feature of a number or a time in the set-up that is zero where the run is without it.
func has[T comparable](name string, value *T) feature {
	var none T
	return feature{name: name, on: *value != none, off: func() { *value = none }}
}

// faultKinds are all that goes wrong while there is trouble, but for upheavals: these draw for themselves whether they come.
func (c *Setup) faultKinds(faults []Rate) []feature {
	w := &c.Fair
	return append(c.switchable(faults),
		has("late starts", &c.LateStarts),
		has("perilous infancy", &c.Infancy),
		has("older builds", &c.OlderBuilds),
		has("messages lost", &w.Loss),
		has("messages repeated", &w.Repeat),
		has("messages overtaken", &w.Reorder),
		has("clients' messages lost", &c.ClientLoss),
	)
}

// clientKinds are the clients of which the set-up says how many there are. Others draw for
// themselves whether they are there.
func (c *Setup) clientKinds() []feature {
	return []feature{
		has("watchers", &c.Watchers), has("holders", &c.Holders),
		has("lockers", &c.Lockers), has("candidates", &c.Candidates),
	}
}

// requestKinds are requests of the mix. Every run has the others: ranges in chunks, and questions about members.
func (c *Setup) requestKinds() []feature {
	m := &c.Mix
	return []feature{
		has("put", &m.Put),
		has("get", &m.Get),
		has("range", &m.Range),
		has("delete", &m.Delete),
		has("delete range", &m.DeleteRange),
		has("txn", &m.Txn),
		has("past range", &m.Past),
		has("stale range", &m.Stale),
		has("compact", &m.Compact),
		has("lease grant", &m.Grant),
		has("lease revoke", &m.Revoke),
	}
}

// pickSwarm switches features off. Each of the three kinds of them is left as it was drawn in most runs.
func (c *Setup) pickSwarm(faults []Rate) {
	s := prng.New(c.Seed, "swarm")
	thin(s, 300, c.faultKinds(faults))
	thin(s, 200, c.clientKinds())
	thin(s, 200, c.requestKinds())
}

// thin leaves one to three features on, in as many runs of 1,000 as few says.
func thin(s *prng.Source, few int, all []feature) {
	left, thinned := 1+s.Weighted([]int{3, 2, 1}), s.Permille(few)
	s.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if !thinned {
		return
	}
	for _, f := range all {
		switch {
		case !f.on:
		case left > 0:
			left--
		default:
			f.off()
		}
	}
}
