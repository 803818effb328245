package check

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file has the invariants that are checked at each step: when a member ends a turn, sends a
// message, or updates its peers. Those that a member can check itself are in node/assert.go.

// stepState is their cluster-wide state. Its maps are never iterated.
type stepState struct {
	commits replicas.Commits
	// lastEmptyTerm is the term of the last entry without data.
	lastEmptyTerm uint64
	// electedAt is when each term got its leader, and sentAt when a batch was last sent to one, by
	// its hash. proposedAt is the later of the two for each committed batch, by its index.
	electedAt, sentAt, proposedAt map[uint64]int64
	// departing has the removed members whose farewell is not committed yet. That entry shows that
	// a quorum knows of the removal (node/members.md).
	departing map[uint64]bool
	// durableEnds is the most up-to-date log that each member has ever fsynced.
	durableEnds map[uint64]wal.LogEnd
	// onQuorum is the last entry that was found durable on a quorum when a leader committed it.
	onQuorum uint64
	// members are the newest members. change is the last committed change, at changeIndex.
	members     []logentry.MemberInfo
	change      *logentry.MemberChange
	changeIndex uint64
	// admittedAt is the entry that added each member, or the later one that admitted its disk.
	admittedAt map[uint64]uint64
	// offeredAt is the last applied entry when a leader last began to send each member a snapshot.
	offeredAt map[port.MemberID]uint64
}

func newStepState() stepState {
	return stepState{electedAt: map[uint64]int64{}, sentAt: map[uint64]int64{},
		proposedAt: map[uint64]int64{}, departing: map[uint64]bool{},
		durableEnds: map[uint64]wal.LogEnd{}, admittedAt: map[uint64]uint64{},
		offeredAt: map[port.MemberID]uint64{}}
}

// beforeTurnEnd checks that the turn's calls into the member have published all that they applied.
func (ps *processState) beforeTurnEnd() {
	if err := ps.Member.CheckCalls(); err != nil {
		ps.checks.Failf("what is applied is published", "%s: %v", ps.Replica.Name, err)
	}
}

// afterTurn checks a new commit index, and a new leader's log, against the committed entries.
func (ps *processState) afterTurn() {
	if ps.Failed || ps.Replica.WrongFrom > 0 {
		return
	}
	c, m, id := ps.checks, ps.Member, uint64(ps.Replica.Peer.ID)
	commits := &c.steps.commits
	if ps.Role == core.Leader && ps.ledTerm != ps.Term {
		ps.ledTerm = ps.Term
		c.Violated(commits.Elected(id, ps.Term, m.Progress().Last, m.TermOf))
	}
	if to := m.CommitIndex(); to > ps.committed {
		c.Violated(commits.Advanced(id, ps.Term, ps.committed, to, m.TermOf))
		ps.committed = to
	}
	ps.checkCommit(ps.applied)
	ps.checkRunAhead()
	ps.maybeCheckCrashImage()
}

// checkSend checks and records an outgoing message.
func (ps *processState) checkSend(payload []byte) {
	c := ps.checks
	if wire.MessageKind(payload) == "forward" {
		c.steps.sentAt[xxhash.Sum64(request.ForwardedBatch(payload))] = c.Now()
		return
	}
	m := RaftOf(payload, raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgAppResp, raftpb.MsgReadIndexResp)
	switch {
	case m == nil || m.GetReject():
	case m.GetType() == raftpb.MsgVote:
		ps.sent.Voted(m.GetTerm(), m.GetFrom())
	case m.GetType() == raftpb.MsgVoteResp:
		ps.sent.Voted(m.GetTerm(), m.GetTo())
	case m.GetType() == raftpb.MsgReadIndexResp:
		c.Violated(c.Kept.CheckReadIndex(m.GetFrom(), m.GetTerm(), m.GetIndex()))
	case m.GetTerm() == ps.Term: // otherwise a later leader's entries may be overwriting these
		ps.sent.Acknowledged(m.GetTerm(), m.GetIndex(), ps.Member.TermOf)
	}
}

// RaftOf decodes a Raft message of one of the given types. It returns nil for any other payload.
func RaftOf(payload []byte, types ...raftpb.MessageType) *raftpb.Message {
	const typeTag = 1 << 3 // members write the type first
	if wire.MessageKind(payload) != "raft" ||
		len(payload) > 2 && payload[1] == typeTag && !slices.Contains(types, raftpb.MessageType(payload[2])) {
		return nil
	}
	m := &raftpb.Message{}
	if proto.Unmarshal(payload[1:], m) != nil || !slices.Contains(types, m.GetType()) {
		return nil
	}
	return m
}

// recordNewEntry records an entry when it is first applied. hash is that of its data.
func (c *Checks) recordNewEntry(e core.LogEntry, hash uint64) {
	s := &c.steps
	s.proposedAt[e.Index] = max(s.electedAt[e.Term], s.sentAt[hash])
	if len(e.Data) > 0 {
		return
	}
	if e.Term == s.lastEmptyTerm {
		c.Fail(&cluster.Failure{Invariant: "a leader writes one empty entry", Subject: observed.Subject{Entries: []uint64{e.Index}},
			Message: fmt.Sprintf("entry %d is the second empty entry of term %d: Raft has refused a membership change", e.Index, e.Term)})
	}
	s.lastEmptyTerm = e.Term
}

// NotAbandoned checks that an applied request was not proposed after its client gave up at goneAt.
func (c *Checks) NotAbandoned(op int, index uint64, abandonedAt int64) {
	if proposedAt := c.steps.proposedAt[index]; abandonedAt != 0 && proposedAt > abandonedAt {
		c.Fail(&cluster.Failure{Invariant: "what its client has given up is not proposed again",
			Subject: observed.Subject{Ops: []int{op}, Entries: []uint64{index}},
			Message: fmt.Sprintf("op %d was abandoned at %s. It was applied by entry %d, whose leader was elected, or was sent it, at %s",
				op, observed.FormatTime(abandonedAt), index, observed.FormatTime(proposedAt))})
	}
}

// checkRemovedPeers checks that a removed member is disconnected only after its farewell entry is
// committed: see stepState.departing.
func (c *Checks) checkRemovedPeers(name string, peers []port.Peer) {
	for _, p := range peers {
		if p.Removed && c.steps.departing[uint64(p.ID)] {
			c.Failf("a removed member stays until its farewell is committed", "%s would dismiss %s", name, c.NameOf(p.ID))
		}
	}
}
