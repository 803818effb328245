package wire

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/transfer"
)

// A message between members is one byte that says its kind, and the rest:
//
//	kindRaft      a raftpb.Message, encoded
//	kindForward   a statemachine.Envelope, encoded: what a follower has for the leader to propose
//	kindForwardIn term uint64 | the same, for the leader of that term only; from format version 9 on
//	kindChunk, kindChunkAck  a piece of a snapshot, and the answer: see package transfer
//	kindLease     term uint64 | incarnation uint64 | sequence uint64 | floor uint64 | for each question: what uint8 | lease uint64
//	kindLeaseAnswer  incarnation uint64 | sequence uint64 | for each answer: found uint8 | granted uint64 | remaining uint64
//	kindNewborn      life uint64: a founding member with an empty disk asks whether the cluster lives, and knows it
//	kindReady        incarnation uint64 | number uint64 | member uint64: does this learner keep up?
//	                 With incarnation 0: this member's removal waits for the format version
//	kindReadyAnswer  incarnation uint64 | number uint64 | ready uint8
//	kindCommitted    index uint64 | term uint64 | sender's term uint64, between builds that read
//	                 format 13: this entry is committed (hints.go)
//	kindLastRun      term uint64 | incarnation uint64: the receiver's last known run (lastrun.go)
//	kindHash         what uint8 | index uint64 | hash uint64: about the state hash at an entry (comparison.go)
//	kindValue     what uint8 | revision uint64 | sub uint64 | length uint64 | key | key-value: about a value that is damaged on a disk (valuemessage.go)
//	kindNewbornAnswer  life uint64 | flags uint8 (1: knows, 2: written) | term uint64 | vouched uint64
//
// Numbers are little-endian.
const (
	KindRaft             byte = 1
	KindForward          byte = 2
	KindChunk                 = transfer.KindChunk
	KindChunkAck              = transfer.KindAck
	KindLease            byte = 5
	KindLeaseResp        byte = 6
	KindProbe            byte = 7
	KindProbeResp        byte = 8
	KindLearnerCheck     byte = 9
	KindLearnerCheckResp byte = 10
	KindCommitHint       byte = 11
	KindHash             byte = 12
	KindValue            byte = 13
	KindForwardIn        byte = 14
	KindLastRun          byte = 15
)

var ErrShortMessage = errors.New("message is too short for its type")

// MessageKind names the kind of an encoded message, for traces.
func MessageKind(payload []byte) string {
	if len(payload) == 0 {
		return "empty"
	}
	switch payload[0] {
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
	case KindHash:
		return "hash"
	case KindValue:
		return "value"
	}
	return "unknown"
}

// RaftClass says which messages overtake others: appends are Normal, with or without entries; all else only carries numbers and is Urgent.
// An append without entries that overtook those before it would be refused, and raft would send all of them again.
func RaftClass(m *raftpb.Message) port.Class {
	if m.GetType() == raftpb.MsgApp {
		return port.Normal
	}
	return port.Urgent
}
