package observed_test

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	. "github.com/detcd/detcd/linearizability/observed"
)

// A client knows only its own writes. Those of others are gaps between their revisions.
func TestCommittedLog_AfterSkipsRevisionsButNeverGoesBack(t *testing.T) {
	var log []Applied
	for _, after := range []int64{0, 9, 0, 3, 12} {
		log = append(log, Applied{PrevRevision: after,
			Request: &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k")}}})
	}
	committedLog := NewCommittedLog(log, func(uint64) (m Timestamp) { return m })
	var revisions []int64
	for i, e := range committedLog.EventsSince(0) {
		revisions = append(revisions, e.Kv.ModRevision)
		if e.Kv.CreateRevision != 2 || e.Kv.Version != int64(i+1) {
			t.Errorf("a gap has changed the key: %v", e.Kv)
		}
	}
	if want := []int64{2, 10, 11, 12, 13}; !slices.Equal(revisions, want) {
		t.Errorf("the puts have made the revisions %v, want %v", revisions, want)
	}
}
