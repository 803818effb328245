package check

import (
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/sim/cluster"
)

// whatif.go checks sampled copies of a disk. This file checks every real start, whatever ended the
// run before it, and whatever failed starts, damage or offline tools came in between.

// diskPromises are the votes and acknowledgements that a seat's disks must hold. They belong to the
// disks, not to the member: a wipe takes them away, and an old copy has those of its time.
type diskPromises struct {
	// latest is the last run on these disks, or nil. It was checked against the run before it, and
	// began with all that it found, so it covers all earlier runs.
	latest *replicas.Promised
}

// checkStart checks what a member has found on its disks against its earlier runs.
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

// SavePromises returns a function that resets a seat's promises to those of now. Call it when the
// disks of a stopped member are copied, and call the function when the copy is put back.
func SavePromises(s *cluster.Seat) (restore func()) {
	disk := cluster.Local[diskPromises](s)
	saved := *disk
	return func() { *disk = saved }
}

// ForgetPromises is called when a seat's disks are replaced by ones that its member has not run on.
func ForgetPromises(s *cluster.Seat) { cluster.Local[diskPromises](s).latest = nil }
