//go:build detcd_interleave

package explore

import (
	"math/rand/v2"
	"slices"
)

// chooser picks the next goroutine to run.
type chooser struct {
	// stickiness is the odds, out of 8, that a random walk stays with the last goroutine. -1
	// selects priority scheduling.
	stickiness int
	last       *goroutine
	// changePoints are the steps at which the goroutine with the highest priority gets the lowest.
	changePoints   []int
	step           int
	lowestPriority int
}

const (
	// maxChangePoints limits the priority changes. Bugs that need more are left to random walks.
	maxChangePoints = 4
	// maxStreak limits one goroutine's consecutive steps, as it may be busy-waiting for another.
	maxStreak     = 300
	numPriorities = 1 << 20
)

func newChooser(rng *rand.Rand) chooser {
	if rng.IntN(2) == 0 {
		return chooser{stickiness: rng.IntN(8)}
	}
	c := chooser{stickiness: -1}
	// The schedule's length is unknown, so guess it.
	length := 16 << rng.IntN(9)
	for range rng.IntN(maxChangePoints + 1) {
		c.changePoints = append(c.changePoints, rng.IntN(length))
	}
	return c
}

// assignPriority gives a new goroutine a random priority.
func (c *chooser) assignPriority(g *goroutine, rng *rand.Rand) {
	g.priority = 1 + rng.IntN(numPriorities)
}

func (c *chooser) choose(runnable []*goroutine, rng *rand.Rand) *goroutine {
	c.step++
	if c.stickiness >= 0 {
		if !slices.Contains(runnable, c.last) || rng.IntN(8) >= c.stickiness {
			c.last = runnable[rng.IntN(len(runnable))]
		}
		return c.last
	}
	g := slices.MaxFunc(runnable, func(a, b *goroutine) int { return a.priority - b.priority })
	if g != c.last {
		g.streak = 0
	}
	g.streak++
	if g.streak > maxStreak || slices.Contains(c.changePoints, c.step) {
		c.lowestPriority--
		g.priority, g.streak = c.lowestPriority, 0
		g = slices.MaxFunc(runnable, func(a, b *goroutine) int { return a.priority - b.priority })
	}
	c.last = g
	return g
}
