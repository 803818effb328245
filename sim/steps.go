package sim

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
)

// This file has the invariants that are held at each step: when a member ends a turn, sends a
// message, or tells the network of its peers. Those that a member can check by itself are in
// node/assert.go.

// steps is what they remember of the whole cluster. All maps are looked up, never ranged over.
type steps struct {
	commits replicas.Commits
	// emptyIn is the term of the last entry without data.
	emptyIn uint64
	// electedAt is when each term got its leader, and sentAt when a batch was last sent to one, by its
	// hash. proposedAt is the later of the two for each committed batch, by its index.
	electedAt, sentAt, proposedAt map[uint64]int64
	// departing are the removed members of which each state knows that they have had no farewell.
	departing map[uint64]bool
}

func newSteps() steps {
	return steps{electedAt: map[uint64]int64{}, sentAt: map[uint64]int64{},
		proposedAt: map[uint64]int64{}, departing: map[uint64]bool{}}
}

// beforeTurnEnd holds the calls of a turn to their rule.
func (r *resident) beforeTurnEnd() {
	if err := r.member.CheckCalls(); err != nil {
		r.seat.run.fail(&Failure{Promise: "what is applied is published", Story: fmt.Sprintf("%s: %v", r.seat.name, err)})
	}
}

// afterTurn holds a commit index that has moved, and a new leader's log, to what others have committed.
func (r *resident) afterTurn() {
	if r.failed || r.seat.twistedAt > 0 {
		return
	}
	run, m, id := r.seat.run, r.member, uint64(r.seat.peer.ID)
	commits := &run.checks.steps.commits
	if r.role == node.Leader && r.led != r.term {
		r.led = r.term
		run.failFor(commits.Elected(id, r.term, m.Progress().Last, m.TermOf))
	}
	if to := m.CommitIndex(); to > r.committed {
		run.failFor(commits.Moved(id, r.term, r.committed, to, m.TermOf))
		r.committed = to
	}
	r.whatIfItEnded()
}

// sends looks at a message that is about to leave.
func (r *resident) sends(payload []byte) {
	run := r.seat.run
	if node.MessageKind(payload) == "forward" {
		run.checks.steps.sentAt[xxhash.Sum64(node.ForwardedBatch(payload))] = run.now()
		return
	}
	m := raftOf(payload, raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgAppResp, raftpb.MsgReadIndexResp)
	switch {
	case m == nil || m.GetReject():
	case m.GetType() == raftpb.MsgVote:
		r.promised.Voted(m.GetTerm(), m.GetFrom())
	case m.GetType() == raftpb.MsgVoteResp:
		r.promised.Voted(m.GetTerm(), m.GetTo())
	case m.GetType() == raftpb.MsgReadIndexResp:
		run.failFor(run.checks.kept.Confirms(m.GetFrom(), m.GetTerm(), m.GetIndex()))
	case m.GetTerm() == r.term: // else a later leader's entries may be on their way to the disk
		r.promised.Acknowledged(m.GetTerm(), m.GetIndex(), r.member.TermOf)
	}
}

// raftOf decodes one of raft's messages, if it is of one of these types; else it returns nil.
func raftOf(payload []byte, types ...raftpb.MessageType) *raftpb.Message {
	const typeTag = 1 << 3 // members write the type first
	if node.MessageKind(payload) != "raft" ||
		len(payload) > 2 && payload[1] == typeTag && !slices.Contains(types, raftpb.MessageType(payload[2])) {
		return nil
	}
	m := &raftpb.Message{}
	if proto.Unmarshal(payload[1:], m) != nil || !slices.Contains(types, m.GetType()) {
		return nil
	}
	return m
}

// entryIsNew looks at an entry that the first member applies. hash is that of its data.
func (c *checks) entryIsNew(e node.LogEntry, hash uint64) {
	s := &c.steps
	s.proposedAt[e.Index] = max(s.electedAt[e.Term], s.sentAt[hash])
	if len(e.Data) > 0 {
		return
	}
	if e.Term == s.emptyIn {
		c.run.fail(&Failure{Promise: "a leader writes one empty entry", Subject: linearizability.Subject{Entries: []uint64{e.Index}},
			Story: fmt.Sprintf("entry %d is a second one of term %d: raft has refused a change of the members", e.Index, e.Term)})
	}
	s.emptyIn = e.Term
}

// notAbandoned holds a request that an entry has applied to the time at which its client gave it up.
func (c *checks) notAbandoned(op int, index uint64, goneAt int64) {
	if at := c.steps.proposedAt[index]; goneAt != 0 && at > goneAt {
		c.run.fail(&Failure{Promise: "what its client has given up is not proposed again",
			Subject: linearizability.Subject{Ops: []int{op}, Entries: []uint64{index}},
			Story: fmt.Sprintf("op %d was given up at %s. It was applied by entry %d, whose leader was elected, or was sent it, at %s",
				op, linearizability.Clock(goneAt), index, linearizability.Clock(at))})
	}
}

// sendsAway holds a member to the rule that a removed one is told to go only after its farewell.
func (c *checks) sendsAway(who string, peers []port.Peer) {
	for _, p := range peers {
		if p.Removed && c.steps.departing[uint64(p.ID)] {
			c.run.fail(&Failure{Promise: "a removed member stays until its farewell is committed",
				Story: fmt.Sprintf("%s would tell %s to go", who, c.run.nameOf(p.ID))})
		}
	}
}
