package node

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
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

func encodeRaft(m *raftpb.Message) []byte {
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
		size += tagBytes + protowire.SizeBytes(len(m.Context))
	}
	for _, e := range m.Entries {
		size += tagBytes + protowire.SizeBytes(sizeOfEntry(e))
	}

	b := append(make([]byte, 0, size), kindRaft)
	if m.Type != nil {
		b = appendNumber(b, msgType, new(uint64(*m.Type)))
	}
	b = appendNumber(b, msgTo, m.To)
	b = appendNumber(b, msgFrom, m.From)
	b = appendNumber(b, msgTerm, m.Term)
	b = appendNumber(b, msgLogTerm, m.LogTerm)
	b = appendNumber(b, msgIndex, m.Index)
	for _, e := range m.Entries {
		b = protowire.AppendTag(b, msgEntries, protowire.BytesType)
		b = appendEntry(protowire.AppendVarint(b, uint64(sizeOfEntry(e))), e)
	}
	b = appendNumber(b, msgCommit, m.Commit)
	if m.Reject != nil {
		b = appendNumber(b, msgReject, new(protowire.EncodeBool(*m.Reject)))
	}
	b = appendNumber(b, msgRejectHint, m.RejectHint)
	if m.Context != nil {
		b = protowire.AppendBytes(protowire.AppendTag(b, msgContext, protowire.BytesType), m.Context)
	}
	return appendNumber(b, msgVote, m.Vote)
}

func encodeRare(m *raftpb.Message) []byte {
	b := make([]byte, 1, 1+proto.Size(m))
	b[0] = kindRaft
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

func appendNumber(b []byte, field protowire.Number, v *uint64) []byte {
	if v == nil {
		return b
	}
	if *v < 0x80 { // as most are
		return append(b, tag(field, protowire.VarintType), byte(*v))
	}
	return protowire.AppendVarint(append(b, tag(field, protowire.VarintType)), *v)
}

func sizeOfEntry(e *raftpb.Entry) int {
	size := sizeOfNumber(e.Term) + sizeOfNumber(e.Index)
	if e.Type != nil {
		size += tagBytes + protowire.SizeVarint(uint64(*e.Type))
	}
	if e.Data != nil {
		size += tagBytes + protowire.SizeBytes(len(e.Data))
	}
	return size
}

func appendEntry(b []byte, e *raftpb.Entry) []byte {
	if e.Type != nil {
		b = appendNumber(b, entryType, new(uint64(*e.Type)))
	}
	b = appendNumber(appendNumber(b, entryTerm, e.Term), entryIndex, e.Index)
	if e.Data != nil {
		b = protowire.AppendBytes(protowire.AppendTag(b, entryData, protowire.BytesType), e.Data)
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

// decodeRaft reads what encodeRaft has written, but for the first byte. It keeps no reference to b.
func decodeRaft(b []byte) (*raftpb.Message, error) {
	if m := decodeUsual(b); m != nil {
		return m, nil
	}
	m := &raftpb.Message{}
	return m, proto.Unmarshal(b, m)
}

// decodeUsual returns nil for a message that has anything unusual, or is damaged.
func decodeUsual(b []byte) *raftpb.Message {
	h := &heard{}
	m := &h.message
	for len(b) > 0 {
		f, n := readField(b)
		if n < 0 {
			return nil
		}
		b = b[n:]
		switch f.tag {
		case tag(msgType, protowire.VarintType):
			if f.number > uint64(raftpb.MsgForgetLeader) {
				return nil
			}
			h.kind = raftpb.MessageType(f.number)
			m.Type = &h.kind
		case tag(msgTo, protowire.VarintType):
			h.to, m.To = f.number, &h.to
		case tag(msgFrom, protowire.VarintType):
			h.from, m.From = f.number, &h.from
		case tag(msgTerm, protowire.VarintType):
			h.term, m.Term = f.number, &h.term
		case tag(msgLogTerm, protowire.VarintType):
			h.logTerm, m.LogTerm = f.number, &h.logTerm
		case tag(msgIndex, protowire.VarintType):
			h.index, m.Index = f.number, &h.index
		case tag(msgEntries, protowire.BytesType):
			e := decodeEntry(f.bytes)
			if e == nil {
				return nil
			}
			m.Entries = append(m.Entries, e)
		case tag(msgCommit, protowire.VarintType):
			h.commit, m.Commit = f.number, &h.commit
		case tag(msgReject, protowire.VarintType):
			h.reject, m.Reject = protowire.DecodeBool(f.number), &h.reject
		case tag(msgRejectHint, protowire.VarintType):
			h.rejectHint, m.RejectHint = f.number, &h.rejectHint
		case tag(msgContext, protowire.BytesType):
			m.Context = append([]byte{}, f.bytes...)
		case tag(msgVote, protowire.VarintType):
			h.ballot, m.Vote = f.number, &h.ballot
		default:
			return nil
		}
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
	for len(b) > 0 {
		f, n := readField(b)
		if n < 0 {
			return nil
		}
		b = b[n:]
		switch f.tag {
		case tag(entryType, protowire.VarintType):
			if f.number > uint64(raftpb.EntryConfChangeV2) {
				return nil
			}
			h.kind = raftpb.EntryType(f.number)
			e.Type = &h.kind
		case tag(entryTerm, protowire.VarintType):
			h.term, e.Term = f.number, &h.term
		case tag(entryIndex, protowire.VarintType):
			h.index, e.Index = f.number, &h.index
		case tag(entryData, protowire.BytesType):
			e.Data = append([]byte{}, f.bytes...)
		default:
			return nil
		}
	}
	return e
}

// field is one that was read: a number, or bytes.
type field struct {
	tag    byte
	number uint64
	bytes  []byte
}

func tag(field protowire.Number, t protowire.Type) byte { return byte(protowire.EncodeTag(field, t)) }

// readField reads a field whose tag takes one byte. n is how many bytes it takes; below 0: it is none of the kinds that are read here, or damaged.
func readField(b []byte) (f field, n int) {
	f.tag = b[0]
	if f.tag >= 0x80 {
		return f, -1
	}
	switch protowire.Type(f.tag & 7) {
	case protowire.VarintType:
		if len(b) > tagBytes && b[tagBytes] < 0x80 { // as most are
			f.number = uint64(b[tagBytes])
			return f, tagBytes + 1
		}
		f.number, n = protowire.ConsumeVarint(b[tagBytes:])
	case protowire.BytesType:
		f.bytes, n = protowire.ConsumeBytes(b[tagBytes:])
	default:
		return f, -1
	}
	if n < 0 {
		return f, n
	}
	return f, tagBytes + n
}
