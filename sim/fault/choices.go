package fault

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/world/prng"
)

// choices supplies the named parameters of one injection, such as its target and duration. They are
// drawn from the seed, or read from a plan. A parameter that the plan omits has its default: false,
// zero, the minimum or the first member.
type choices struct {
	injector     *Injector
	rng          *prng.Source
	plan         *plan.Event // supplies the values; nil if the seed does
	record       *plan.Event // receives non-default values; nil unless a plan is being recorded
	initialState uint64      // of rng
}

// choose makes one choice. Another choice may have made it irrelevant: see nameIf. The caller draws
// a value in any case, so that later unnamed draws are the same under a plan.
func choose[T comparable](
	c *choices, name string, drawn, defaultValue T, parse func(string) (T, error),
) T {
	name, irrelevant := strings.CutPrefix(name, irrelevantPrefix)
	if c.plan == nil {
		if c.record != nil && drawn != defaultValue && !irrelevant {
			text := fmt.Sprint(drawn)
			if text == "true" {
				text = plan.Yes
			}
			c.record.Choose(name, text)
		}
		return drawn
	}
	c.injector.clients.Audit.Asked(c.plan, name, !irrelevant)
	text := c.plan.Value(name)
	if text == "" || irrelevant {
		return defaultValue
	}
	planned, err := parse(text)
	if err != nil {
		message := fmt.Sprintf("%v: %s: %v", c.plan, name, err)
		c.injector.Fail(&cluster.Failure{Invariant: plan.Invariant, Message: message})
		return defaultValue
	}
	return planned
}

// nameIf returns name if the choice applies, and otherwise marks it as irrelevant.
func nameIf(applies bool, name string) string {
	if applies {
		return name
	}
	return irrelevantPrefix + name
}

const irrelevantPrefix = "-"

// unnamedRNG returns the source for unnamed draws, and records its initial state in the plan.
func (c *choices) unnamedRNG() *prng.Source {
	if c.record != nil && c.record.Value(plan.RestName) == "" {
		c.record.Choose(plan.RestName, strconv.FormatUint(c.initialState, 16))
	}
	return c.rng
}

// boolean chooses true with a probability of permille/1000.
func (c *choices) boolean(name string, permille int) bool {
	return choose(c, name, c.rng.Permille(permille), false, func(text string) (bool, error) {
		if text == plan.Yes || text == "no" {
			return text == plan.Yes, nil
		}
		return strconv.ParseBool(text)
	})
}

// intn chooses a number in [0, n).
func (c *choices) intn(name string, n int) int {
	return choose(c, name, c.rng.Intn(n), 0, indexParser(n))
}

// between chooses a number in [lo, hi].
func (c *choices) between(name string, lo, hi int64) int64 {
	return choose(c, name, c.rng.Between(lo, hi), lo, func(text string) (int64, error) {
		return strconv.ParseInt(text, 10, 64)
	})
}

// weighted chooses an index into weights.
func (c *choices) weighted(name string, weights ...int) int {
	return choose(c, name, c.rng.Weighted(weights), 0, indexParser(len(weights)))
}

// indexParser returns a parser for a number in [0, n). Larger numbers wrap around, as an edited
// plan may have fewer items.
func indexParser(n int) func(string) (int, error) {
	return func(text string) (int, error) {
		v, err := strconv.ParseUint(text, 10, 31)
		return int(v) % n, err
	}
}

// timeBetween chooses a duration between lo and hi.
func (c *choices) timeBetween(name string, lo, hi time.Duration) time.Duration {
	return choose(c, name, c.rng.Duration(lo, hi), lo, time.ParseDuration)
}

// anyMember chooses a member, running or not.
func (c *choices) anyMember(name string) *cluster.Replica {
	replicas := c.injector.Replicas
	return choose(c, name, replicas[c.rng.Intn(len(replicas))], replicas[0], c.injector.ReplicaOf)
}

// runningMember chooses a running member, often the leader. It returns nil if there is none, or the
// planned one is down.
func (c *choices) runningMember(name string) *cluster.Replica {
	s := choose(c, name, pickRunningMember(c.injector, c.rng), nil, c.injector.ReplicaOf)
	if c.plan != nil && s == nil {
		s = c.injector.Leader()
	}
	if s != nil && s.Process == nil {
		return nil
	}
	return s
}

// forkRNG returns a separate source for the later steps of this injection.
func (c *choices) forkRNG(name string) *prng.Source {
	seed := choose(c, "course", c.rng.Uint64(), 0, func(text string) (uint64, error) {
		return strconv.ParseUint(text, 10, 64)
	})
	return prng.New(seed, name)
}
