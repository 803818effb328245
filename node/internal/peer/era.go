package peer

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/port"
)

// A cluster that is restored with its old flags keeps its old ids, as in etcd. So the network does
// not separate it from members that were not restored, or that were restored from another backup.
// Neither does Raft: it assumes that two logs match if they have an entry with the same index and
// term.
//
// Each history therefore has its own range of terms, its era. A bootstrapped cluster is in era 0.
// The era of a restored cluster is derived from the hash of its data. Raft carries it to every
// member that joins. See "A cluster that is restored" in node/members.md.

const (
	// foreignMessagesMin is the number of messages after which a peer of another era is logged. A
	// member that an older build has restored sends a few before it learns the era.
	foreignMessagesMin = 4
	// foreignTimeouts is the number of election timeouts for which a peer counts as being in
	// another era after its last message. A peer that stays there campaigns or sends heartbeats
	// more often than that. A peer that was restored again becomes a follower, and may stay silent.
	foreignTimeouts = 4
)

// eraFilter keeps a member from taking part in a history other than its own.
type eraFilter struct {
	env *core.Env
	log *raftlog.Log
	// foreign has the peers whose last message came from another era.
	foreign map[port.MemberID]foreignPeer // looked up, never ranged over
}

// foreignPeer is a peer in another era.
type foreignPeer struct {
	messages  int          // consecutive Raft messages from another era
	lastHeard port.Instant // when the last one arrived
}

// reject records the era of a message, and reports whether the message must be dropped because it
// would move this member, which has a history, to a later era.
//
// Messages of earlier eras are harmless, because their terms are lower. Raft responds to them,
// which moves a member that an older build has restored to this era.
func (f *eraFilter) reject(from port.MemberID, msg *raftpb.Message) bool {
	if msg.GetTerm() == 0 {
		return false // a request that is forwarded to the leader has no term
	}
	own := f.env.Raft().BasicStatus().GetTerm()
	if core.EraOf(msg.GetTerm()) == core.EraOf(own) || f.log.LastTerm() <= core.FirstTerm {
		delete(f.foreign, from)
		return false
	}
	if f.foreign == nil {
		f.foreign = make(map[port.MemberID]foreignPeer)
	}
	n := f.foreign[from].messages + 1
	f.foreign[from] = foreignPeer{n, f.env.Now()}
	if n >= foreignMessagesMin && core.IsPowerOfTwo(n) { // log with exponential backoff
		f.env.Log(port.Error, "rejecting a peer with a different history: only one of the two "+
			"members was restored from a backup, or they were restored from different backups. "+
			"To restore the cluster, stop all members, and restore each from the same backup, "+
			"with the same version of detcdutl. To keep the majority's data, start the diverged "+
			"member with an empty data directory and --repair-from-peers (see "+
			"docs/disaster-recovery.md#replace-a-member)",
			"member", from, "its-term", msg.GetTerm(), "own-term", own,
			"this-member-was-restored", core.EraOf(own) > 0)
	}
	return msg.GetTerm() > own
}

// isForeign reports whether a peer has recently sent a message from another era. Its other messages
// must then be ignored: its state differs from this member's without being corrupt.
func (f *eraFilter) isForeign(id port.MemberID) bool {
	p, ok := f.foreign[id]
	return ok && f.env.Now().Sub(p.lastHeard) < foreignTimeouts*f.env.ElectionTimeout()
}
