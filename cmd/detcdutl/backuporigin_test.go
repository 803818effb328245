package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/detcd/detcd/node/backup/archive"
)

// seriesOf parses "NAME ENTRY/REVISION/SECOND …": a full backup, and then log segments.
func seriesOf(t *testing.T, text string) *archive.Catalog {
	fields := strings.Fields(text)
	c := &archive.Catalog{History: fields[0]}
	kind := archive.FullBackup
	for _, field := range fields[1:] {
		o := archive.Object{History: c.History, Kind: kind}
		_, err := fmt.Sscanf(field, "%d/%d/%d", &o.Index, &o.Revision, &o.UnixMs)
		succeed(t, err)
		o.UnixMs *= 1000
		c.Add(o)
		kind = archive.Log
	}
	return c
}

func TestOriginOf(t *testing.T) {
	const original = "a 5/1/10 100/200/20 200/400/30"
	for name, c := range map[string]struct {
		others []string // the last one is examined
		origin string   // kind, predecessor, entry, diverged
		// warnings counts those for the original and the examined series.
		warnings [2]int
	}{
		"a forced start":        {[]string{"b 205/400/40"}, "same-log a 200 false", [2]int{1, 0}},
		"a clone wrote to it":   {[]string{"b 103/200/90"}, "same-log a 100 true", [2]int{2, 1}},
		"a clone of old disks":  {[]string{"b 150/310/25"}, "same-log a 100 true", [2]int{2, 1}},
		"a restore":             {[]string{"b 7/250/40"}, "restored a 100 false", [2]int{1, 0}},
		"a restore with a bump": {[]string{"b 7/1000000250/40"}, "skipped-revisions a", [2]int{1, 0}},
		"an empty restart":      {[]string{"b 6/3/40"}, "unrelated ", [2]int{0, 1}},
		"a second restore": {[]string{"b 7/1800000000000000/40", "c 7/1800000060000000/100"},
			"skipped-revisions b", [2]int{2, 0}},
	} {
		all := []*archive.Catalog{seriesOf(t, original)}
		for _, other := range c.others {
			all = append(all, seriesOf(t, other))
		}
		last := all[len(all)-1]
		related := newLineage(all)
		o := related.origins[last.History]
		got := fmt.Sprint(o.Kind, " ", o.Series)
		if o.From != nil {
			got += fmt.Sprint(" ", o.From.Entry, " ", o.Diverged)
		}
		if got != c.origin || related.origins["a"] != nil {
			t.Errorf("%s: the origin is %q, want %q", name, got, c.origin)
		}
		for i, series := range []string{"a", last.History} {
			if warnings := related.warnings(series, ""); len(warnings) != c.warnings[i] {
				t.Errorf("%s: the warnings for %s are %q", name, series, warnings)
			}
		}
	}
}

// A clone's series is never pruned once it is idle, so in time it looks older than the original's.
func TestOriginOf_APrunedSeriesDoesNotFollowItsClone(t *testing.T) {
	original := seriesOf(t, "a 900/2000/900 950/2100/950")
	clone := seriesOf(t, "b 150/310/25 160/360/30")
	clone.Origin = archive.Marker{History: "b", Follows: "a", Index: 100}
	restoredFromClone := seriesOf(t, "c 7/350/40")
	for _, all := range [][]*archive.Catalog{
		{original, clone},
		{original, clone, restoredFromClone},
		{restoredFromClone, clone, original},
	} {
		related := newLineage(all)
		if o := related.origins["a"]; o != nil {
			t.Fatalf("the original %v, so the search for its successors would never end", o)
		}
		if got := related.successors("a"); len(got) != len(all)-1 {
			t.Errorf("the original has %d successors among %d series", len(got), len(all))
		}
	}
}
