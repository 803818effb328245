package etcddb_test

import (
	"context"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// What etcd's own store makes of a backup is what the view was: keys at every revision, and their hash.
func TestWriter_EtcdReadsTheSame(t *testing.T) {
	for seed := range uint64(12) {
		s := newStore(t, 100+seed)
		s.anything(300)
		v := s.Publish()
		b := backend.NewDefaultBackend(zap.NewNop(), keep(t, save(t, v, 32<<10)))
		kv := mvcc.NewStore(zap.NewNop(), b, &lease.FakeLessor{}, mvcc.StoreConfig{})
		if kv.Rev() != v.Revision() {
			t.Errorf("seed %d: etcd is at revision %d, and the view at %d", seed, kv.Rev(), v.Revision())
		}
		for rev := max(v.CompactRevision(), 1); rev <= v.Revision(); rev++ {
			want, err := v.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: rev})
			got, gotErr := kv.Range(context.Background(), []byte{0}, []byte{}, mvcc.RangeOptions{Rev: rev})
			if err != nil || gotErr != nil || !slices.EqualFunc(got.KVs, want.Response().GetKvs(), func(a, b *mvccpb.KeyValue) bool { return proto.Equal(a, b) }) {
				t.Fatalf("seed %d: at revision %d etcd has %v, %v, and the view %v, %v", seed, rev, got, gotErr, want, err)
			}
			hash, compacted, err := v.HashKV(rev)
			etcd, _, gotErr := kv.HashStorage().HashByRev(rev)
			if err != nil || gotErr != nil || etcd.Hash != hash || etcd.CompactRevision != compacted {
				t.Fatalf("seed %d: at revision %d etcd has hash %+v, %v, and the view %d, %d, %v", seed, rev, etcd, gotErr, hash, compacted, err)
			}
		}
		if err := kv.Close(); err != nil {
			t.Error(err)
		}
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	}
}
