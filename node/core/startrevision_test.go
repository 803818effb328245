package core

import (
	"testing"
	"time"
)

func TestGapAfter(t *testing.T) {
	year := func(y int) time.Time { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC) }
	const oneYear, unixClock = 3_153_600_000_000, 1_798_761_600_000_000 // both at the start of 2027
	const margin, ahead = RevisionMargin, oneYear + RevisionMargin
	for name, c := range map[string]struct {
		now                     time.Time
		last, known, least, max int64
	}{
		"the clock":                    {year(2027), 5, 0, oneYear, oneYear},
		"a restore just before":        {year(2027), oneYear - 100, 0, oneYear, oneYear},
		"data ahead of the clock":      {year(2027), ahead, 0, ahead + margin, ahead + 2*margin},
		"a backup ahead of the clock":  {year(2027), 5, ahead, ahead + margin, ahead + 2*margin},
		"an unset clock":               {year(1970), 5, 0, 5 + margin, 5 + 2*margin},
		"no clock":                     {time.Time{}, 5, 0, 5 + margin, 5 + 2*margin},
		"a clock that gives 15 digits": {year(2058), 5, 0, 5 + margin, 5 + 2*margin},
		"restored by the Unix time":    {year(2027), unixClock - 5, 0, unixClock, unixClock},
	} {
		g := GapAfter(c.now, c.last, c.known)
		if g.Last != c.last || g.Next < c.least || g.Next > c.max {
			t.Errorf("%s: the gap is %+v, want it to end in [%d, %d]", name, g, c.least, c.max)
		}
		// The first cluster has written for a second, at half the clock's rate.
		next := GapAfter(c.now.Add(time.Second), c.last, c.known)
		if !c.now.IsZero() && next.Next <= g.Next+50_000 {
			t.Errorf("%s: two recoveries of the same data begin at %d and %d", name, g.Next, next.Next)
		}
	}
}
