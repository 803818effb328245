package identity

import (
	"testing"

	"github.com/detcd/detcd/node/port"
)

func TestDecide_AnInterruptedJoinFoundsNothing(t *testing.T) {
	g := Genesis{Epoch: 1, Founders: []Founder{{Member: 1, Disk: 10}, {Member: 2, Disk: 20}}}
	pledged := []ProbeResult{{From: 1, Disk: 10, Genesis: g}}
	for _, initial := range [][]port.MemberID{nil, {1, 2, 3}} {
		c := Candidate{Member: 3, Disk: 30, Pledge: g, Initial: initial}
		if d := Decide(c, pledged, true); d.Action == Found {
			t.Errorf("with the initial members %v, it founds %v", initial, d.Genesis)
		}
	}
}

// Version 0.4.0 proposes a history of two, while the third member may have data.
func TestDecide_AnEmptyClusterAdoptsNoPartialProposal(t *testing.T) {
	g := Genesis{Epoch: 1, Founders: []Founder{{Member: 1, Disk: 10}, {Member: 2, Disk: 20}}}
	answers := []ProbeResult{{From: 1, Disk: 10, Genesis: g, Recent: true}}
	for _, pledge := range []Genesis{{}, g} {
		c := Candidate{Member: 2, Disk: 20, Pledge: pledge, Initial: []port.MemberID{1, 2, 3}}
		if d := Decide(c, answers, false); d.Action != Wait {
			t.Errorf("with the pledge %v, it decides %+v", pledge, d)
		}
	}
}
