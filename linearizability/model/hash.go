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

// HashKV returns etcd's hash of the keys at a revision and their changes since the last compaction:
// a CRC-32C of etcd's backend rows. Errors: rpctypes.ErrGRPCFutureRev, rpctypes.ErrGRPCCompacted.
func (s *State) HashKV(r *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	revision := r.GetRevision()
	switch {
	case revision > s.revision:
		return nil, rpctypes.ErrGRPCFutureRev
	case revision > 0 && s.unreadable(revision):
		return nil, rpctypes.ErrGRPCCompacted
	case revision <= 0: // netio/apiserver/DESIGN.md: etcd hashes nothing for a negative revision
		revision = s.revision
	}
	return s.hashKV(revision, s.compacted), nil
}

// HashKVBefore returns HashKV's response, except for the header, just before the compaction to that
// revision. A member may cache it. It returns nil if there was no such compaction.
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

// hashKV returns the hash at a revision, given the compact revision.
func (s *State) hashKV(revision, compacted int64) *pb.HashKVResponse {
	// A compacted version counts only if it is visible at the revision. If no key is visible there,
	// the versions visible at the compact revision count.
	kept := map[*version]bool{}
	visible := s.versionsAt(revision)
	if len(visible) == 0 {
		visible = s.versionsAt(compacted)
	}
	for _, v := range visible {
		kept[v] = true
	}
	table := crc32.MakeTable(crc32.Castagnoli)
	hash := crc32.Update(0, table, []byte("key"))
	sub := 0 // the change's sub-revision
	for i, v := range s.history {
		sub++
		if i == 0 || s.history[i-1].Mod != v.Mod {
			sub = 0
		}
		if v.Mod > revision || v.Mod <= compacted && !kept[v] {
			continue
		}
		hash = crc32.Update(hash, table, encodeRow(v, sub))
	}
	return &pb.HashKVResponse{Header: header(s.revision), Hash: hash, CompactRevision: compacted, HashRevision: revision}
}

// encodeRow returns etcd's backend row for a change: its revision, a tombstone mark if it is a
// deletion, and the key-value.
func encodeRow(v *version, sub int) []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(v.Mod))
	b = binary.BigEndian.AppendUint64(append(b, '_'), uint64(sub))
	kv := v.keyValue()
	if v.Count == 0 {
		b, kv = append(b, 't'), &mvccpb.KeyValue{Key: []byte(v.key)}
	}
	b, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, kv)
	if err != nil {
		panic("model: a key-value can't be encoded: " + err.Error())
	}
	return b
}
