package wire

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// The field numbers of raftpb.Message.
const (
	msgType       = 1
	msgTo         = 2
	msgFrom       = 3
	msgTerm       = 4
	msgLogTerm    = 5
	msgIndex      = 6
	msgEntries    = 7
	msgCommit     = 8
	msgReject     = 10
	msgRejectHint = 11
	msgContext    = 12
	msgVote       = 13
)

// The field numbers of raftpb.Entry.
const (
	entryType  = 1
	entryTerm  = 2
	entryIndex = 3
	entryData  = 4
)

// tagBytes is the size of a tag. All field numbers are below 16.
const tagBytes = 1

// EncodeRaft returns a KindRaft message.
//
// Raft messages take a large share of a member's CPU time, so the common ones are encoded and
// decoded by hand. The protobuf library handles the rare cases: snapshots, nested responses, and
// fields of later builds.
func EncodeRaft(m *raftpb.Message) []byte {
	if m.Snapshot != nil || len(m.Responses) > 0 {
		return encodeRare(m)
	}
	size := 1 + sizeOfNumber(m.To) + sizeOfNumber(m.From) + sizeOfNumber(m.Term) +
		sizeOfNumber(m.LogTerm) + sizeOfNumber(m.Index) + sizeOfNumber(m.Commit) +
		sizeOfNumber(m.RejectHint) + sizeOfNumber(m.Vote)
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

// DecodeRaft decodes the output of EncodeRaft without its first byte. It keeps no reference to b.
func DecodeRaft(b []byte) (*raftpb.Message, error) {
	if m := decodeUsual(b); m != nil {
		return m, nil
	}
	m := &raftpb.Message{}
	return m, proto.Unmarshal(b, m)
}

// encodeRare encodes m with the protobuf library.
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

// appendNumber appends a varint field, unless v is nil. It appends a zero too, since the fields of
// raftpb have explicit presence.
func appendNumber(b []byte, field byte, v *uint64) []byte {
	if v == nil {
		return b
	}
	if *v < 0x80 { // the common case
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

// heard is a message together with the scalars that its fields point to, so that decoding needs one
// allocation.
type heard struct {
	message                                                    raftpb.Message
	kind                                                       raftpb.MessageType
	reject                                                     bool
	to, from, term, logTerm, index, commit, rejectHint, ballot uint64
}

// decodeUsual decodes a common message. It returns nil if b is malformed, or needs the protobuf
// library.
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
			h.to = n
			m.To = &h.to
		case pbfield.Int | msgFrom:
			h.from = n
			m.From = &h.from
		case pbfield.Int | msgTerm:
			h.term = n
			m.Term = &h.term
		case pbfield.Int | msgLogTerm:
			h.logTerm = n
			m.LogTerm = &h.logTerm
		case pbfield.Int | msgIndex:
			h.index = n
			m.Index = &h.index
		case pbfield.Bytes | msgEntries:
			e := decodeEntry(r.Bytes)
			if e == nil {
				return nil
			}
			m.Entries = append(m.Entries, e)
		case pbfield.Int | msgCommit:
			h.commit = n
			m.Commit = &h.commit
		case pbfield.Int | msgReject:
			h.reject = protowire.DecodeBool(n)
			m.Reject = &h.reject
		case pbfield.Int | msgRejectHint:
			h.rejectHint = n
			m.RejectHint = &h.rejectHint
		case pbfield.Bytes | msgContext:
			m.Context = append([]byte{}, r.Bytes...)
		case pbfield.Int | msgVote:
			h.ballot = n
			m.Vote = &h.ballot
		default:
			return nil
		}
	}
	if r.Bad {
		return nil
	}
	return m
}

// heardEntry is an entry together with the scalars that its fields point to.
type heardEntry struct {
	entry       raftpb.Entry
	term, index uint64
	kind        raftpb.EntryType
}

// decodeEntry decodes an entry. It returns nil if b is malformed, or needs the protobuf library.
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
			h.term = n
			e.Term = &h.term
		case pbfield.Int | entryIndex:
			h.index = n
			e.Index = &h.index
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
