package wire

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Raft's messages are a good part of all that a member does. So they are written and read by hand, as the protobuf library would do it, to the byte. What is rare is left to the library:
// snapshots, answers within a message, and what a later build may send.

// The fields of raftpb.Message and raftpb.Entry.
const (
	msgType, msgTo, msgFrom, msgTerm, msgLogTerm, msgIndex, msgEntries = 1, 2, 3, 4, 5, 6, 7
	msgCommit, msgReject, msgRejectHint, msgContext, msgVote           = 8, 10, 11, 12, 13

	entryType, entryTerm, entryIndex, entryData = 1, 2, 3, 4
)

// Each number of a field is below 16. So its tag takes one byte.
const tagBytes = 1

func EncodeRaft(m *raftpb.Message) []byte {
	if m.Snapshot != nil || len(m.Responses) > 0 {
		return encodeRare(m)
	}
	size := 1 + sizeOfNumber(m.To) + sizeOfNumber(m.From) + sizeOfNumber(m.Term) + sizeOfNumber(m.LogTerm) + sizeOfNumber(m.Index) +
		sizeOfNumber(m.Commit) + sizeOfNumber(m.RejectHint) + sizeOfNumber(m.Vote)
	if m.Type != nil {
		size += tagBytes + protowire.SizeVarint(uint64(*m.Type))
	}
	if m.Reject != nil {
		size += tagBytes + 1
	}
	if m.Context != nil {
		size += pbfield.MessageSize(len(m.Context))
	}
	for _, e := range m.Entries {
		size += pbfield.MessageSize(sizeOfEntry(e))
	}

	b := append(make([]byte, 0, size), KindRaft)
	if m.Type != nil {
		b = appendNumber(b, msgType, new(uint64(*m.Type)))
	}
	b = appendNumber(b, msgTo, m.To)
	b = appendNumber(b, msgFrom, m.From)
	b = appendNumber(b, msgTerm, m.Term)
	b = appendNumber(b, msgLogTerm, m.LogTerm)
	b = appendNumber(b, msgIndex, m.Index)
	for _, e := range m.Entries {
		b = appendEntry(pbfield.BeginMessage(b, msgEntries, sizeOfEntry(e)), e)
	}
	b = appendNumber(b, msgCommit, m.Commit)
	if m.Reject != nil {
		b = appendNumber(b, msgReject, new(protowire.EncodeBool(*m.Reject)))
	}
	b = appendNumber(b, msgRejectHint, m.RejectHint)
	if m.Context != nil {
		b = pbfield.AppendMessage(b, msgContext, m.Context)
	}
	return appendNumber(b, msgVote, m.Vote)
}

// DecodeRaft reads what encodeRaft has written, but for the first byte. It keeps no reference to b.
func DecodeRaft(b []byte) (*raftpb.Message, error) {
	if m := decodeUsual(b); m != nil {
		return m, nil
	}
	m := &raftpb.Message{}
	return m, proto.Unmarshal(b, m)
}

func encodeRare(m *raftpb.Message) []byte {
	b := make([]byte, 1, 1+proto.Size(m))
	b[0] = KindRaft
	b, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(b, m)
	if err != nil {
		panic("node: raft message can't be encoded: " + err.Error())
	}
	return b
}

func sizeOfNumber(v *uint64) int {
	if v == nil {
		return 0
	}
	return tagBytes + protowire.SizeVarint(*v)
}

// appendNumber writes a zero, too: the fields of raft's messages are optional ones.
func appendNumber(b []byte, field byte, v *uint64) []byte {
	if v == nil {
		return b
	}
	if *v < 0x80 { // as most are
		return append(b, field<<3, byte(*v))
	}
	return protowire.AppendVarint(append(b, field<<3), *v)
}

func sizeOfEntry(e *raftpb.Entry) int {
	size := sizeOfNumber(e.Term) + sizeOfNumber(e.Index)
	if e.Type != nil {
		size += tagBytes + protowire.SizeVarint(uint64(*e.Type))
	}
	if e.Data != nil {
		size += pbfield.MessageSize(len(e.Data))
	}
	return size
}

func appendEntry(b []byte, e *raftpb.Entry) []byte {
	if e.Type != nil {
		b = appendNumber(b, entryType, new(uint64(*e.Type)))
	}
	b = appendNumber(appendNumber(b, entryTerm, e.Term), entryIndex, e.Index)
	if e.Data != nil {
		b = pbfield.AppendMessage(b, entryData, e.Data)
	}
	return b
}

// heard is a message with the numbers that it points to, so that it takes one piece of memory.
type heard struct {
	message                                                    raftpb.Message
	kind                                                       raftpb.MessageType
	reject                                                     bool
	to, from, term, logTerm, index, commit, rejectHint, ballot uint64
}

// decodeUsual returns nil for a message that has anything unusual, or is damaged.
func decodeUsual(b []byte) *raftpb.Message {
	h := &heard{}
	m := &h.message
	r := pbfield.Read(b)
	for r.Next() {
		switch n := uint64(r.Int); r.Field {
		case pbfield.Int | msgType:
			if n > uint64(raftpb.MsgForgetLeader) {
				return nil
			}
			h.kind = raftpb.MessageType(n)
			m.Type = &h.kind
		case pbfield.Int | msgTo:
			h.to, m.To = n, &h.to
		case pbfield.Int | msgFrom:
			h.from, m.From = n, &h.from
		case pbfield.Int | msgTerm:
			h.term, m.Term = n, &h.term
		case pbfield.Int | msgLogTerm:
			h.logTerm, m.LogTerm = n, &h.logTerm
		case pbfield.Int | msgIndex:
			h.index, m.Index = n, &h.index
		case pbfield.Bytes | msgEntries:
			e := decodeEntry(r.Bytes)
			if e == nil {
				return nil
			}
			m.Entries = append(m.Entries, e)
		case pbfield.Int | msgCommit:
			h.commit, m.Commit = n, &h.commit
		case pbfield.Int | msgReject:
			h.reject, m.Reject = protowire.DecodeBool(n), &h.reject
		case pbfield.Int | msgRejectHint:
			h.rejectHint, m.RejectHint = n, &h.rejectHint
		case pbfield.Bytes | msgContext:
			m.Context = append([]byte{}, r.Bytes...)
		case pbfield.Int | msgVote:
			h.ballot, m.Vote = n, &h.ballot
		default:
			return nil
		}
	}
	if r.Bad {
		return nil
	}
	return m
}

// heardEntry is to an entry what heard is to a message.
type heardEntry struct {
	entry       raftpb.Entry
	term, index uint64
	kind        raftpb.EntryType
}

func decodeEntry(b []byte) *raftpb.Entry {
	h := &heardEntry{}
	e := &h.entry
	r := pbfield.Read(b)
	for r.Next() {
		switch n := uint64(r.Int); r.Field {
		case pbfield.Int | entryType:
			if n > uint64(raftpb.EntryConfChangeV2) {
				return nil
			}
			h.kind = raftpb.EntryType(n)
			e.Type = &h.kind
		case pbfield.Int | entryTerm:
			h.term, e.Term = n, &h.term
		case pbfield.Int | entryIndex:
			h.index, e.Index = n, &h.index
		case pbfield.Bytes | entryData:
			e.Data = append([]byte{}, r.Bytes...)
		default:
			return nil
		}
	}
	if r.Bad {
		return nil
	}
	return e
}
