package fault

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
)

// An old copy cannot always be detected (node/members.md), and may then break a promise that it has
// forgotten. This file is the whole exemption: the network loses exactly those messages by which it
// would. No check is switched off.

var markForgottenVote = mark.Rare("an undetected old copy would vote against a forgotten promise")

// forgotten is what a seat's member has promised on disks that were replaced by an old copy.
type forgotten struct {
	// term is the last one in which it has voted for a peer or known a leader, and end the latest end
	// of its log. Both are zero before the first old copy.
	term uint64
	end  wal.LogEnd
	// nextTerm is what term becomes at the next old copy.
	nextTerm uint64
}

// forget records that a member loses a log to an old copy. It returns the latest end that is lost.
func forget(r *Injector, s *cluster.Seat, had *wal.Summary) wal.LogEnd {
	f := cluster.Local[forgotten](s)
	f.term = f.nextTerm
	if had.End().Later(f.end) {
		f.end = had.End()
	}
	noteEvidence(r, s)
	return f.end
}

func listenToForgotten(r *Injector) {
	r.On.RoleChanged.Add(func(p *cluster.Process, s node.Standing) {
		if f := cluster.Local[forgotten](p.Seat); s.Leader != 0 {
			f.nextTerm = max(f.nextTerm, s.Term)
		}
	})
	r.On.Reconfigured.Add(func(p *cluster.Process, c cluster.Change) {
		if c.Newest && len(c.Voters) == 1 && c.Voters[0] == uint64(p.Seat.Peer.ID) {
			DisksOf(p.Seat).era++
		}
	})
	r.On.Sending.Add(func(m cluster.Message) bool {
		return cluster.Local[forgotten](m.From.Seat).losesSent(m.Payload)
	})
	r.On.Receiving.Add(func(p *cluster.Process, from port.MemberID, payload []byte) []byte {
		if cluster.Local[forgotten](p.Seat).losesReceived(r, p.Member, payload) {
			r.Story.Say("a message of %s is lost, as it would make %s break a forgotten promise",
				r.NameOf(from), p.Seat.Name)
			return nil
		}
		return payload
	})
}

// losesSent reports whether a message supports a leader that the member had seen deposed. It also
// records votes.
func (f *forgotten) losesSent(payload []byte) bool {
	if vote := check.RaftOf(payload, raftpb.MsgVoteResp); vote != nil && !vote.GetReject() {
		f.nextTerm = max(f.nextTerm, vote.GetTerm())
	}
	if f.term == 0 {
		return false
	}
	m := check.RaftOf(payload, raftpb.MsgAppResp, raftpb.MsgHeartbeatResp)
	return m != nil && m.GetTerm() < f.term
}

// losesReceived reports whether the member would accept a message only because it has forgotten.
func (f *forgotten) losesReceived(r *Injector, member *node.Member, payload []byte) bool {
	if f.term == 0 {
		return false
	}
	m := check.RaftOf(payload, raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgReadIndexResp,
		raftpb.MsgHeartbeat)
	switch m.GetType() {
	case raftpb.MsgVote:
		lost := f.forbids(m.GetTerm(), wal.LogEnd{Index: m.GetIndex(), Term: m.GetLogTerm()})
		markForgottenVote.HitIf(lost)
		return lost
	case raftpb.MsgVoteResp:
		last := member.Progress().Last
		own := wal.LogEnd{Index: last, Term: member.TermOf(last)}
		return !m.GetReject() && f.forbids(m.GetTerm(), own)
	case raftpb.MsgReadIndexResp:
		return m.GetTerm() < f.term // the two would count as a quorum
	case raftpb.MsgHeartbeat:
		// The leader trusts an acknowledgement of entries that the copy has from an earlier term.
		has := member.TermOf(m.GetCommit())
		want := r.checks.CommittedTerm(m.GetCommit())
		return has != 0 && want != 0 && has != want
	}
	return false
}

// forbids reports whether the member must not vote for a candidate, which may be itself.
func (f *forgotten) forbids(term uint64, candidate wal.LogEnd) bool {
	return term <= f.term || f.end.Later(candidate)
}
