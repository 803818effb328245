package node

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
	kindRaft          byte = 1
	kindForward       byte = 2
	kindChunk              = transfer.KindChunk
	kindChunkAck           = transfer.KindAck
	kindLease         byte = 5
	kindLeaseAnswer   byte = 6
	kindNewborn       byte = 7
	kindNewbornAnswer byte = 8
	kindReady         byte = 9
	kindReadyAnswer   byte = 10
	kindCommitted     byte = 11
	kindHash          byte = 12
	kindValue         byte = 13
	kindForwardIn     byte = 14
	kindLastRun       byte = 15
)

// MessageKind names the kind of an encoded message, for traces.
func MessageKind(payload []byte) string {
	if len(payload) == 0 {
		return "empty"
	}
	switch payload[0] {
	case kindRaft:
		return "raft"
	case kindForward, kindForwardIn:
		return "forward"
	case kindChunk:
		return "chunk"
	case kindChunkAck:
		return "chunk-ack"
	case kindLease:
		return "lease"
	case kindLeaseAnswer:
		return "lease-answer"
	case kindNewborn:
		return "newborn"
	case kindNewbornAnswer:
		return "newborn-answer"
	case kindReady:
		return "ready"
	case kindReadyAnswer:
		return "ready-answer"
	case kindCommitted:
		return "committed"
	case kindLastRun:
		return "last-run"
	case kindHash:
		return "hash"
	case kindValue:
		return "value"
	}
	return "unknown"
}

// raftClass says which messages overtake others: appends are Normal, with or without entries; all else only carries numbers and is Urgent.
// An append without entries that overtook those before it would be refused, and raft would send all of them again.
func raftClass(m *raftpb.Message) port.Class {
	if m.GetType() == raftpb.MsgApp {
		return port.Normal
	}
	return port.Urgent
}

var errShortMessage = errors.New("message is too short for its type")
