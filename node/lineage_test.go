package node

import (
	"testing"

	"github.com/detcd/detcd/node/identity"
)

// Two members lose all but their lineage, as when the operator empties the data directory and
// deletes the segments in --wal-dir. Their first starts end just after they have created a WAL.
func TestLineage_DoesNotOutliveItsWAL(t *testing.T) {
	c := newCluster(t, 3, nil)
	first := c.elect(1)
	first.fillKeys()
	old := first.member.Status().HistoryID
	for _, s := range c.members {
		s.kill()
	}
	for _, s := range c.members {
		left := s.wipe().Content(identity.Name)
		s.disk.Put(identity.Name, left)
		s.open()
		s.kill()
	}
	for _, s := range c.members {
		s.open()
	}
	if l := c.leader(); l.member.Status().HistoryID == old {
		t.Errorf("empty members have founded the old history again")
	}
}
