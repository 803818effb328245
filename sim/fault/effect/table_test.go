package effect

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/sim/world"
)

func newTable() (t *Table, a, b, c *world.Host) {
	w := world.New(1, nil)
	return New(w, &world.LinkConditions{}), w.AddHost(1, 0), w.AddHost(2, 0), w.AddHost(3, 0)
}

func (t *Table) runUntil(at time.Duration) {
	for t.world.Step(at) {
	}
}

func TestTable_OverlappingEffectsKeepTheirDurations(t *testing.T) {
	table, a, b, _ := newTable()
	table.Degrade(a, b, world.LinkConditions{Loss: 300}).For(2 * time.Second)
	table.Degrade(a, b, world.LinkConditions{Loss: 100}).For(20 * time.Second)
	table.SlowDisk(a, 900).For(2 * time.Second)
	table.SlowDisk(a, 500).For(20 * time.Second)
	table.Cut(a, b).For(2 * time.Second)
	table.Cut(a, b).For(20 * time.Second)
	for _, want := range []struct {
		at             time.Duration
		loss, slowness int
	}{{time.Second, 300, 900}, {19 * time.Second, 100, 500}, {21 * time.Second, 0, 100}} {
		table.runUntil(want.at)
		link, loss := table.world.Net().Obstacles(a, b), 0
		for _, text := range link {
			_, _ = fmt.Sscanf(text, "%d of 1,000 are lost", &loss) // the others do not match
		}
		if loss != want.loss || slices.Contains(link, "cut") != (want.loss > 0) ||
			a.Slowness() != want.slowness {
			t.Errorf("link %q and slowness %d, want %+v", link, a.Slowness(), want)
		}
	}
}

func TestTable_FaultsOutsideTheCoreBecomePermanent(t *testing.T) {
	table, a, b, outsider := newTable()
	table.Isolate(a).For(time.Second)
	table.SlowDisk(b, 500).For(time.Second)
	table.SlowDisk(outsider, 500).For(time.Second)
	table.After(time.Second, func() { t.Error("a fault continues after Freeze") })
	table.Freeze()
	table.Heal([]*world.Host{a, b})
	table.runUntil(time.Hour)
	net := table.world.Net()
	if net.Blocked(a, b) || b.Slowness() != 100 {
		t.Error("the core is not healed")
	}
	if !net.Blocked(a, outsider) || outsider.Slowness() != 500 {
		t.Error("a fault outside the core has ended")
	}
}
