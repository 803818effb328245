package model

import (
	"flag"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

var full = flag.Bool("full", false, "explore with the bounds of `make model`")

func show(trace []string) string { return "\n\t" + strings.Join(trace, "\n\t") }

func TestModel_PropertiesHold(t *testing.T) {
	all := []bounds{
		{founded: true, faults: 2, epochs: 2},
		{founded: true, faults: 1, changes: 1, epochs: 1},
		{faults: 1, epochs: 1},
		{grown: true, faults: 1, changes: 2},
	}
	if *full {
		all = []bounds{
			{founded: true, faults: 2, changes: 1, epochs: 2},
			{founded: true, faults: 1, changes: 2, epochs: 2},
			{founded: true, faults: 3, epochs: 1},
			{faults: 1, changes: 1, epochs: 1},
			{faults: 1, epochs: 2},
			{grown: true, faults: 2, changes: 2},
			{grown: true, faults: 1, changes: 3},
		}
	}
	for _, b := range all {
		for _, majority := range []bool{false, true} {
			if majority && b.grown {
				continue // one initial member is its own majority
			}
			r := newModel(rules{majority: majority}, b).explore()
			t.Logf("%d states: %v, restored: %t", r.states, b, majority)
			for p, trace := range r.traces {
				if !majority || p != survivorPrevails {
					t.Errorf("property %s is violated by:%s", p, show(trace))
				}
			}
		}
	}
}

func TestModel_FindsCounterexamples(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, tc := range []struct {
		name   string
		rules  rules
		bounds bounds
		want   property
	}{
		{"format 12, wiped majority", rules{format12: true},
			bounds{faults: 2, founded: true}, lastCopyStays},
		{"format 12, added voter", rules{format12: true}, bounds{changes: 1}, majorityElects},
		{"no history id", rules{majority: true, noHistoryID: true},
			bounds{faults: 1}, historiesApart},
		{"no history id, grown from one member", rules{noHistoryID: true},
			bounds{grown: true, faults: 1, changes: 1}, historiesApart},
		{"no history check in a repair", rules{majority: true, noRepairHistoryCheck: true},
			bounds{faults: 3, founded: true}, lastCopyStays},
		{"no disk id", rules{noDiskID: true}, bounds{faults: 1}, oneDiskPerMember},
		{"no record of a repair", rules{noRepairRecord: true}, bounds{faults: 1, changes: 1},
			removedStaysOut},
		{"no pending voters", rules{noPendingVoters: true}, bounds{changes: 1}, majorityElects},
		{"no majority of pledges", rules{majority: true, noPledgeMajority: true},
			bounds{}, oneHistory},
		{"pledges are not binding", rules{majority: true, noBindingPledges: true},
			bounds{epochs: 2}, oneHistory},
		{"a majority bootstraps an empty cluster", rules{majority: true},
			bounds{faults: 2, founded: true}, survivorPrevails},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.bounds.epochs = max(1, tc.bounds.epochs)
			r := newModel(tc.rules, tc.bounds).explore(tc.want)
			if r.traces[tc.want] == nil {
				t.Fatalf("property %s holds in all %d states", tc.want, r.states)
			}
			t.Logf("property %s is violated by:%s", tc.want, show(r.traces[tc.want]))
		})
	}
}
