package node

import (
	"encoding/binary"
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

// forward is a batch on its way to the leader of a term; 0: of any.
type forward struct {
	term  uint64
	batch []byte
}

func (f forward) encode() []byte {
	b := make([]byte, 0, 1+8+len(f.batch))
	if f.term == 0 {
		return append(append(b, kindForward), f.batch...)
	}
	return append(binary.LittleEndian.AppendUint64(append(b, kindForwardIn), f.term), f.batch...)
}

func decodeForward(b []byte) (forward, error) {
	switch {
	case b[0] == kindForward:
		return forward{batch: b[1:]}, nil
	case len(b) < 1+8:
		return forward{}, errShortMessage
	}
	return forward{binary.LittleEndian.Uint64(b[1:]), b[1+8:]}, nil
}

// ForwardedBatch returns the encoded batch in a message of the kind "forward", for who looks on.
func ForwardedBatch(payload []byte) []byte {
	f, _ := decodeForward(payload) // none, if the message is too short
	return f.batch
}

// newbornQuestion is what a member with an empty disk asks the other founding members. life tells its run from any other of this member.
type newbornQuestion struct{ life uint64 }

const newbornQuestionBytes = 1 + 8

func (q newbornQuestion) encode() []byte {
	return binary.LittleEndian.AppendUint64(append(make([]byte, 0, newbornQuestionBytes), kindNewborn), q.life)
}

func decodeNewbornQuestion(b []byte) (newbornQuestion, error) {
	if len(b) < newbornQuestionBytes {
		return newbornQuestion{}, errShortMessage
	}
	return newbornQuestion{life: binary.LittleEndian.Uint64(b[1:])}, nil
}

// newbornAnswer is what it is told.
type newbornAnswer struct {
	life uint64
	// knows: the one who answers knows that the one who asks has taken part in this cluster.
	knows bool
	// written: the one who answers has entries beyond those that found the cluster.
	written bool
	// term is the highest that the one who answers knows of; where it vouches, the one in which it leads.
	term uint64
	// vouched is the index of the entry by which a leader vouches for the one who asks; 0: it does not.
	vouched uint64
}

const newbornAnswerBytes = 1 + 8 + 1 + 8 + 8

func (a newbornAnswer) encode() []byte {
	b := append(make([]byte, 0, newbornAnswerBytes), kindNewbornAnswer)
	b = binary.LittleEndian.AppendUint64(b, a.life)
	flags := byte(0)
	if a.knows {
		flags |= 1
	}
	if a.written {
		flags |= 2
	}
	b = binary.LittleEndian.AppendUint64(append(b, flags), a.term)
	return binary.LittleEndian.AppendUint64(b, a.vouched)
}

func decodeNewbornAnswer(b []byte) (newbornAnswer, error) {
	if len(b) < newbornAnswerBytes {
		return newbornAnswer{}, errShortMessage
	}
	return newbornAnswer{life: binary.LittleEndian.Uint64(b[1:]), knows: b[9]&1 != 0, written: b[9]&2 != 0,
		term: binary.LittleEndian.Uint64(b[10:]), vouched: binary.LittleEndian.Uint64(b[18:])}, nil
}

// readyQuestion asks the leader whether a learner keeps up.
type readyQuestion struct{ incarnation, number, member uint64 }

const readyQuestionBytes = 1 + 3*8

func (q readyQuestion) encode() []byte {
	b := append(make([]byte, 0, readyQuestionBytes), kindReady)
	for _, v := range [...]uint64{q.incarnation, q.number, q.member} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	return b
}

func decodeReadyQuestion(b []byte) (readyQuestion, error) {
	if len(b) < readyQuestionBytes {
		return readyQuestion{}, errShortMessage
	}
	u := func(i int) uint64 { return binary.LittleEndian.Uint64(b[1+8*i:]) }
	return readyQuestion{incarnation: u(0), number: u(1), member: u(2)}, nil
}

// readyAnswer is what the leader says of it.
type readyAnswer struct {
	incarnation, number uint64
	ready               bool
}

const readyAnswerBytes = 1 + 2*8 + 1

func (a readyAnswer) encode() []byte {
	b := append(make([]byte, 0, readyAnswerBytes), kindReadyAnswer)
	b = binary.LittleEndian.AppendUint64(b, a.incarnation)
	b = binary.LittleEndian.AppendUint64(b, a.number)
	if a.ready {
		return append(b, 1)
	}
	return append(b, 0)
}

func decodeReadyAnswer(b []byte) (readyAnswer, error) {
	if len(b) < readyAnswerBytes {
		return readyAnswer{}, errShortMessage
	}
	return readyAnswer{incarnation: binary.LittleEndian.Uint64(b[1:]), number: binary.LittleEndian.Uint64(b[9:]), ready: b[17] == 1}, nil
}
