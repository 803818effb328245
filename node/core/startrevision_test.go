package core

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/port"
)

type warnings int

func (w *warnings) Log(port.Level, string, ...any) { *w++ }
func (*warnings) Muted() bool                      { return false }

func TestGapAfter(t *testing.T) {
	year := func(y int) time.Time { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC) }
	const oneYear, unixClock = 3_153_600_000_000, 1_798_761_600_000_000 // both at the start of 2027
	const margin, ahead, phase = RevisionMargin, oneYear + RevisionMargin, oneYear % RevisionMargin
	for name, c := range map[string]struct {
		now               time.Time
		last, known, want int64
		wrong             bool
	}{
		"the clock":                    {year(2027), 5, 0, oneYear, false},
		"a restore just before":        {year(2027), oneYear - 100, 0, oneYear, false},
		"restored by the Unix time":    {year(2027), unixClock - 5, 0, unixClock, false},
		"data ahead of the clock":      {year(2027), ahead, 0, ahead + margin + phase, true},
		"a backup ahead of the clock":  {year(2027), 5, ahead, ahead + margin + phase, true},
		"an unset clock":               {year(1970), 5, 0, 5 + margin, true},
		"a clock of 2001":              {year(2001), 5, 0, 5 + margin + 978_307_200_000, true},
		"no clock":                     {time.Time{}, 5, 0, 5 + margin, true},
		"a clock that gives 15 digits": {year(2058), 5, 0, 5 + margin + 1_009_843_200_000, true},
	} {
		var logged warnings
		g := ChooseGap(&logged, c.now, c.last, c.known)
		if g.Last != c.last || g.Next != c.want || (logged > 0) != c.wrong {
			t.Errorf("%s: the gap is %+v with %d warnings, want it to end at %d",
				name, g, logged, c.want)
		}
		// The first cluster has written at half the clock's rate. Data that is ahead of the clock
		// has a bounded offset, which wraps here after 4,000 s.
		perSecond, longest := int64(50_000), 300*24*time.Hour
		if c.wrong {
			perSecond = 500
		}
		if max(c.last, c.known) == ahead {
			perSecond, longest = 50_000, time.Hour
		}
		for d := time.Second; d < longest && !c.now.IsZero(); d *= 2 {
			next := GapAfter(c.now.Add(d), c.last, c.known)
			if next.Next <= g.Next+perSecond*int64(d/time.Second) {
				t.Errorf("%s: recoveries that are %v apart begin at %d and %d",
					name, d, g.Next, next.Next)
			}
		}
	}
}
