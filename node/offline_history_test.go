package node_test

import (
	"errors"
	"testing"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/internal/lineage"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// stoppedBeforeItsAdmission returns a stopped member whose log has its addition, but does not yet
// have the admission of its disk.
func stoppedBeforeItsAdmission(t *testing.T, kind statemachine.MemberChangeKind) *node.Seat {
	c := node.NewCluster(t, 3, func(c *node.Config) {
		c.Limits.AppendBytes = 1
		c.Limits.AppendsUnderWay = 1
	})
	l := c.Elect(1)
	added := c.AddSeat()
	l.Changed(kind, added.Config().ID)
	for range 20 {
		l.Apply(node.Put("k", 0))
	}
	added.Open()
	c.Until("it has a key", func() bool { return added.Holds("k") })
	for _, s := range c.Seats() {
		s.Kill()
	}
	return added
}

func TestStandAlone_BeforeTheLogHasTheAdmission(t *testing.T) {
	for _, kind := range []statemachine.MemberChangeKind{
		statemachine.AddVoter, statemachine.AddLearner,
	} {
		s := stoppedBeforeItsAdmission(t, kind)
		if _, _, err := offline.StandAlone(s.Config(), s.Ports()); err != nil {
			t.Fatal(err)
		}
		s.Open()
		s.Cluster().Leader().Apply(node.Put("alone", 0))
	}
}

// A vacant member id would be given to the next empty disk that asks for it.
func TestRefound_BeforeTheLogHasTheAdmission(t *testing.T) {
	s := stoppedBeforeItsAdmission(t, statemachine.AddVoter)
	fresh := world.NewDisk()
	to := node.Ports{WALDisk: fresh, SnapshotDisk: fresh}
	how := offline.Refounding{Cluster: s.Config().ClusterID}
	if _, err := offline.Refound(s.Config(), s.Ports(), how, to); err != nil {
		t.Fatal(err)
	}
	s.SetDisk(fresh)
	s.Open()
	if members := s.View().Members(); len(members) != 1 || members[0].Vacant {
		t.Errorf("the members are %+v", members)
	}
}

// noLineage is a disk on which the lineage cannot be replaced.
type noLineage struct{ port.Disk }

var errInterrupted = errors.New("interrupted")

func (d noLineage) Rename(from, to string) error {
	if to == lineage.Name {
		return errInterrupted
	}
	return d.Disk.Rename(from, to)
}

func TestStandAlone_BeginsAHistoryAfterAnInterruption(t *testing.T) {
	c := node.NewCluster(t, 3, nil)
	one := c.Elect(1)
	old := one.Member().Status().HistoryID
	one.Kill()
	ports := one.Ports()
	ports.WALDisk = noLineage{ports.WALDisk}
	if _, _, err := offline.StandAlone(one.Config(), ports); !errors.Is(err, errInterrupted) {
		t.Fatal(err)
	}
	if _, _, err := offline.StandAlone(one.Config(), one.Ports()); err != nil {
		t.Fatal(err)
	}
	one.Open()
	if one.Member().Status().HistoryID == old {
		t.Error("the forced member shares its history with the others, which may go on")
	}
}
