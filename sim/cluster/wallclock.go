package cluster

import (
	"slices"
	"time"

	"github.com/detcd/detcd/sim/world/prng"
)

// wallClockStart returns the true wall-clock time at the start of a run. It is deliberately not
// round. Members take 2001 for a wrong clock, and choose gaps otherwise then (core.GapAfter).
func wallClockStart(seed uint64) time.Time {
	year := 2001
	if prng.New(seed, "year").Permille(500) {
		year = 2029
	}
	return time.Date(year, 2, 3, 4, 5, 6, 7, time.UTC)
}

// wallClock is a host's wall clock. It records all its steps, so that checks can find when it
// showed a date.
type wallClock struct {
	cluster *Cluster
	steps   []clockStep // in order; the first is at time 0
}

// clockStep records that a wall clock is ahead by offset, from the true time at.
type clockStep struct{ at, offset time.Duration }

// Date implements port.WallClock.
func (c *wallClock) Date() time.Time {
	return c.cluster.WallClockStart.Add(c.cluster.World.Now() + c.steps[len(c.steps)-1].offset)
}

// SetClockError steps a replica's wall clock so that it is ahead by offset, which may be negative.
// Its monotonic clock is not affected.
func (s *Replica) SetClockError(offset time.Duration) {
	c := s.Cluster
	c.latestDate = c.LatestDate()
	c.WrongClocks = c.WrongClocks || offset != 0
	s.wallClock.steps = append(s.wallClock.steps, clockStep{c.World.Now(), offset})
}

// ClockErrorAt returns by how much a replica's wall clock was ahead when it last showed a date,
// which is rounded down to a millisecond. It reports false if the clock has never shown that date.
func (s *Replica) ClockErrorAt(date time.Time) (offset time.Duration, shown bool) {
	until := s.Cluster.World.Now()
	for _, step := range slices.Backward(s.wallClock.steps) {
		at := date.Sub(s.Cluster.WallClockStart) - step.offset
		if at > step.at-time.Millisecond && at <= until {
			return step.offset, true
		}
		until = step.at
	}
	return 0, false
}

// ClockSpread returns the maximum error of a duration measured on the replica's wall clock.
func (s *Replica) ClockSpread() time.Duration {
	var lo, hi time.Duration
	for _, step := range s.wallClock.steps {
		lo = min(lo, step.offset)
		hi = max(hi, step.offset)
	}
	return hi - lo
}

// LatestDate returns the latest date that any wall clock has shown. Retention by age may delete
// data that is old as of that date.
func (c *Cluster) LatestDate() time.Time {
	latest := c.latestDate
	for _, s := range c.Replicas {
		if date := s.wallClock.Date(); date.After(latest) {
			latest = date
		}
	}
	return latest
}
