package wire

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/transfer"
)

// The kinds of messages. The package comment has their layouts.
const (
	// KindRaft is a Raft message.
	KindRaft byte = 1
	// KindForward is a batch that a follower asks any leader to propose. Only 0.3.0 and 0.4.0 send
	// it, until they have applied the first entries of the log.
	KindForward byte = 2
	// KindChunk is a chunk of a snapshot.
	KindChunk = transfer.KindChunk
	// KindChunkAck is the response to KindChunk.
	KindChunkAck = transfer.KindAck
	// KindLease carries lease renewals and TTL queries to the leader.
	KindLease byte = 5
	// KindLeaseResp is the response to KindLease.
	KindLeaseResp byte = 6
	// KindProbe is sent by an uninitialized member. It asks whether the cluster is already
	// bootstrapped, and whether the sender has taken part in it.
	KindProbe byte = 7
	// KindProbeResp is the response to KindProbe.
	KindProbeResp byte = 8
	// KindLearnerCheck asks whether a learner is caught up. With incarnation 0, it announces
	// instead that a member's removal waits for a format version upgrade.
	KindLearnerCheck byte = 9
	// KindLearnerCheckResp is the response to KindLearnerCheck.
	KindLearnerCheckResp byte = 10
	// KindCommitHint reports that an entry is committed.
	KindCommitHint byte = 11
	// KindHash concerns the state hash at an entry.
	KindHash byte = 12
	// KindValue requests or returns a value that is corrupt on a member's disk.
	KindValue byte = 13
	// KindForwardIn is KindForward for the leader of one term only.
	KindForwardIn byte = 14
	// KindLastRun reports the receiver's last incarnation that the sender knows.
	KindLastRun byte = 15
	// KindAhead tells a follower that it has committed entries which the leader lacks.
	KindAhead byte = 16
	// KindPing measures the round trip between two members.
	KindPing byte = 17
	// KindCensus asks where the receiver's log ends. It needs format.Census.
	KindCensus byte = 18
	// KindSeries requests or grants the right to extend a backup series.
	KindSeries byte = 19
	// KindCensusResp is the response to KindCensus.
	KindCensusResp byte = 20
)

// ErrShortMessage is returned by the decoders of messages for a truncated payload.
var ErrShortMessage = errors.New("message is too short for its type")

// MessageKind returns the name of an encoded message's kind, for traces.
func MessageKind(payload []byte) string {
	if len(payload) == 0 {
		return "empty"
	}
	switch Kind(payload) {
	case KindRaft:
		return "raft"
	case KindForward, KindForwardIn:
		return "forward"
	case KindChunk:
		return "chunk"
	case KindChunkAck:
		return "chunk-ack"
	case KindLease:
		return "lease"
	case KindLeaseResp:
		return "lease-answer"
	case KindProbe:
		return "newborn"
	case KindProbeResp:
		return "newborn-answer"
	case KindLearnerCheck:
		return "ready"
	case KindLearnerCheckResp:
		return "ready-answer"
	case KindCommitHint:
		return "committed"
	case KindLastRun:
		return "last-run"
	case KindAhead:
		return "ahead"
	case KindPing:
		return "ping"
	case KindCensus:
		return "census"
	case KindCensusResp:
		return "census-answer"
	case KindHash:
		return "hash"
	case KindValue:
		return "value"
	case KindSeries:
		return "series"
	}
	return "unknown"
}

// RaftClass returns the network priority of a Raft message. A MsgApp is Normal. All other messages
// are small, and Urgent. An empty MsgApp is Normal too: if it overtook earlier ones, the follower
// would reject it, and Raft would resend them all.
func RaftClass(m *raftpb.Message) port.Class {
	if m.GetType() == raftpb.MsgApp {
		return port.Normal
	}
	return port.Urgent
}
