package sim

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/detcd/detcd/sim/world"
)

// Line is the one line that a run is reported as.
func (r *Result) Line() string {
	result := "ok"
	if r.Failure != nil {
		result = "FAILED(" + strings.ReplaceAll(r.Failure.Promise, " ", "-") + ")"
	}
	return fmt.Sprintf("seed=%d fingerprint=%016x members=%d simulated=%ds events=%d ops=%d crashes=%d partitions=%d result=%s",
		r.Seed, r.Fingerprint, r.Members, int64(r.Simulated.Seconds()), r.Events, r.Ops, r.World.Crashes, r.Counts.Partitions, result)
}

// Tally counts things by name.
type Tally map[string]uint64

func (t *Tally) add(name string, n uint64) {
	if *t == nil {
		*t = make(Tally)
	}
	(*t)[name] += n
}

// String lists the things, those that came most often first.
func (t Tally) String() string {
	var all []string
	for _, name := range slices.SortedFunc(maps.Keys(t), func(a, b string) int {
		return cmp.Or(cmp.Compare(t[b], t[a]), cmp.Compare(a, b))
	}) {
		all = append(all, fmt.Sprintf("%s %d", name, t[name]))
	}
	return strings.Join(all, ", ")
}

// NeverStruck lists the kinds of faults that have not struck. The fixed set of seeds has all.
func (c *Counts) NeverStruck() (names []string) {
	for _, k := range allFaults() {
		if c.Struck[k.name] == 0 {
			names = append(names, k.name)
		}
	}
	return names
}

// Totals add up what many runs reached.
type Totals struct {
	Runs, Failed                                                         uint64
	WithCrashes, WithPartitions, WithTornWrites, WithInstalled, WithFull uint64 // runs that had any
	WithChanges                                                          uint64 // runs in which members were added, promoted, moved or removed
	Events, Ops                                                          uint64
	SimulatedSeconds                                                     uint64
	World                                                                world.Counts
	Counts                                                               Counts
	Marks                                                                Marks
}

// Add adds one run.
func (t *Totals) Add(r Result) {
	t.Runs++
	if r.Failure != nil {
		t.Failed++
	}
	for _, had := range []struct {
		n  uint64
		to *uint64
	}{
		{r.World.Crashes, &t.WithCrashes}, {r.Counts.Partitions, &t.WithPartitions}, {r.World.TornWrites, &t.WithTornWrites},
		{r.Counts.Installed, &t.WithInstalled}, {r.World.DiskFull, &t.WithFull}, {r.Counts.Changes, &t.WithChanges},
	} {
		if had.n > 0 {
			*had.to++
		}
	}
	t.Events += r.Events
	t.Ops += uint64(r.Ops)
	t.SimulatedSeconds += uint64(r.Simulated.Seconds())
	t.World.Add(r.World)
	t.Counts.add(r.Counts)
	t.Marks.add(r.Seed, r.Marks)
}

func (c *Counts) add(o Counts) {
	for name, n := range o.Struck {
		c.Struck.add(name, n)
	}
	c.Answered += o.Answered
	c.Refused += o.Refused
	c.Unknown += o.Unknown
	c.Partitions += o.Partitions
	c.Stops += o.Stops
	c.Failed += o.Failed
	c.Damaged += o.Damaged
	c.AtRest += o.AtRest
	c.Stood += o.Stood
	c.Leaders += o.Leaders
	c.Installed += o.Installed
	c.SnapshotsSent += o.SnapshotsSent
	c.LogsSent += o.LogsSent
	c.Lags += o.Lags
	c.LagSnapshots += o.LagSnapshots
	c.Duplicates += o.Duplicates
	c.Removals += o.Removals
	c.Told += o.Told
	c.Overtaken += o.Overtaken
	c.Packs += o.Packs
	c.PackFragments += o.PackFragments
	c.OvertakenWithin += o.OvertakenWithin
	c.Calm += o.Calm
	c.Renewed += o.Renewed
	c.Locked += o.Locked
	c.Elected += o.Elected
	c.LastOnes += o.LastOnes
	c.WoundBack += o.WoundBack
	c.Salvaged += o.Salvaged
	c.Repaired += o.Repaired
	c.Changes += o.Changes
	c.Added += o.Added
	c.Removed += o.Removed
	c.Late += o.Late
	c.Wiped += o.Wiped
	c.Barred += o.Barred
	c.LetIn += o.LetIn
	c.Upgraded += o.Upgraded
	c.SteppedBack += o.SteppedBack
	c.TooOld += o.TooOld
	c.Chunks += o.Chunks
	c.Backups += o.Backups
	c.Rotten += o.Rotten
	c.Unreadable += o.Unreadable
	c.DefectsRefused += o.DefectsRefused
	c.Alarms += o.Alarms
	c.Doubts += o.Doubts
	c.Failovers += o.Failovers
	c.Floods += o.Floods
	c.Tidied += o.Tidied
	c.Judged += o.Judged
	c.Undecided += o.Undecided
	c.Posts += o.Posts
	c.PostsLost += o.PostsLost
	c.ByteStreams += o.ByteStreams
	c.Goodbyes += o.Goodbyes
	c.Scrubbed += o.Scrubbed
	c.Scrubs += o.Scrubs
	c.Twisted += o.Twisted
	c.LostValues += o.LostValues
	c.SpaceLooks += o.SpaceLooks
	c.WhatIfs += o.WhatIfs
	c.WhatIfElections += o.WhatIfElections
	c.MidChanges += o.MidChanges
	c.Access.Add(o.Access)
}

// FirstDifference compares two traces. It returns the number of the first line, not counting remarks, in which they part, with the
// two lines (empty: that trace has ended); 0 if they are equal.
func FirstDifference(a, b io.Reader) (at int, lineA, lineB string, err error) {
	sa, sb := bufio.NewScanner(a), bufio.NewScanner(b)
	next := func(s *bufio.Scanner) (string, bool) {
		for s.Scan() {
			if l := s.Text(); !strings.HasPrefix(l, "#") {
				return l, true
			}
		}
		return "", false
	}
	for n := 1; ; n++ {
		la, oka := next(sa)
		lb, okb := next(sb)
		switch {
		case sa.Err() != nil:
			return 0, "", "", sa.Err()
		case sb.Err() != nil:
			return 0, "", "", sb.Err()
		case !oka && !okb:
			return 0, "", "", nil
		case la != lb:
			return n, la, lb, nil
		}
	}
}
