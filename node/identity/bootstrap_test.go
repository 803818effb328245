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
