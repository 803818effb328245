package check

import (
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// A WAL segment or snapshot that is removed too early does harm only if the member crashes before
// its next snapshot. So each removal is checked against what a restart would need at that moment,
// and what a point-in-time recovery would. Likewise a file must be durable before it gets its name.

const (
	invariantRemovals  = "a member removes no file that a restart needs"
	invariantRetention = "a member removes no file within its retention"
	invariantRenames   = "a file is fsynced before it gets its name"
)

func (c *Checks) addRemovalChecks() {
	c.On.Wiring.Add(func(p *cluster.Process, ports *node.Ports) {
		ps, host := c.stateOf(p), p.Replica.Host
		ports.WALDisk = removalCheckedDisk{ports.WALDisk, host.Disk("wal"), ps}
		ports.SnapshotDisk = removalCheckedDisk{ports.SnapshotDisk, host.Disk("snap"), ps}
	})
}

// removalCheckedDisk checks a member's removals and renames, also those of its start.
type removalCheckedDisk struct {
	port.Disk
	simulated *world.Disk
	owner     *processState
}

// Remove implements port.Disk.
func (d removalCheckedDisk) Remove(name string) error {
	ps, s := d.owner, d.owner.Replica
	isData := strings.HasPrefix(name, "wal-") || strings.HasPrefix(name, "snap-")
	damaged := s.MayBeDamaged || s.FoundDamage || s.ValuesDamaged || Defective(s)
	if isData && !strings.HasSuffix(name, ".tmp") && !damaged {
		mark.Unrecorded(func() {
			ps.checkRemoval(name)
			ps.checkRetention(name)
		})
	}
	if err := d.Disk.Remove(name); err != nil {
		return err
	}
	ps.afterFileStep("remove", name)
	return nil
}

// Rename implements port.Disk.
func (d removalCheckedDisk) Rename(from, to string) error {
	ps := d.owner
	// A file of an old format is renamed in place, and is as durable as before.
	if !strings.HasSuffix(from, ".log") && d.simulated.Unsynced(from) {
		ps.checks.Failf(invariantRenames, "%s renames %s to %s", ps.Replica, from, to)
	}
	if err := d.Disk.Rename(from, to); err != nil {
		return err
	}
	ps.afterFileStep("rename", to)
	return nil
}

// diskWithout lists all files of a disk but one.
type diskWithout struct {
	port.Disk
	name string
}

// List implements port.Disk.
func (d diskWithout) List() ([]string, error) {
	names, err := d.Disk.List()
	return slices.DeleteFunc(names, func(name string) bool { return name == d.name }), err
}

// checkRemoval reads the durable files that would remain. They must hold the snapshot that the WAL
// names, and all later entries.
func (ps *processState) checkRemoval(name string) {
	s := ps.Replica
	_, log := s.Host.Disk("wal").Peek()
	rest, err := wal.Verify(diskWithout{log, name})
	if err != nil {
		ps.checks.Failf(invariantRemovals, "%s removes %s, and the rest of its durable WAL is "+
			"unreadable: %v", s, name, err)
		return
	}
	skips.Removals.Pass(&ps.checks.Counts)
	_, snapshots := s.Host.Disk("snap").Peek()
	names, _ := diskWithout{snapshots, name}.List() // never fails
	base := rest.Snapshot
	if base.Index > 0 && !slices.Contains(names, snapshot.Name(base.Index, base.Term)) ||
		base.Index+rest.Entries != rest.LastIndex {
		ps.checks.Failf(invariantRemovals, "%s removes %s, but a restart would begin at snapshot %d",
			s, name, base.Index)
	}
}

// checkRetention checks that the states which a removal makes unrecoverable are older than
// Config.RetainLog demands. A full disk or a peer's snapshot cuts the history short.
func (ps *processState) checkRetention(name string) {
	c, s := ps.checks, ps.Replica
	retention := c.Setup.Node.RetainLog.For
	if retention == 0 || ps.Member == nil || s.Host.Disk("wal").WasFilled() ||
		s.Host.Disk("snap").WasFilled() {
		return
	}
	segments := ps.Member.WALSegments()
	if strings.HasPrefix(name, "wal-") && len(segments) > 1 {
		segments = segments[1:] // the oldest is being removed
	}
	disk, _ := s.Host.Disk("snap").Peek()
	snapshots := listSnapshots(diskWithout{disk, name})
	i := slices.IndexFunc(snapshots, func(file snapshot.Info) bool {
		return file.Index >= segments[0].Before
	})
	if segments[0].Before == 0 || i < 0 {
		return // the WAL is complete, or checkRemoval has failed
	}
	lost := snapshots[i].Index - 1
	if lost <= s.Installed || lost >= c.Next || c.First[lost-1].Stamp == 0 {
		return // the member has not applied that entry in this run
	}
	age := c.World.Now() - time.Duration(c.First[lost-1].Time)
	if age+s.ClockSpread() < retention {
		ps.failAt(lost, invariantRetention, "removes %s, and cannot restore entry %d. That was "+
			"applied %v ago, and the retention is %v", name, lost, age, retention)
	}
}
