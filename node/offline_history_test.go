package node_test

import (
	"errors"
	"testing"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/logentry"
)

// stoppedBeforeItsAdmission returns a stopped member whose log has its addition, but does not yet
// have the admission of its disk.
func stoppedBeforeItsAdmission(t *testing.T, kind logentry.MemberChangeKind) *node.TestMember {
	c := node.NewCluster(t, 3, func(c *core.Config) {
		c.Limits.AppendBytes = 1
		c.Limits.AppendsInFlight = 1
	})
	l := c.Elect(1)
	added := c.AddMember()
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

func TestForceNewCluster_BeforeTheLogHasTheAdmission(t *testing.T) {
	for _, kind := range []logentry.MemberChangeKind{
		logentry.AddVoter, logentry.AddLearner,
	} {
		s := stoppedBeforeItsAdmission(t, kind)
		if _, _, err := offline.ForceNewCluster(s.Config(), s.Ports()); err != nil {
			t.Fatal(err)
		}
		s.Open()
		s.Cluster().Leader().Apply(node.Put("alone", 0))
	}
}

// A vacant member id would be given to the next empty disk that asks for it.
func TestRecoverAsNew_BeforeTheLogHasTheAdmission(t *testing.T) {
	s := stoppedBeforeItsAdmission(t, logentry.AddVoter)
	fresh := world.NewDisk()
	to := node.Ports{WALDisk: fresh, SnapshotDisk: fresh}
	how := offline.NewClusterOptions{Cluster: s.Config().ClusterID}
	if _, err := offline.RecoverAsNew(s.Config(), s.Ports(), how, to); err != nil {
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
	if to == identity.Name {
		return errInterrupted
	}
	return d.Disk.Rename(from, to)
}

func TestForceNewCluster_BeginsAHistoryAfterAnInterruption(t *testing.T) {
	c := node.NewCluster(t, 3, nil)
	one := c.Elect(1)
	old := one.Member().Status().HistoryID
	one.Kill()
	ports := one.Ports()
	ports.WALDisk = noLineage{ports.WALDisk}
	if _, _, err := offline.ForceNewCluster(one.Config(), ports); !errors.Is(err, errInterrupted) {
		t.Fatal(err)
	}
	if _, _, err := offline.ForceNewCluster(one.Config(), one.Ports()); err != nil {
		t.Fatal(err)
	}
	one.Open()
	if one.Member().Status().HistoryID == old {
		t.Error("the forced member shares its history with the others, which may go on")
	}
}
