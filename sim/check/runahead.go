package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
)

// A member applies committed entries before its own fsync. This file checks what must hold instead
// of "applied implies durable here". It follows each WAL write from its start to its end, so it
// does not depend on what a member believes to be durable, or on what it acknowledges.

const (
	promiseQuorum   = "an applied entry is durable on a quorum"
	promiseBarrier  = "a membership change or format upgrade is durable before it is applied"
	promiseSnapshot = "a snapshot is never ahead of its WAL"
	promiseRunAhead = "a member runs ahead of its disk by a bounded amount"
)

// walProgress is what one run of a member has made durable.
type walProgress struct {
	// writing is the last entry of the write in flight, and synced that of the last finished one.
	writing, synced wal.LogEnd
	// committedAtStart is the commit index that the run began with. An operator's recovery may have
	// set it without a quorum.
	committedAtStart uint64
}

func (c *Checks) listenToRunAhead() {
	c.On.Started.Add(func(p *cluster.Process) {
		r := c.lifeOf(p)
		last := p.Member.Progress().Last
		r.wal.committedAtStart = p.Member.CommitIndex()
		r.synced(wal.LogEnd{Index: last, Term: p.Member.TermOf(last)})
	})
	c.On.Writing.Add(func(p *cluster.Process, _, last uint64, durable bool) {
		r := c.lifeOf(p)
		if durable {
			r.synced(r.wal.writing)
			return
		}
		r.wal.writing = wal.LogEnd{Index: last, Term: p.Member.TermOf(last)}
	})
	c.On.Installed.Add(func(p *cluster.Process, s node.StateMark) {
		r := c.lifeOf(p)
		r.checkSnapshotRecorded(s.Index)
		if end := r.wal.synced; s.Index > end.Index || c.CommittedTerm(s.Index) > end.Term {
			r.synced(wal.LogEnd{Index: s.Index, Term: c.CommittedTerm(s.Index)})
		}
	})
	c.On.Reconfigured.Add(func(p *cluster.Process, change cluster.Change) {
		if r := c.lifeOf(p); r.applies.Index == change.Index {
			r.checkBarrier()
		}
	})
}

// synced records the end of a member's durable log. A later wipe does not undo that: the entries
// were durable when the member acknowledged them.
func (r *life) synced(end wal.LogEnd) {
	r.wal.synced = end
	id := uint64(r.Seat.Peer.ID)
	if ends := r.checks.steps.durableEnds; end.Later(ends[id]) {
		ends[id] = end
	}
}

// hasSynced reports whether an applied entry is in the member's durable log.
func (r *life) hasSynced(index, term uint64) bool {
	end := r.wal.synced
	return index <= end.Index && term <= end.Term
}

// checkCommit checks a leader's commit index against the voters that it has applied. It is called
// before each entry is applied and after each turn, so those are the voters that committed it.
func (r *life) checkCommit(applied uint64) {
	c := r.checks
	if r.Member == nil || r.Role != node.Leader || applied == 0 {
		return
	}
	index := r.Member.CommitIndex()
	if index <= max(c.steps.onQuorum, r.wal.committedAtStart) || r.Member.TermOf(index) != r.Term {
		return
	}
	c.steps.onQuorum = index
	r.requireQuorum(wal.LogEnd{Index: index, Term: r.Term}, c.Rosters.At(applied))
}

// checkFirstApply checks an entry that checkCommit has not covered, as when its leader stepped down
// in the same turn. That leader may not have applied the last membership change.
func (r *life) checkFirstApply(e node.LogEntry) {
	c := r.checks
	_, elected := c.steps.electedAt[e.Term]
	recovered := !elected ||
		verdict.ForcedCommit.If(&c.Counts, r.Member == nil || e.Index <= r.wal.committedAtStart)
	entry := wal.LogEnd{Index: e.Index, Term: e.Term}
	if before := c.Rosters.Previous(); e.Index > c.steps.onQuorum && !recovered &&
		len(c.holders(entry, before)) <= len(before.Voters)/2 {
		r.requireQuorum(entry, c.Rosters.Now())
	}
}

func (r *life) requireQuorum(entry wal.LogEnd, roster replicas.Roster) {
	if holders := r.checks.holders(entry, roster); len(holders) <= len(roster.Voters)/2 {
		r.failAt(entry.Index, promiseQuorum, "takes entry %d of term %d for committed. Of the "+
			"voters %x, only %x have fsynced it", entry.Index, entry.Term, roster.Voters, holders)
	}
}

// holders returns the voters that have fsynced an entry. A log of a later term counts, since one
// write may both add the entry and replace it, and Raft then acknowledges it.
func (c *Checks) holders(entry wal.LogEnd, roster replicas.Roster) []uint64 {
	return slices.DeleteFunc(slices.Clone(roster.Voters), func(id uint64) bool {
		return entry.Later(c.steps.durableEnds[id])
	})
}

// checkBarrier checks the entry being applied, which changes the members or the format.
func (r *life) checkBarrier() {
	offline := r.Member == nil // a tool applies what it has read from the WAL
	if e := r.applies; !offline && !r.hasSynced(e.Index, e.Term) {
		r.failAt(e.Index, promiseBarrier, "applies entry %d, and has fsynced its WAL up to entry "+
			"%d", e.Index, r.wal.synced.Index)
	}
}

// checkOwnSnapshot checks a snapshot file that the member begins to write.
func (r *life) checkOwnSnapshot(name string) {
	var index, term uint64
	if _, err := fmt.Sscanf(name, "snap-%16x-%16x", &index, &term); err != nil {
		panic(fmt.Sprintf("check: unexpected name of a snapshot: %s: %v", name, err))
	}
	if index > r.wal.committedAtStart && !r.hasSynced(index, term) {
		r.failAt(index, promiseSnapshot, "writes a snapshot of entry %d, and has fsynced its WAL "+
			"up to entry %d", index, r.wal.synced.Index)
	}
}

// checkSnapshotRecorded checks that the WAL on disk reaches a snapshot that is being installed. It
// skips a WAL that a fault has damaged.
func (r *life) checkSnapshotRecorded(index uint64) {
	about, err := wal.Verify(r.Seat.Host.Disk("wal").Durable())
	if err == nil && about.End().Index < index {
		r.failAt(index, promiseSnapshot, "installs a snapshot of entry %d, and its WAL ends with "+
			"entry %d", index, about.End().Index)
	}
}

// checkRunAhead checks, after a turn, how much the member has applied and not fsynced.
func (r *life) checkRunAhead() {
	c := r.checks
	limit := cmp.Or(c.Setup.Node.Limits.RunAheadBytes, 32<<20)
	bytes := 0
	const entryOverhead = 64
	i := min(r.reached, uint64(len(c.turns.sizes)))
	for ; i > r.wal.committedAtStart && !r.hasSynced(i, c.CommittedTerm(i)); i-- {
		bytes += c.turns.sizes[i-1] + entryOverhead
	}
	if bytes > limit {
		r.failAt(r.reached, promiseRunAhead, "has applied entry %d, and fsynced entry %d: that is "+
			"%d bytes, and the limit is %d", r.reached, r.wal.synced.Index, bytes, limit)
	}
}

func (r *life) failAt(index uint64, promise, format string, args ...any) {
	r.checks.Fail(&cluster.Failure{
		Promise: promise,
		Story:   r.Seat.Name + " " + fmt.Sprintf(format, args...),
		Subject: linearizability.Subject{
			Members: []uint64{uint64(r.Seat.Peer.ID)},
			Entries: []uint64{index},
		},
	})
}
