package check

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// A member may remove a value file only if nothing references it. The check finds the references
// (roots) independently, at the time of the removal, because the read that would fail may never
// happen.

const invariantRoots = "no file goes that something leads to"

// rootState tracks the references to a process's value files.
type rootState struct {
	// removed has the files that this process has removed.
	removed map[uint32]bool
	// created is the last file that it has created, at createdAt.
	created   string
	createdAt time.Duration
	// snapshotFiles caches the files that each snapshot references. It is never iterated.
	snapshotFiles map[snapshot.Info][]uint32
	// slowView, unless nil, is pinned by a slow reader until slowUntil.
	slowView  *statemachine.View
	slowUntil time.Duration
}

// checkedDisk checks the operations on a member's snapshots and value files.
type checkedDisk struct {
	port.Disk
	owner *processState
}

// isFailedRescue reports whether a removal only discards the copy of a deleted value file, which
// the member has just failed to restore from its open descriptor.
func (ps *processState) isFailedRescue(name string) bool {
	return ps.Replica.ValuesDamaged && ps.roots.created == name &&
		ps.roots.createdAt == ps.checks.World.Now()
}

// Remove implements port.Disk. Removals during startup are not checked.
func (d checkedDisk) Remove(name string) error {
	ps := d.owner
	if number, ok := valueFileNumber(name); ok && ps.Member != nil && !ps.isFailedRescue(name) {
		if root := ps.findRoot(number); root != "" {
			ps.checks.Failf(invariantRoots, "%s removes %s, though %s has values there", ps.Replica.Name, name, root)
		}
		if ps.roots.removed == nil {
			ps.roots.removed = map[uint32]bool{}
		}
		ps.roots.removed[number] = true
	}
	return d.Disk.Remove(name)
}

// Rename implements port.Disk. A finished snapshot must reference no removed file. That detects the
// removal of a file that a snapshot transfer or a pending write of values still needed.
func (d checkedDisk) Rename(from, to string) error {
	ps := d.owner
	if err := d.Disk.Rename(from, to); err != nil || !strings.HasPrefix(to, "snap-") {
		return err
	}
	ps.roots.snapshotFiles = nil // it may have replaced another snapshot
	current, _ := ps.Replica.Host.Disk("snap").Peek()
	for _, snap := range listSnapshots(current) {
		if snap.Name != to {
			continue
		}
		files, _ := snapshot.Files(current, snap.Index, snap.Term, format.Newest) // see referencedFiles
		if i := slices.IndexFunc(files, func(n uint32) bool { return ps.roots.removed[n] }); i >= 0 {
			ps.checks.Failf(invariantRoots, "%s has removed %s, but %s references it", ps.Replica.Name, values.Name(files[i]), to)
		}
	}
	return nil
}

func valueFileNumber(name string) (number uint32, ok bool) {
	if !IsValueFile(name) {
		return 0, false
	}
	_, err := fmt.Sscanf(name, ValuePrefix+"%x", &number)
	return number, err == nil
}

func listSnapshots(d port.Disk) []snapshot.Info {
	all, _ := snapshot.List(d) // never fails
	return all
}

// findRoot describes something that references a file, or returns "".
func (ps *processState) findRoot(number uint32) string {
	v := ps.Member.AcquireView()
	defer v.Release()
	if len(v.Extents(number)) > 0 {
		return "its state"
	}
	if slow := ps.roots.slowView; slow != nil && len(slow.Extents(number)) > 0 {
		return "a view in use"
	}
	current, durable := ps.Replica.Host.Disk("snap").Peek()
	for _, snap := range listSnapshots(current) {
		if slices.Contains(ps.referencedFiles(current, snap), number) {
			return snap.Name
		}
	}
	for _, snap := range listSnapshots(durable) {
		if slices.Contains(ps.referencedFiles(durable, snap), number) {
			return snap.Name + ", as it may be after a power loss,"
		}
	}
	return ""
}

// referencedFiles returns the value files that a snapshot references, up to the first damage in it.
func (ps *processState) referencedFiles(d port.Disk, snap snapshot.Info) []uint32 {
	files, known := ps.roots.snapshotFiles[snap]
	if !known {
		files, _ = snapshot.Files(d, snap.Index, snap.Term, format.Newest)
		if ps.roots.snapshotFiles == nil {
			ps.roots.snapshotFiles = map[snapshot.Info][]uint32{}
		}
		ps.roots.snapshotFiles[snap] = files
	}
	return files
}

// AddSlowReaders pins views for seconds, as a backup does, while their member receives a snapshot.
func (c *Checks) AddSlowReaders() { c.slowReadRNG = c.World.Stream("slow readers") }

// maybeStartSlowRead sometimes pins a view when a snapshot chunk arrives.
func (ps *processState) maybeStartSlowRead(payload []byte) {
	c := ps.checks
	if c.slowReadRNG == nil || c.Healed || ps.roots.slowView != nil || wire.MessageKind(payload) != "chunk" {
		return
	}
	if c.slowReadRNG.Permille(500) {
		ps.roots.slowView = ps.Member.AcquireView()
		ps.roots.slowUntil = c.World.Now() + c.slowReadRNG.Duration(time.Second, 8*time.Second)
	}
}

// maybeEndSlowRead releases the view at its deadline, or when the faults end.
func (ps *processState) maybeEndSlowRead() {
	if c := ps.checks; ps.roots.slowView != nil && (c.Healed || c.World.Now() >= ps.roots.slowUntil) {
		ps.roots.slowView.Release()
		ps.roots.slowView = nil
	}
}
