package setup

import (
	"time"

	"github.com/detcd/detcd/sim/prng"
)

// Rate defines which seeds enable a kind of fault, and how often they inject it.
type Rate struct {
	Name string
	// Seeds is the permille of seeds that enable it, and Every bounds the mean interval between
	// injections. If they are unset, other code sets Setup.Faults.
	Seeds int
	Every Span
	// Always exempts it from swarm testing.
	Always bool
	// Early draws its rate from the setup's main stream. Other rates use Stream, which defaults to
	// Name, so a new kind shifts no draws.
	Early  bool
	Stream string
}

// pickMemory makes memory scarce in some runs, with a far lower threshold for large responses than
// production's.
func (c *Setup) pickMemory() {
	s := prng.New(c.Seed, "scarce memory")
	large, mean := int(s.Between(300, 4000)), s.Duration(5*time.Second, 20*time.Second)
	if s.Permille(150) || c.Posts.Lines > 0 && s.Permille(400) { // uploads need connections
		c.Limits.LargeAnswer, c.Faults["shortage of memory"] = large, mean
	}
}

// pickWipes draws how often members lose their disks. In some of these runs, clients know only a
// few members.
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

// Span is the range from which a duration is drawn.
type Span struct{ Least, Most time.Duration }

// Rates maps each enabled kind of fault to its mean interval. Its iteration order must not affect a
// run.
type Rates map[string]time.Duration

// pickRates draws the fault rates that have their own streams, for the kinds whose Always field
// equals always.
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

// pickEarlyRates draws the rates of the Early kinds from the main stream.
func (c *Setup) pickEarlyRates(faults []Rate, s *prng.Source) {
	for _, k := range faults {
		if k.Early {
			if d := s.Duration(k.Every.Least, k.Every.Most); s.Permille(k.Seeds) {
				c.Faults[k.Name] = d
			}
		}
	}
}

// optionalFaults returns the kinds of faults that swarm testing may disable.
func (c *Setup) optionalFaults(faults []Rate) (all []feature) {
	for _, k := range faults {
		if !k.Always {
			disable := func() { delete(c.Faults, k.Name) }
			all = append(all, feature{name: k.Name, enabled: c.Faults[k.Name] > 0, disable: disable})
		}
	}
	return all
}

// In some runs the members dial each other by address, as in production (world.Ways). There names
// fail to resolve, firewalls drop connections, and operators announce addresses early or wrongly.

// pickDialing draws whether a run uses world.Ways, and how often routes change.
func (c *Setup) pickDialing() {
	s := prng.New(c.Seed, "new connections from right ways")
	if !s.Permille(200) {
		return
	}
	c.Ways, c.Faults["way"] = true, s.Duration(2*time.Second, 15*time.Second)
	delete(c.Faults, "stray") // a connection does not outlive either process
	c.Lag = LagSetup{}        // it has a deadline for catching up after a restart
}
