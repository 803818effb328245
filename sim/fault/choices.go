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
	run    *Injector
	source *prng.Source
	plan   *plan.Event // tells; nil: the seed decides
	notes  *plan.Event // gets what was decided, but for what is plain; nil: no plan is written
	begun  uint64      // where the source stood at first
}

// choose makes one choice. One without a name counts for nothing this time: another choice has
// overruled it. The source draws it in any case: so what is drawn after it, without a name, is the
// same where a plan tells it.
func choose[T comparable](
	c *choices, name string, drawn, plain T, parse func(string) (T, error),
) T {
	if c.plan == nil {
		if c.notes != nil && drawn != plain && name != "" {
			text := fmt.Sprint(drawn)
			if text == "true" {
				text = plan.Yes
			}
			c.notes.Choose(name, text)
		}
		return drawn
	}
	text := c.plan.Value(name)
	if text == "" {
		return plain
	}
	told, err := parse(text)
	if err != nil {
		story := fmt.Sprintf("%v: %s: %v", c.plan, name, err)
		c.run.Fail(&cluster.Failure{Promise: plan.Promise, Story: story})
		return plain
	}
	return told
}

// nameIf is the name of a choice that counts in some cases only.
func nameIf(counts bool, name string) string {
	if counts {
		return name
	}
	return ""
}

// rest is where all is drawn from that has no name.
func (c *choices) rest() *prng.Source {
	if c.notes != nil && c.notes.Value(plan.RestName) == "" {
		c.notes.Choose(plan.RestName, strconv.FormatUint(c.begun, 16))
	}
	return c.source
}

// yes decides something that comes so many times in a thousand.
func (c *choices) yes(name string, permille int) bool {
	return choose(c, name, c.source.Permille(permille), false, func(text string) (bool, error) {
		return text == plan.Yes || text == "true", nil
	})
}

// below draws a number that is less than n.
func (c *choices) below(name string, n int) int {
	return choose(c, name, c.source.Intn(n), 0, numberBelow(n))
}

// between draws a number from least to most.
func (c *choices) between(name string, least, most int64) int64 {
	return choose(c, name, c.source.Between(least, most), least, func(text string) (int64, error) {
		return strconv.ParseInt(text, 10, 64)
	})
}

// oneOf draws one of several kinds, which have these weights.
func (c *choices) oneOf(name string, weights ...int) int {
	return choose(c, name, c.source.Weighted(weights), 0, numberBelow(len(weights)))
}

// numberBelow reads a number that is less than n. Where a plan was changed there may be fewer things
// than it counts: then it begins anew.
func numberBelow(n int) func(string) (int, error) {
	return func(text string) (int, error) {
		v, err := strconv.ParseUint(text, 10, 31)
		return int(v) % n, err
	}
}

// time draws a time from least to most.
func (c *choices) time(name string, least, most time.Duration) time.Duration {
	return choose(c, name, c.source.Duration(least, most), least, time.ParseDuration)
}

// anybody draws a member, whether it lives or not.
func (c *choices) anybody(name string) *cluster.Seat {
	seats := c.run.Seats
	return choose(c, name, seats[c.source.Intn(len(seats))], seats[0], c.run.SeatOf)
}

// victim draws a member that lives: often the leader, for whom there is the most to go wrong. nil
// if none lives.
func (c *choices) victim(name string) *cluster.Seat {
	s := choose(c, name, victim(c.run, c.source), nil, c.run.SeatOf)
	if c.plan != nil && s == nil {
		s = c.run.Leader()
	}
	if s != nil && s.Process == nil {
		return nil
	}
	return s
}

// course returns a source for what follows later from this event.
func (c *choices) course(name string) *prng.Source {
	seed := choose(c, "course", c.source.Uint64(), 0, func(text string) (uint64, error) {
		return strconv.ParseUint(text, 10, 64)
	})
	return prng.New(seed, name)
}
