package check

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
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/cluster"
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
	// durableEnds is the most up-to-date log that each member has ever fsynced.
	durableEnds map[uint64]wal.LogEnd
	// onQuorum is the last entry that was found durable on a quorum when a leader committed it.
	onQuorum uint64
}

func newSteps() steps {
	return steps{electedAt: map[uint64]int64{}, sentAt: map[uint64]int64{},
		proposedAt: map[uint64]int64{}, departing: map[uint64]bool{},
		durableEnds: map[uint64]wal.LogEnd{}}
}

// beforeTurnEnd holds the calls of a turn to their rule.
func (r *life) beforeTurnEnd() {
	if err := r.Member.CheckCalls(); err != nil {
		r.checks.Failf("what is applied is published", "%s: %v", r.Seat.Name, err)
	}
}

// afterTurn holds a commit index that has moved, and a new leader's log, to what others have committed.
func (r *life) afterTurn() {
	if r.Failed || r.Seat.WrongFrom > 0 {
		return
	}
	run, m, id := r.checks, r.Member, uint64(r.Seat.Peer.ID)
	commits := &run.steps.commits
	if r.Role == node.Leader && r.led != r.Term {
		r.led = r.Term
		run.Violated(commits.Elected(id, r.Term, m.Progress().Last, m.TermOf))
	}
	if to := m.CommitIndex(); to > r.committed {
		run.Violated(commits.Moved(id, r.Term, r.committed, to, m.TermOf))
		r.committed = to
	}
	r.checkCommit(r.reached)
	r.checkRunAhead()
	r.whatIfItEnded()
}

// sends looks at a message that is about to leave.
func (r *life) sends(payload []byte) {
	run := r.checks
	if node.MessageKind(payload) == "forward" {
		run.steps.sentAt[xxhash.Sum64(node.ForwardedBatch(payload))] = run.Now()
		return
	}
	m := RaftOf(payload, raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgAppResp, raftpb.MsgReadIndexResp)
	switch {
	case m == nil || m.GetReject():
	case m.GetType() == raftpb.MsgVote:
		r.promised.Voted(m.GetTerm(), m.GetFrom())
	case m.GetType() == raftpb.MsgVoteResp:
		r.promised.Voted(m.GetTerm(), m.GetTo())
	case m.GetType() == raftpb.MsgReadIndexResp:
		run.Violated(run.Kept.Confirms(m.GetFrom(), m.GetTerm(), m.GetIndex()))
	case m.GetTerm() == r.Term: // else a later leader's entries may be on their way to the disk
		r.promised.Acknowledged(m.GetTerm(), m.GetIndex(), r.Member.TermOf)
	}
}

// RaftOf decodes one of raft's messages, if it is of one of these types; else it returns nil.
func RaftOf(payload []byte, types ...raftpb.MessageType) *raftpb.Message {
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
func (c *Checks) entryIsNew(e node.LogEntry, hash uint64) {
	s := &c.steps
	s.proposedAt[e.Index] = max(s.electedAt[e.Term], s.sentAt[hash])
	if len(e.Data) > 0 {
		return
	}
	if e.Term == s.emptyIn {
		c.Fail(&cluster.Failure{Promise: "a leader writes one empty entry", Subject: linearizability.Subject{Entries: []uint64{e.Index}},
			Story: fmt.Sprintf("entry %d is a second one of term %d: raft has refused a change of the members", e.Index, e.Term)})
	}
	s.emptyIn = e.Term
}

// NotAbandoned holds a request that an entry has applied to the time at which its client gave it up.
func (c *Checks) NotAbandoned(op int, index uint64, goneAt int64) {
	if at := c.steps.proposedAt[index]; goneAt != 0 && at > goneAt {
		c.Fail(&cluster.Failure{Promise: "what its client has given up is not proposed again",
			Subject: linearizability.Subject{Ops: []int{op}, Entries: []uint64{index}},
			Story: fmt.Sprintf("op %d was given up at %s. It was applied by entry %d, whose leader was elected, or was sent it, at %s",
				op, linearizability.Clock(goneAt), index, linearizability.Clock(at))})
	}
}

// sendsAway holds a member to the rule that a removed one is told to go only after its farewell.
func (c *Checks) sendsAway(who string, peers []port.Peer) {
	for _, p := range peers {
		if p.Removed && c.steps.departing[uint64(p.ID)] {
			c.Failf("a removed member stays until its farewell is committed", "%s would tell %s to go", who, c.NameOf(p.ID))
		}
	}
}
