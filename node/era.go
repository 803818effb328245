package node

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine/format"
)

// A cluster that is restored with its old flags has its old ids, as with etcd. So the network does
// not keep it apart from members that were not restored, or from another backup. Nor does raft: it
// takes two logs for the same if they have an entry of the same index and term.
//
// So each history has terms of its own, its era. A founded cluster is in era 0. The era of a
// restored one follows from the hash of its state. Raft carries it to all who join. members.md, "A
// cluster that is restored", has the rest.

const (
	// eraTerms is how many terms an era has: an election each second for 30 years.
	eraTerms = 1_000_000_000
	// eraMax keeps terms below 2^53, so that readers of JSON get them exactly.
	eraMax = 999_999
)

func eraOf(term uint64) uint64 { return term / eraTerms }

// eras keeps a member from taking part in another history than its own.
type eras struct {
	*core
	raft   *writableRaft
	writer *writer
	// apart counts the raft messages in a row that a member has sent from another era. Looked up,
	// never ranged over.
	apart map[port.MemberID]int
}

// enter takes a member into its era, if it starts for the first time with what WriteBeginning wrote.
// The member does this, and not the tool, so it does not matter which build has restored it.
func (e *eras) enter(r *wal.Recovered) {
	if r.HardState.GetTerm() != beganTerm || len(r.Entries) > 0 || !e.atBeginning() {
		return
	}
	self, term := uint64(e.config.ID), (1+e.machine.StateHash()%eraMax)*eraTerms
	// Raft takes over the higher term of any message, and has it written like any other.
	e.raft.step(&raftpb.Message{Type: raftpb.MsgAppResp.Enum(), From: &self, To: &self, Term: &term})
}

// atBeginning says whether the state is one of BeginWith. A founded cluster has an entry with the same
// index and term, but then it has no keys or users yet. A backup without any needs no era.
func (e *eras) atBeginning() bool {
	m := e.machine
	index, term := m.Applied()
	return term == beganTerm && index == uint64(len(m.Members()))+1 &&
		(m.Revision() > 1 || m.Format() > format.Oldest)
}

// apartMessagesMin is after how many messages a member of an earlier era is reported. An older
// build sends a few before it has heard of the era.
const apartMessagesMin = 4

// refuses says whether raft must not get a message: it would take this member, which has a history,
// into a later era. Messages of earlier eras do no harm, as their terms are lower. Raft answers them,
// and so an older build, which enters no era by itself, comes to this one.
func (e *eras) refuses(from port.MemberID, msg *raftpb.Message) bool {
	if msg.GetTerm() == 0 {
		return false // a question to the leader has no term
	}
	own := e.raft.BasicStatus().GetTerm()
	if eraOf(msg.GetTerm()) == eraOf(own) || e.writer.lastTerm <= firstTerm {
		delete(e.apart, from)
		return false
	}
	if e.apart == nil {
		e.apart = make(map[port.MemberID]int)
	}
	e.apart[from]++
	if n := e.apart[from]; n >= apartMessagesMin && isPowerOfTwo(n) { // ever more seldom
		e.log(port.Error, "refusing a member with another history: one of us was restored from a backup, and the other was not, or from another backup. "+
			"To restore the cluster, stop all members, and restore each from the same backup. To keep what the majority has, "+
			"start the odd member with an empty data directory and --repair-from-peers",
			"member", from, "its-term", msg.GetTerm(), "own-term", own, "this-member-was-restored", eraOf(own) > 0)
	}
	return msg.GetTerm() > own
}

// isApart says whether a member was last heard from another era. Then nothing that it says counts:
// its state differs, though it is not corrupt.
func (e *eras) isApart(id port.MemberID) bool { return e.apart[id] > 0 }
