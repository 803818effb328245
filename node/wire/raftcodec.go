package wire

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/port"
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
		return encodeSlow(m)
	}
	return appendRaft(make([]byte, 0, raftSize(m)+SealBytes), m)
}

// SendEntries sends a MsgApp, in a buffer that the network lends.
func SendEntries(n port.Network, m *raftpb.Message) {
	encode := func(b []byte) []byte { return appendRaft(b, m) }
	n.SendEncoded(port.MemberID(m.GetTo()), RaftClass(m), raftSize(m)+SealBytes, encode)
}

// raftSize returns the number of bytes that appendRaft appends.
func raftSize(m *raftpb.Message) int {
	size := 1 + varintFieldSize(m.To) + varintFieldSize(m.From) + varintFieldSize(m.Term) +
		varintFieldSize(m.LogTerm) + varintFieldSize(m.Index) + varintFieldSize(m.Commit) +
		varintFieldSize(m.RejectHint) + varintFieldSize(m.Vote)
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
		size += pbfield.MessageSize(entrySize(e))
	}
	return size
}

// appendRaft appends a KindRaft message without a snapshot or nested responses.
func appendRaft(b []byte, m *raftpb.Message) []byte {
	b = append(b, KindRaft)
	if m.Type != nil {
		b = appendVarintField(b, msgType, new(uint64(*m.Type)))
	}
	b = appendVarintField(b, msgTo, m.To)
	b = appendVarintField(b, msgFrom, m.From)
	b = appendVarintField(b, msgTerm, m.Term)
	b = appendVarintField(b, msgLogTerm, m.LogTerm)
	b = appendVarintField(b, msgIndex, m.Index)
	for _, e := range m.Entries {
		b = appendEntry(pbfield.BeginMessage(b, msgEntries, entrySize(e)), e)
	}
	b = appendVarintField(b, msgCommit, m.Commit)
	if m.Reject != nil {
		b = appendVarintField(b, msgReject, new(protowire.EncodeBool(*m.Reject)))
	}
	b = appendVarintField(b, msgRejectHint, m.RejectHint)
	if m.Context != nil {
		b = pbfield.AppendMessage(b, msgContext, m.Context)
	}
	return appendVarintField(b, msgVote, m.Vote)
}

// DecodeRaft decodes the output of EncodeRaft without its first byte. The entries' data refers to
// b, so the caller must not modify it afterwards.
func DecodeRaft(b []byte) (*raftpb.Message, error) {
	if m := decodeFast(b); m != nil {
		return m, nil
	}
	m := &raftpb.Message{}
	return m, proto.Unmarshal(b, m)
}

// encodeSlow encodes m with the protobuf library.
func encodeSlow(m *raftpb.Message) []byte {
	b := make([]byte, 1, 1+proto.Size(m))
	b[0] = KindRaft
	b, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(b, m)
	if err != nil {
		panic("node: raft message can't be encoded: " + err.Error())
	}
	return b
}

func varintFieldSize(v *uint64) int {
	if v == nil {
		return 0
	}
	return tagBytes + protowire.SizeVarint(*v)
}

// appendVarintField appends a varint field, unless v is nil. It appends a zero too, since the
// fields of raftpb have explicit presence.
func appendVarintField(b []byte, field byte, v *uint64) []byte {
	if v == nil {
		return b
	}
	if *v < 0x80 { // the common case
		return append(b, field<<3, byte(*v))
	}
	return protowire.AppendVarint(append(b, field<<3), *v)
}

func entrySize(e *raftpb.Entry) int {
	size := varintFieldSize(e.Term) + varintFieldSize(e.Index)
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
		b = appendVarintField(b, entryType, new(uint64(*e.Type)))
	}
	b = appendVarintField(appendVarintField(b, entryTerm, e.Term), entryIndex, e.Index)
	if e.Data != nil {
		b = pbfield.AppendMessage(b, entryData, e.Data)
	}
	return b
}

// messageAlloc is a message together with the scalars that its fields point to, so that decoding
// needs one allocation.
type messageAlloc struct {
	message                                                  raftpb.Message
	typ                                                      raftpb.MessageType
	reject                                                   bool
	to, from, term, logTerm, index, commit, rejectHint, vote uint64
}

// decodeFast decodes a common message. It returns nil if b is malformed, or needs the protobuf
// library.
func decodeFast(b []byte) *raftpb.Message {
	a := &messageAlloc{}
	m := &a.message
	r := pbfield.Read(b)
	for r.Next() {
		switch n := uint64(r.Int); r.Field {
		case pbfield.Int | msgType:
			if n > uint64(raftpb.MsgForgetLeader) {
				return nil
			}
			a.typ = raftpb.MessageType(n)
			m.Type = &a.typ
		case pbfield.Int | msgTo:
			a.to = n
			m.To = &a.to
		case pbfield.Int | msgFrom:
			a.from = n
			m.From = &a.from
		case pbfield.Int | msgTerm:
			a.term = n
			m.Term = &a.term
		case pbfield.Int | msgLogTerm:
			a.logTerm = n
			m.LogTerm = &a.logTerm
		case pbfield.Int | msgIndex:
			a.index = n
			m.Index = &a.index
		case pbfield.Bytes | msgEntries:
			e := decodeEntry(r.Bytes)
			if e == nil {
				return nil
			}
			m.Entries = append(m.Entries, e)
		case pbfield.Int | msgCommit:
			a.commit = n
			m.Commit = &a.commit
		case pbfield.Int | msgReject:
			a.reject = protowire.DecodeBool(n)
			m.Reject = &a.reject
		case pbfield.Int | msgRejectHint:
			a.rejectHint = n
			m.RejectHint = &a.rejectHint
		case pbfield.Bytes | msgContext:
			m.Context = append([]byte{}, r.Bytes...)
		case pbfield.Int | msgVote:
			a.vote = n
			m.Vote = &a.vote
		default:
			return nil
		}
	}
	if r.Bad {
		return nil
	}
	return m
}

// entryAlloc is an entry together with the scalars that its fields point to.
type entryAlloc struct {
	entry       raftpb.Entry
	term, index uint64
	typ         raftpb.EntryType
}

// decodeEntry decodes an entry. It returns nil if b is malformed, or needs the protobuf library.
func decodeEntry(b []byte) *raftpb.Entry {
	a := &entryAlloc{}
	e := &a.entry
	r := pbfield.Read(b)
	for r.Next() {
		switch n := uint64(r.Int); r.Field {
		case pbfield.Int | entryType:
			if n > uint64(raftpb.EntryConfChangeV2) {
				return nil
			}
			a.typ = raftpb.EntryType(n)
			e.Type = &a.typ
		case pbfield.Int | entryTerm:
			a.term = n
			e.Term = &a.term
		case pbfield.Int | entryIndex:
			a.index = n
			e.Index = &a.index
		case pbfield.Bytes | entryData:
			e.Data = r.Bytes[:len(r.Bytes):len(r.Bytes)]
		default:
			return nil
		}
	}
	if r.Bad {
		return nil
	}
	return e
}
