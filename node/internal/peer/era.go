package peer

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/port"
)

// A cluster that is restored with its old flags has its old ids, as with etcd. So the network does
// not keep it apart from members that were not restored, or from another backup. Nor does raft: it
// takes two logs for the same if they have an entry of the same index and term.
//
// So each history has terms of its own, its era. A founded cluster is in era 0. The era of a
// restored one follows from the hash of its data. Raft carries it to all who join. members.md, "A
// cluster that is restored", has the rest.

// eras keeps a member from taking part in another history than its own.
type eras struct {
	env    *core.Env
	writer *raftlog.Log
	// apart has the members that were last heard from another era. Looked up, never ranged over.
	apart map[port.MemberID]stranger
}

// stranger is a member of another era.
type stranger struct {
	messages int          // of raft, in a row
	heard    port.Instant // when the last one came
}

// apartMessagesMin is after how many messages a member of an earlier era is reported. One
// that an older build has restored sends a few before it has heard of the era.
const apartMessagesMin = 4

// refuses says whether raft must not get a message: it would take this member, which has a history,
// into a later era. Messages of earlier eras do no harm, as their terms are lower. Raft answers them,
// and so a member that an older build has restored comes to this era.
func (e *eras) refuses(from port.MemberID, msg *raftpb.Message) bool {
	if msg.GetTerm() == 0 {
		return false // a question to the leader has no term
	}
	own := e.env.Raft().BasicStatus().GetTerm()
	if core.EraOf(msg.GetTerm()) == core.EraOf(own) || e.writer.LastTerm() <= core.FirstTerm {
		delete(e.apart, from)
		return false
	}
	if e.apart == nil {
		e.apart = make(map[port.MemberID]stranger)
	}
	n := e.apart[from].messages + 1
	e.apart[from] = stranger{n, e.env.Now()}
	if n >= apartMessagesMin && core.IsPowerOfTwo(n) { // ever more seldom
		e.env.Log(port.Error, "rejecting a peer with a different history: only one of the two "+
			"members was restored from a backup, or they were restored from different backups. "+
			"To restore the cluster, stop all members, and restore each from the same backup, "+
			"with the same version of detcdutl. To keep the majority's data, start the diverged "+
			"member with an empty data directory and --repair-from-peers (see "+
			"docs/disaster-recovery.md#replace-a-member)",
			"member", from, "its-term", msg.GetTerm(), "own-term", own, "this-member-was-restored", core.EraOf(own) > 0)
	}
	return msg.GetTerm() > own
}

// apartTimeouts is for how many election timeouts a member counts as one of another era. One that
// still is asks for votes more often, or leads. One that was restored again follows in silence.
const apartTimeouts = 4

// isApart says whether a member was lately heard from another era. Then nothing that it says counts:
// its state differs, though it is not corrupt.
func (e *eras) isApart(id port.MemberID) bool {
	s, ok := e.apart[id]
	return ok && e.env.Now().Sub(s.heard) < apartTimeouts*e.env.ElectionTimeout()
}
