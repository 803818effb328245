package setup

import (
	"time"

	"github.com/detcd/detcd/sim/prng"
)

// Rate says which seeds have a kind of fault, and how often it strikes there.
type Rate struct {
	Name string
	// Seeds is how many seeds of 1,000 have it, and Every bounds the mean time between two strikes
	// there. Without them, other code sets Setup.Faults.
	Seeds int
	Every Span
	// Always: the swarm leaves it on.
	Always bool
	// Early: its rate is drawn from the set-up's own stream. Any other is drawn from Stream, or from
	// one with the name of the kind: so a new kind shifts no draw of a seed.
	Early  bool
	Stream string
}

// pickMemory makes memory scarce in some runs. What is large there is far smaller than in production.
func (c *Setup) pickMemory() {
	s := prng.New(c.Seed, "scarce memory")
	large, mean := int(s.Between(300, 4000)), s.Duration(5*time.Second, 20*time.Second)
	if s.Permille(150) || c.Posts.Lines > 0 && s.Permille(400) { // uploads need connections
		c.Limits.LargeAnswer, c.Faults["shortage of memory"] = large, mean
	}
}

// pickWipes draws how often members lose their disks. In some of these runs clients know of a few
// members only.
func (c *Setup) pickWipes() {
	s := prng.New(c.Seed, "wipes")
	d := s.Duration(2*time.Second, 30*time.Second)
	if !s.Permille(300) {
		return
	}
	if c.Members >= 3 && s.Permille(400) {
		c.Asked = 1 + s.Intn(c.Members-1)
		d /= 3
	}
	c.Faults["wipe"] = d
}

// Span is a time that is drawn: it lies between the two.
type Span struct{ Least, Most time.Duration }

// Rates are the mean times between strikes of each kind of fault, by its name; none: never in this
// run. It is looked up, never ranged over.
type Rates map[string]time.Duration

// pickRates draws how often each kind of fault strikes, from streams of their own. With always set
// it does so for those that are never switched off, else for the others.
func (c *Setup) pickRates(faults []Rate, always bool) {
	for _, k := range faults {
		if k.Seeds == 0 || k.Early || k.Always != always {
			continue
		}
		name := k.Stream
		if name == "" {
			name = k.Name
		}
		if s := prng.New(c.Seed, name); s.Permille(k.Seeds) {
			c.Faults[k.Name] = s.Duration(k.Every.Least, k.Every.Most)
		}
	}
}

// pickEarlyRates draws the rates of the first kinds of faults there were.
func (c *Setup) pickEarlyRates(faults []Rate, s *prng.Source) {
	for _, k := range faults {
		if k.Early {
			if d := s.Duration(k.Every.Least, k.Every.Most); s.Permille(k.Seeds) {
				c.Faults[k.Name] = d
			}
		}
	}
}

// optionalFaults are the kinds of faults that swarm.go switches off in some runs.
func (c *Setup) optionalFaults(faults []Rate) (all []feature) {
	for _, k := range faults {
		if !k.Always {
			disable := func() { delete(c.Faults, k.Name) }
			all = append(all, feature{name: k.Name, enabled: c.Faults[k.Name] > 0, disable: disable})
		}
	}
	return all
}

// In some runs the members reach each other as in production: by addresses, and by connections that
// one of two has dialled (world.Ways). There names lead nowhere, firewalls let nobody in, and
// operators announce addresses too early, or wrong ones.

// pickDialing draws whether a run has ways, and how often they turn.
func (c *Setup) pickDialing() {
	s := prng.New(c.Seed, "new connections from right ways")
	if !s.Permille(200) {
		return
	}
	c.Ways, c.Faults["way"] = true, s.Duration(2*time.Second, 15*time.Second)
	delete(c.Faults, "stray") // a connection belongs to one run of both its ends
	c.Lag = LagSetup{}        // it bounds how soon a member is level that has just come back
}
