package setup

import (
	"time"

	"github.com/detcd/detcd/sim/world/prng"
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
func (se *Setup) pickMemory() {
	s := prng.New(se.Seed, "scarce memory")
	large, mean := int(s.Between(300, 4000)), s.Duration(5*time.Second, 20*time.Second)
	if s.Permille(150) || se.HTTP2Calls.Lines > 0 && s.Permille(400) { // uploads need connections
		se.Limits.LargeResponseBytes, se.Faults["shortage of memory"] = large, mean
	}
}

// pickWipes draws how often members lose their disks. In some of these runs, clients know only a
// few members.
func (se *Setup) pickWipes() {
	s := prng.New(se.Seed, "wipes")
	d := s.Duration(2*time.Second, 30*time.Second)
	if !s.Permille(300) {
		return
	}
	if se.Members >= 3 && s.Permille(400) {
		se.Asked = 1 + s.Intn(se.Members-1)
		d /= 3
	}
	se.Faults["wipe"] = d
}

// AlwaysSparing is the Setup.Sparing with which damage never costs the quorum. No seed draws it.
const AlwaysSparing = 1000

// pickSparing lets damage strike anywhere in a few runs, and seldom costs the quorum in the others.
func (se *Setup) pickSparing() {
	reckless := 60
	if se.Kind != "" {
		reckless = 20 // a focused run is for its subsystem
	}
	if !prng.New(se.Seed, "reckless damage").Permille(reckless) {
		se.Sparing = 998
	}
}

// Span is the range from which a duration is drawn.
type Span struct{ Least, Most time.Duration }

// Rates maps each enabled kind of fault to its mean interval. Its iteration order must not affect a
// run.
type Rates map[string]time.Duration

// pickRates draws the fault rates that have their own streams, for the kinds whose Always field
// equals always.
func (se *Setup) pickRates(faults []Rate, always bool) {
	for _, rate := range faults {
		if rate.Seeds == 0 || rate.Early || rate.Always != always {
			continue
		}
		name := rate.Stream
		if name == "" {
			name = rate.Name
		}
		if s := prng.New(se.Seed, name); s.Permille(rate.Seeds) {
			se.Faults[rate.Name] = s.Duration(rate.Every.Least, rate.Every.Most)
		}
	}
}

// pickEarlyRates draws the rates of the Early kinds from the main stream.
func (se *Setup) pickEarlyRates(faults []Rate, s *prng.Source) {
	for _, rate := range faults {
		if rate.Early {
			if d := s.Duration(rate.Every.Least, rate.Every.Most); s.Permille(rate.Seeds) {
				se.Faults[rate.Name] = d
			}
		}
	}
}

// optionalFaults returns the kinds of faults that swarm testing may disable.
func (se *Setup) optionalFaults(faults []Rate) (all []feature) {
	for _, rate := range faults {
		if !rate.Always {
			disable := func() { delete(se.Faults, rate.Name) }
			all = append(all, feature{name: rate.Name, enabled: se.Faults[rate.Name] > 0, disable: disable})
		}
	}
	return all
}

// In some runs the members dial each other by address, as in production (world.Routes). There names
// fail to resolve, firewalls drop connections, and operators announce addresses early or wrongly.

// pickDialing draws whether a run uses world.Routes, and how often routes change.
func (se *Setup) pickDialing() {
	s := prng.New(se.Seed, "new connections from right ways")
	if !s.Permille(200) {
		return
	}
	se.DialByAddress, se.Faults["way"] = true, s.Duration(2*time.Second, 15*time.Second)
	delete(se.Faults, "stray") // a connection does not outlive either process
	se.Lag = LagSetup{}        // it has a deadline for catching up after a restart
}
