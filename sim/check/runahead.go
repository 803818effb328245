package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
)

// A member applies committed entries before its own fsync. This file checks the invariants that
// replace "applied implies locally durable". It follows each WAL write from start to end, so it
// does not rely on a member's bookkeeping or acknowledgements.

const (
	invariantQuorum   = "an applied entry is durable on a quorum"
	invariantBarrier  = "a membership change or format upgrade is durable before it is applied"
	invariantSnapshot = "a snapshot is never ahead of its WAL"
	invariantRunAhead = "a member runs ahead of its disk by a bounded amount"
)

// walProgress is the durable part of one process's WAL.
type walProgress struct {
	// synced is the last entry of the last finished write. writing is that of the write in flight,
	// or equals synced.
	writing, synced wal.LogEnd
	// committedAtStart is the process's initial commit index. An operator's recovery may have set
	// it without a quorum.
	committedAtStart uint64
}

func (c *Checks) addRunAheadChecks() {
	c.On.Started.Add(func(p *cluster.Process) {
		ps := c.stateOf(p)
		last := p.Member.Progress().Last
		ps.wal.committedAtStart = p.Member.CommitIndex()
		ps.recordSynced(wal.LogEnd{Index: last, Term: p.Member.TermOf(last)})
	})
	c.On.Writing.Add(func(p *cluster.Process, _, last uint64, durable bool) {
		ps := c.stateOf(p)
		if durable {
			ps.recordSynced(ps.wal.writing)
			return
		}
		ps.wal.writing = wal.LogEnd{Index: last, Term: p.Member.TermOf(last)}
	})
	c.On.Installed.Add(func(p *cluster.Process, s core.IndexedHash) {
		ps := c.stateOf(p)
		ps.checkSnapshotRecorded(s.Index)
		if end := ps.wal.synced; s.Index > end.Index || c.CommittedTerm(s.Index) > end.Term {
			ps.recordSynced(wal.LogEnd{Index: s.Index, Term: c.CommittedTerm(s.Index)})
		}
	})
	c.On.Reconfigured.Add(func(p *cluster.Process, change cluster.Change) {
		if ps := c.stateOf(p); ps.applying.Index == change.Index {
			ps.checkBarrier()
		}
	})
}

// recordSynced records the end of a member's durable log. A later wipe does not undo that: the
// entries were durable when the member acknowledged them.
func (ps *processState) recordSynced(end wal.LogEnd) {
	ps.wal.synced = end
	ps.wal.writing = end
	id := uint64(ps.Replica.Peer.ID)
	if ends := ps.checks.steps.durableEnds; end.After(ends[id]) {
		ends[id] = end
	}
}

// hasSynced reports whether an applied entry is in the member's durable log.
func (ps *processState) hasSynced(index, term uint64) bool {
	end := ps.wal.synced
	return index <= end.Index && term <= end.Term
}

// checkCommit checks a leader's commit index against the voters in its applied configuration. It is
// called before each entry is applied and after each turn, so those are the voters that committed
// it.
func (ps *processState) checkCommit(applied uint64) {
	c := ps.checks
	if ps.Member == nil || ps.Role != core.Leader || applied == 0 {
		return
	}
	index := ps.Member.CommitIndex()
	if index <= max(c.steps.onQuorum, ps.wal.committedAtStart) || ps.Member.TermOf(index) != ps.Term {
		return
	}
	c.steps.onQuorum = index
	ps.requireQuorum(wal.LogEnd{Index: index, Term: ps.Term}, c.Memberships.At(applied))
}

// checkFirstApply checks an entry that checkCommit has not covered, as when its leader stepped down
// in the same turn. That leader may not have applied the last membership change.
func (ps *processState) checkFirstApply(e core.LogEntry) {
	c := ps.checks
	_, elected := c.steps.electedAt[e.Term]
	recovered := !elected ||
		skips.ForcedCommit.If(&c.Counts, ps.Member == nil || e.Index <= ps.wal.committedAtStart)
	entry := wal.LogEnd{Index: e.Index, Term: e.Term}
	if before := c.Memberships.Previous(); e.Index > c.steps.onQuorum && !recovered &&
		len(c.holders(entry, before)) <= len(before.Voters)/2 {
		ps.requireQuorum(entry, c.Memberships.Current())
	}
}

func (ps *processState) requireQuorum(entry wal.LogEnd, roster replicas.Membership) {
	if holders := ps.checks.holders(entry, roster); len(holders) <= len(roster.Voters)/2 {
		ps.failAt(entry.Index, invariantQuorum, "considers entry %d of term %d committed. Of the "+
			"voters %x, only %x have fsynced it", entry.Index, entry.Term, roster.Voters, holders)
	}
}

// holders returns the voters that have fsynced an entry. A log of a later term counts, since one
// write may both add the entry and replace it, and Raft then acknowledges it.
func (c *Checks) holders(entry wal.LogEnd, roster replicas.Membership) []uint64 {
	return slices.DeleteFunc(slices.Clone(roster.Voters), func(id uint64) bool {
		return entry.After(c.steps.durableEnds[id])
	})
}

// checkBarrier checks that the current entry, a membership change or format upgrade, is locally
// durable.
func (ps *processState) checkBarrier() {
	offline := ps.Member == nil // an offline tool replays the WAL
	if e := ps.applying; !offline && !ps.hasSynced(e.Index, e.Term) {
		ps.failAt(e.Index, invariantBarrier, "applies entry %d, and has fsynced its WAL up to entry "+
			"%d", e.Index, ps.wal.synced.Index)
	}
}

// checkOwnSnapshot checks a snapshot file that the member begins to write.
func (ps *processState) checkOwnSnapshot(name string) {
	var index, term uint64
	if _, err := fmt.Sscanf(name, "snap-%16x-%16x", &index, &term); err != nil {
		panic(fmt.Sprintf("check: unexpected name of a snapshot: %s: %v", name, err))
	}
	if index > ps.wal.committedAtStart && !ps.hasSynced(index, term) {
		ps.failAt(index, invariantSnapshot, "writes a snapshot of entry %d, and has fsynced its WAL "+
			"up to entry %d", index, ps.wal.synced.Index)
	}
}

// checkSnapshotRecorded checks that the WAL on disk reaches a snapshot that is being installed. It
// skips a WAL that a fault has damaged.
func (ps *processState) checkSnapshotRecorded(index uint64) {
	summary, err := wal.Verify(ps.Replica.Host.Disk("wal").Durable())
	if err == nil && summary.End().Index < index {
		ps.failAt(index, invariantSnapshot, "installs a snapshot of entry %d, and its WAL ends with "+
			"entry %d", index, summary.End().Index)
	}
}

// checkRunAhead checks, after a turn, how much the member has applied and not fsynced.
func (ps *processState) checkRunAhead() {
	c := ps.checks
	limit := cmp.Or(c.Setup.Node.Limits.RunAheadBytes, 32<<20)
	bytes := 0
	const entryOverhead = 64
	i := min(ps.applied, uint64(len(c.sendQueue.sizes)))
	for ; i > ps.wal.committedAtStart && !ps.hasSynced(i, c.CommittedTerm(i)); i-- {
		bytes += c.sendQueue.sizes[i-1] + entryOverhead
	}
	if bytes > limit {
		ps.failAt(ps.applied, invariantRunAhead, "has applied entry %d, and fsynced entry %d: that is "+
			"%d bytes, and the limit is %d", ps.applied, ps.wal.synced.Index, bytes, limit)
	}
}

func (ps *processState) failAt(index uint64, invariant, format string, args ...any) {
	ps.checks.Fail(&cluster.Failure{
		Invariant: invariant,
		Message:   ps.Replica.Name + " " + fmt.Sprintf(format, args...),
		Subject: observed.Subject{
			Members: []uint64{uint64(ps.Replica.Peer.ID)},
			Entries: []uint64{index},
		},
	})
}
