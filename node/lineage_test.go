package node

import (
	"testing"

	"github.com/detcd/detcd/node/identity"
)

// Two members lose all but their lineage, as when the operator empties the data directory and
// deletes the segments in --wal-dir. Their first starts end just after they have created a WAL.
func TestLineage_DoesNotOutliveItsWAL(t *testing.T) {
	c := newCluster(t, 3, nil)
	survivor := c.elect(1)
	survivor.fillKeys()
	old := survivor.member.Status().HistoryID
	survivor.kill()
	for _, s := range c.members[1:] {
		left := s.wipe().Content(identity.Name)
		s.disk.Put(identity.Name, left)
		s.open()
		s.kill()
	}
	for _, s := range c.members[1:] {
		s.open()
	}
	if l := c.leader(); l.member.Status().HistoryID == old {
		t.Errorf("empty members have founded the survivor's history again")
	}
}
