package check

import (
	"strings"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
)

// A WAL segment or snapshot that is removed too early does harm only if the member crashes before
// its next snapshot. So each removal is checked against what a restart would need at that moment.

const invariantRemovals = "a member removes no file that a restart needs"

func (c *Checks) addRemovalChecks() {
	c.On.Wiring.Add(func(p *cluster.Process, ports *node.Ports) {
		ports.WALDisk = removalCheckedDisk{ports.WALDisk, c.stateOf(p)}
		ports.SnapshotDisk = removalCheckedDisk{ports.SnapshotDisk, c.stateOf(p)}
	})
}

// removalCheckedDisk checks the removals of a running member.
type removalCheckedDisk struct {
	port.Disk
	owner *processState
}

// Remove implements port.Disk.
func (d removalCheckedDisk) Remove(name string) error {
	ps, s := d.owner, d.owner.Replica
	isData := strings.HasPrefix(name, "wal-") || strings.HasPrefix(name, "snap-")
	damaged := s.MayBeDamaged || s.FoundDamage || s.ValuesDamaged || Defective(s)
	if isData && !strings.HasSuffix(name, ".tmp") && ps.Member != nil && !damaged {
		mark.Unrecorded(func() { ps.checkRemoval(name) })
	}
	return d.Disk.Remove(name)
}

// checkRemoval reads the durable WAL, which names the snapshot that a restart would load.
func (ps *processState) checkRemoval(name string) {
	_, log := ps.Replica.Host.Disk("wal").Peek()
	durable, err := wal.Verify(log)
	if err != nil {
		ps.checks.Failf(invariantRemovals, "%s removes %s, but its durable WAL is unreadable: %v",
			ps.Replica.Name, name, err)
		return
	}
	skips.Removals.Pass(&ps.checks.Counts)
	base := durable.Snapshot
	needed := name == snapshot.Name(base.Index, base.Term)
	if strings.HasPrefix(name, "wal-") {
		segments := ps.Member.FileAccounting().Segments // the oldest is being removed
		needed = len(segments) < 2 || segments[1].Before > base.Index
	}
	if needed {
		ps.checks.Failf(invariantRemovals, "%s removes %s, but a restart would begin at snapshot %d",
			ps.Replica.Name, name, base.Index)
	}
}
