package model

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
)

// HashKV is etcd's hash of the keys at a revision and of their changes since the last compaction: a CRC-32C of the rows that etcd would store for them. Errors:
// rpctypes.ErrGRPCFutureRev, rpctypes.ErrGRPCCompacted.
func (s *State) HashKV(r *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	at := r.GetRevision()
	switch {
	case at > s.revision:
		return nil, rpctypes.ErrGRPCFutureRev
	case at > 0 && at < s.compacted:
		return nil, rpctypes.ErrGRPCCompacted
	case at <= 0: // docs/differences.md: etcd hashes nothing for a negative revision
		at = s.revision
	}
	return s.hashKV(at, s.compacted), nil
}

// HashKVBefore is what HashKV answered for a revision just before the history was compacted to it, but for the header. Nil: that has never happened. A member may remember it.
func (s *State) HashKVBefore(r *pb.HashKVRequest) *pb.HashKVResponse {
	i := slices.Index(s.compactions, r.GetRevision())
	switch {
	case i < 0 || r.GetRevision() <= 0:
		return nil
	case i == 0:
		return s.hashKV(r.GetRevision(), neverCompacted)
	}
	return s.hashKV(r.GetRevision(), s.compactions[i-1])
}

// hashKV is the hash of what there is at a revision, where the history was compacted to another one.
func (s *State) hashKV(at, compacted int64) *pb.HashKVResponse {
	// What was compacted counts only as far as a read at the revision sees it. Where such a read sees nothing at all, it is what a read at the compaction sees.
	kept := map[*version]bool{}
	visible := s.versionsAt(at)
	if len(visible) == 0 {
		visible = s.versionsAt(compacted)
	}
	for _, v := range visible {
		kept[v] = true
	}
	table := crc32.MakeTable(crc32.Castagnoli)
	hash := crc32.Update(0, table, []byte("key"))
	sub := 0 // of a change within its revision
	for i, v := range s.history {
		sub++
		if i == 0 || s.history[i-1].modRevision != v.modRevision {
			sub = 0
		}
		if v.modRevision > at || v.modRevision <= compacted && !kept[v] {
			continue
		}
		hash = crc32.Update(hash, table, encodeRow(v, sub))
	}
	return &pb.HashKVResponse{Header: header(s.revision), Hash: hash, CompactRevision: compacted, HashRevision: at}
}

// encodeRow is what etcd stores of a change: its revision, marked if it is a deletion, and the key-value.
func encodeRow(v *version, sub int) []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(v.modRevision))
	b = binary.BigEndian.AppendUint64(append(b, '_'), uint64(sub))
	kv := v.keyValue()
	if v.version == 0 {
		b, kv = append(b, 't'), &mvccpb.KeyValue{Key: []byte(v.key)}
	}
	b, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, kv)
	if err != nil {
		panic("model: a key-value can't be encoded: " + err.Error())
	}
	return b
}
