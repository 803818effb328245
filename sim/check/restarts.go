package check

import (
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/sim/cluster"
)

// crashimage.go checks sampled copies of a disk. This file checks every real start, after any exit,
// failed start, damage or offline tool.

// savedSentState are the votes and acknowledgements that a member's disks must hold. They belong to
// the disks, not to the member: a wipe takes them away, and an old copy has those of its time.
type savedSentState struct {
	// latest is the record of the last process on these disks, or nil. That process was checked
	// against its predecessor, and began with the disks' contents, so it covers all earlier
	// processes.
	latest *replicas.SentState
}

// checkStart checks a member's recovered state against its earlier votes and acknowledgements.
func (ps *processState) checkStart() {
	found := storedState(ps.Member)
	disk := cluster.Local[savedSentState](ps.Replica)
	if disk.latest != nil {
		ps.checks.Violated(disk.latest.CheckRestart(uint64(ps.Replica.Peer.ID), found))
	}
	ps.sent = new(replicas.SentState)
	ps.sent.Started(found)
	disk.latest = ps.sent
}

// SaveSentState saves the votes and acknowledgements that a member's disks must hold. Call it when
// a stopped member's disks are copied, and call restore when the copy is put back.
func SaveSentState(s *cluster.Replica) (restore func()) {
	disk := cluster.Local[savedSentState](s)
	saved := *disk
	return func() { *disk = saved }
}

// ForgetSentState clears the votes and acknowledgements that a member's disks must hold. Call it
// when the member gets disks that it has not run on.
func ForgetSentState(s *cluster.Replica) { cluster.Local[savedSentState](s).latest = nil }
