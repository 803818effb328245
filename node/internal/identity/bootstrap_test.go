package identity

import (
	"testing"

	"github.com/detcd/detcd/node/port"
)

func TestDecide_AnInterruptedJoinFoundsNothing(t *testing.T) {
	g := Genesis{Epoch: 1, Founders: []Founder{{Member: 1, Disk: 10}, {Member: 2, Disk: 20}}}
	pledged := []Answer{{From: 1, Disk: 10, Genesis: g}}
	for _, initial := range [][]port.MemberID{nil, {1, 2, 3}} {
		c := Candidate{Member: 3, Disk: 30, Pledge: g, Initial: initial}
		if d := Decide(c, pledged, true); d.Action == Found {
			t.Errorf("with the initial members %v, it founds %v", initial, d.Genesis)
		}
	}
}

func TestMayAdopt(t *testing.T) {
	for _, x := range []struct {
		initial, founders int
		base              Base
		founder, other    bool
	}{
		{3, 2, 0, true, true},
		{5, 4, 0, true, true},
		{5, 3, 0, false, true}, // with the two others, the founder would be a majority
		{3, 2, 7, false, false},
		{3, 1, 0, false, false},
	} {
		g := Genesis{Epoch: 1, Base: x.base}
		for i := range x.founders {
			g.Founders = append(g.Founders, Founder{Member: port.MemberID(i + 1), Disk: 10})
		}
		founder, other := g.MayAdopt(1, x.initial), g.MayAdopt(9, x.initial)
		if founder != x.founder || other != x.other {
			t.Errorf("%+v: got %v for a founder, and %v for another member", x, founder, other)
		}
	}
}
