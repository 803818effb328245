package fault

import (
	"fmt"
	"strconv"
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/prng"
)

// choices are what an event of a run decides: whom a fault strikes, how long it lasts. Each has a
// name, and a seed draws it, or a plan tells it. What a plan does not tell is as plain as it can
// be: no, zero, the least time, the first member.
type choices struct {
	injector     *Injector
	rng          *prng.Source
	plan         *plan.Event // tells; nil: the seed decides
	record       *plan.Event // gets what was decided, but for what is plain; nil: no plan is written
	initialState uint64      // where the source stood at first
}

// choose makes one choice. One without a name counts for nothing this time: another choice has
// overruled it. The source draws it in any case: so what is drawn after it, without a name, is the
// same where a plan tells it.
func choose[T comparable](
	c *choices, name string, drawn, defaultValue T, parse func(string) (T, error),
) T {
	if c.plan == nil {
		if c.record != nil && drawn != defaultValue && name != "" {
			text := fmt.Sprint(drawn)
			if text == "true" {
				text = plan.Yes
			}
			c.record.Choose(name, text)
		}
		return drawn
	}
	text := c.plan.Value(name)
	if text == "" {
		return defaultValue
	}
	planned, err := parse(text)
	if err != nil {
		message := fmt.Sprintf("%v: %s: %v", c.plan, name, err)
		c.injector.Fail(&cluster.Failure{Promise: plan.Promise, Story: message})
		return defaultValue
	}
	return planned
}

// nameIf is the name of a choice that counts in some cases only.
func nameIf(applies bool, name string) string {
	if applies {
		return name
	}
	return ""
}

// unnamedRNG is where all is drawn from that has no name.
func (c *choices) unnamedRNG() *prng.Source {
	if c.record != nil && c.record.Value(plan.RestName) == "" {
		c.record.Choose(plan.RestName, strconv.FormatUint(c.initialState, 16))
	}
	return c.rng
}

// boolean decides something that comes so many times in a thousand.
func (c *choices) boolean(name string, permille int) bool {
	return choose(c, name, c.rng.Permille(permille), false, func(text string) (bool, error) {
		return text == plan.Yes || text == "true", nil
	})
}

// intn draws a number that is less than n.
func (c *choices) intn(name string, n int) int {
	return choose(c, name, c.rng.Intn(n), 0, indexParser(n))
}

// between draws a number from least to most.
func (c *choices) between(name string, lo, hi int64) int64 {
	return choose(c, name, c.rng.Between(lo, hi), lo, func(text string) (int64, error) {
		return strconv.ParseInt(text, 10, 64)
	})
}

// weighted draws one of several kinds, which have these weights.
func (c *choices) weighted(name string, weights ...int) int {
	return choose(c, name, c.rng.Weighted(weights), 0, indexParser(len(weights)))
}

// indexParser reads a number that is less than n. Where a plan was changed there may be fewer things
// than it counts: then it begins anew.
func indexParser(n int) func(string) (int, error) {
	return func(text string) (int, error) {
		v, err := strconv.ParseUint(text, 10, 31)
		return int(v) % n, err
	}
}

// timeBetween draws a time from least to most.
func (c *choices) timeBetween(name string, lo, hi time.Duration) time.Duration {
	return choose(c, name, c.rng.Duration(lo, hi), lo, time.ParseDuration)
}

// anyMember draws a member, whether it lives or not.
func (c *choices) anyMember(name string) *cluster.Seat {
	seats := c.injector.Seats
	return choose(c, name, seats[c.rng.Intn(len(seats))], seats[0], c.injector.SeatOf)
}

// runningMember draws a member that lives: often the leader, for whom there is the most to go wrong. nil
// if none lives.
func (c *choices) runningMember(name string) *cluster.Seat {
	s := choose(c, name, pickRunningMember(c.injector, c.rng), nil, c.injector.SeatOf)
	if c.plan != nil && s == nil {
		s = c.injector.Leader()
	}
	if s != nil && s.Process == nil {
		return nil
	}
	return s
}

// forkRNG returns a source for what follows later from this event.
func (c *choices) forkRNG(name string) *prng.Source {
	seed := choose(c, "course", c.rng.Uint64(), 0, func(text string) (uint64, error) {
		return strconv.ParseUint(text, 10, 64)
	})
	return prng.New(seed, name)
}
