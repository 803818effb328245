//go:build detcd_interleave

package explore

import (
	"math/rand/v2"
	"slices"
)

// chooser says who goes on.
type chooser struct {
	// stickiness is, of 8 steps, how many a random walk stays with the goroutine that went on last; -1: the schedule has priorities.
	stickiness int
	last       *goroutine
	// With priorities, the goroutine with the highest rank goes on. At each step of changes it gets the lowest one.
	changePoints   []int
	step           int
	lowestPriority int
}

const (
	// maxChangePoints is how many changes of priority there are at most; a bug that needs more is left to the random walks.
	maxChangePoints = 4
	// maxStreak is how long one goroutine may keep others from going on: it may wait for them in a loop.
	maxStreak     = 300
	numPriorities = 1 << 20
)

func newChooser(rng *rand.Rand) chooser {
	if rng.IntN(2) == 0 {
		return chooser{stickiness: rng.IntN(8)}
	}
	c := chooser{stickiness: -1}
	// How long the schedule will be is not known, so that is drawn, too.
	length := 16 << rng.IntN(9)
	for range rng.IntN(maxChangePoints + 1) {
		c.changePoints = append(c.changePoints, rng.IntN(length))
	}
	return c
}

// assignPriority gives a new goroutine its rank.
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
	if g.streak++; g.streak > maxStreak || slices.Contains(c.changePoints, c.step) {
		c.lowestPriority--
		g.priority, g.streak = c.lowestPriority, 0
		g = slices.MaxFunc(runnable, func(a, b *goroutine) int { return a.priority - b.priority })
	}
	c.last = g
	return g
}
