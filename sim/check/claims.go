package check

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/statemachine/format"
)

// A member acts on its own bookkeeping, and reports it in metrics. A wrong figure seldom has a
// consequence within a run, so this file compares the figures with the simulated disk.

const invariantClaims = "a member's claims about its disk are true"

// largeStore is the number of live keys above which a run counts as large.
const largeStore = 2000

// claims is the per-process state of these checks.
type claims struct {
	checkedAt time.Duration
	snapshot  uint64
	applied   uint64
	wasFull   bool
}

// checkClaims checks a member's status, once per tick.
func (ps *processState) checkClaims() {
	c, s := ps.checks, ps.Replica
	// A disk may be full for less than a tick.
	ps.claims.wasFull = ps.claims.wasFull || s.Host.Disk("snap").Bounded()
	if ps.Failed || c.World.Now() < ps.claims.checkedAt+c.Setup.Ticks(1) {
		return
	}
	ps.claims.checkedAt = c.World.Now()
	v := ps.Member.AcquireView()
	defer v.Release()
	if v.Keys() > largeStore {
		c.Counts.LargeRuns = 1
	}

	if v.Format() >= format.SigningKeys && len(v.TokenKey()) > 0 {
		c.Failf("no backup holds a secret that makes a token", "%s has one in its state", s.Name)
	}

	status := ps.Member.Status()
	ps.checkReplayBytes(&status)
	faulty := s.Refusals() > s.RefusalsAtStart || s.MayBeDamaged || s.ValuesDamaged || s.FoundDamage
	switch {
	case status.SnapshotsFailed > 0 && !faulty && !ps.claims.wasFull && !Defective(s):
		c.Failf(invariantClaims, "%s reports a failed snapshot, but no I/O has failed", s.Name)
	case s.Reads != 0 && status.Format > s.Reads:
		c.Failf("an older build refuses a newer format", "%s reads format %d, and runs on format %d",
			s.Name, s.Reads, status.Format)
	case status.SnapshotIndex > ps.claims.snapshot:
		ps.claims.snapshot = status.SnapshotIndex
		skips.SnapshotClaim.Pass(&c.Counts)
		_, durable := s.Host.Disk("snap").Peek()
		covers := func(file snapshot.Info) bool { return file.Index >= status.SnapshotIndex }
		if !slices.ContainsFunc(listSnapshots(durable), covers) {
			ps.failAt(status.SnapshotIndex, invariantClaims,
				"reports a snapshot of entry %d, which is not durable", status.SnapshotIndex)
		}
	}
}

// checkReplayBytes compares the count that makes a snapshot due with the entries since the last.
func (ps *processState) checkReplayBytes(status *node.Status) {
	sizes := ps.checks.sendQueue.sizes
	if status.Applied == ps.claims.applied || status.Applied > uint64(len(sizes)) ||
		status.Installing || ps.Replica.WrongFrom > 0 {
		return
	}
	ps.claims.applied = status.Applied
	// The newest entries are enough, and bound the cost.
	from := max(status.SnapshotIndex, status.Applied-min(status.Applied, 200))
	var bytes int64
	for _, size := range sizes[min(from, status.Applied):status.Applied] {
		bytes += int64(size)
	}
	if counted := ps.Member.FileAccounting().ReplayBytes; counted < bytes {
		ps.checks.Failf(invariantClaims, "%s counts %d bytes since its snapshot, and has applied %d",
			ps.Replica.Name, counted, bytes)
	}
}

// checkSyncedClaim compares a member's fsynced index with an image of its disks after a power loss.
func (ps *processState) checkSyncedClaim(image *node.Member) {
	skips.SyncClaim.Pass(&ps.checks.Counts)
	status := ps.Member.Status()
	if synced, last := status.Applied-status.Unsynced, image.Progress().Last; last < synced {
		ps.failAt(synced, invariantClaims, "reports entry %d as fsynced; its WAL ends at %d",
			synced, last)
	}
}
