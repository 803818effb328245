package raftlog

import (
	"io"
	"log"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Raft documents that all responses of a MsgStorageAppend wait for the fsync. Log sends one of them
// earlier. These tests pin what that relies on, so that an upgrade of Raft cannot break it
// silently: MsgStorageAppendResp lets Raft apply committed entries, and does nothing else.

// earlyNode is member 1 of a cluster. Its disk never finishes a write unless the test says so.
type earlyNode struct {
	*raft.RawNode
	t       *testing.T
	storage *raft.MemoryStorage
	held    []*raftpb.Message // responses that wait for the fsync
	sent    []*raftpb.Message // to peers
	applied uint64
}

const firstIndex = 1 // of the snapshot that the node starts from

func newEarlyNode(t *testing.T, voters ...uint64) *earlyNode {
	n := &earlyNode{t: t, storage: raft.NewMemoryStorage(), applied: firstIndex}
	n.must(n.storage.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(firstIndex)), Term: new(uint64(1)),
		ConfState: &raftpb.ConfState{Voters: voters},
	}}))
	n.must(n.storage.SetHardState(&raftpb.HardState{
		Term: new(uint64(1)), Commit: new(uint64(firstIndex)),
	}))
	var err error
	n.RawNode, err = raft.NewRawNode(&raft.Config{
		ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: n.storage, Applied: firstIndex,
		AsyncStorageWrites: true, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	n.must(err)
	return n
}

func (n *earlyNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// run handles all that Raft has ready, and releases each write at once.
func (n *earlyNode) run() {
	for n.HasReady() {
		for _, msg := range n.Ready().Messages {
			switch msg.GetTo() {
			case raft.LocalAppendThread:
				n.must(n.storage.Append(msg.GetEntries()))
				r := appendRequest{responses: msg.GetResponses()}
				n.step(r.takeStorageResponse()...)
				n.held = append(n.held, r.responses...)
			case raft.LocalApplyThread:
				n.applied = msg.GetEntries()[len(msg.GetEntries())-1].GetIndex()
				n.step(msg.GetResponses()...)
			default:
				n.sent = append(n.sent, msg)
			}
		}
	}
	for _, msg := range n.held {
		if msg.GetType() == raftpb.MsgStorageAppendResp {
			n.t.Fatal("MsgStorageAppendResp is not the last response")
		}
	}
}

func (n *earlyNode) step(messages ...*raftpb.Message) {
	for _, msg := range messages {
		if msg.GetTo() != 1 {
			n.sent = append(n.sent, msg)
			continue
		}
		n.must(n.Step(msg))
	}
}

// sync finishes all writes so far.
func (n *earlyNode) sync() {
	held := n.held
	n.held = nil
	n.step(held...)
	n.run()
}

func (n *earlyNode) receive(from uint64, kind raftpb.MessageType, index uint64) {
	n.step(&raftpb.Message{
		Type: kind.Enum(), From: &from, To: new(uint64(1)), Term: new(uint64(2)), Index: &index,
	})
	n.run()
}

func (n *earlyNode) expect(when string, commit uint64) {
	n.t.Helper()
	if got := n.BasicStatus().GetCommit(); got != commit || n.applied != commit {
		n.t.Fatalf("%s: committed %d and applied %d, want %d", when, got, n.applied, commit)
	}
}

func TestRaftContract_ALeaderDoesNotCountItsReleasedEntries(t *testing.T) {
	n := newEarlyNode(t, 1, 2, 3)
	n.must(n.Campaign())
	n.run()
	n.receive(2, raftpb.MsgVoteResp, 0)
	if state := n.BasicStatus().RaftState; state != raft.StateCandidate {
		t.Fatalf("it is %v before its own vote is durable", state)
	}
	n.sync() // its vote, but not the empty entry of its term
	n.receive(2, raftpb.MsgAppResp, firstIndex+1)
	n.expect("one follower has the entry", firstIndex)
	n.receive(3, raftpb.MsgAppResp, firstIndex+1)
	n.expect("both followers have it", firstIndex+1)
}

func TestRaftContract_ASoleVoterCommitsOnlyAfterItsFsync(t *testing.T) {
	n := newEarlyNode(t, 1)
	n.must(n.Campaign())
	n.run()
	n.sync()
	n.expect("the entry is released", firstIndex)
	n.sync()
	n.expect("it is durable", firstIndex+1)
}

func TestRaftContract_AFollowerAppliesAndDoesNotAcknowledge(t *testing.T) {
	n := newEarlyNode(t, 1, 2, 3)
	term := new(uint64(2))
	n.step(&raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: term,
		Index: new(uint64(firstIndex)), LogTerm: new(uint64(1)), Commit: new(uint64(firstIndex + 1)),
		Entries: []*raftpb.Entry{
			{Index: new(uint64(firstIndex + 1)), Term: term},
			{Index: new(uint64(firstIndex + 2)), Term: term},
		},
	})
	n.run()
	n.expect("one of two released entries is committed", firstIndex+1)
	if len(n.sent) > 0 {
		t.Fatalf("it sends %v before its fsync", n.sent)
	}
	n.sync()
	if len(n.sent) != 1 || n.sent[0].GetIndex() != firstIndex+2 {
		t.Fatalf("it sends %v after its fsync, want one acknowledgement", n.sent)
	}
}
