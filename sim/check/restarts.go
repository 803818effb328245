package check

import (
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/sim/cluster"
)

// crashimage.go checks sampled copies of a disk. This file checks every real start, after any exit,
// failed start, damage or offline tool.

// diskPromises are the votes and acknowledgements that a member's disks must hold. They belong to
// the disks, not to the member: a wipe takes them away, and an old copy has those of its time.
type diskPromises struct {
	// latest is the record of the last process on these disks, or nil. That process was checked
	// against its predecessor, and began with the disks' contents, so it covers all earlier
	// processes.
	latest *replicas.Promised
}

// checkStart checks a member's recovered state against its earlier votes and acknowledgements.
func (ps *processState) checkStart() {
	found := storedState(ps.Member)
	disk := cluster.Local[diskPromises](ps.Seat)
	if disk.latest != nil {
		ps.checks.Violated(disk.latest.CheckRestart(uint64(ps.Seat.Peer.ID), found))
	}
	ps.promised = new(replicas.Promised)
	ps.promised.Started(found)
	disk.latest = ps.promised
}

// SavePromises saves the votes and acknowledgements that a member's disks must hold. Call it when a
// stopped member's disks are copied, and call restore when the copy is put back.
func SavePromises(s *cluster.Seat) (restore func()) {
	disk := cluster.Local[diskPromises](s)
	saved := *disk
	return func() { *disk = saved }
}

// ForgetPromises clears the votes and acknowledgements that a member's disks must hold. Call it
// when the member gets disks that it has not run on.
func ForgetPromises(s *cluster.Seat) { cluster.Local[diskPromises](s).latest = nil }
