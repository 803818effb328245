package statemachine

import (
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// However few versions a cursor knows at a time, it finds all of them, in the order of revisions.
func TestStoredCursor_KnowsFewAtATime(t *testing.T) {
	m := New()
	index := uint64(0)
	do := func(r *pb.InternalRaftRequest) {
		t.Helper()
		index++
		if got, _ := m.Apply(index, 1, &Envelope{Origin: Origin{Proposer: 1, Incarnation: 1, Sequence: index}, Requests: []*pb.InternalRaftRequest{r}}, true); got[0].Err != nil {
			t.Fatal(got[0].Err)
		}
	}
	var want []Revision
	for i := range 40 { // keys are in another order than revisions, and two are written at a time
		put := func(key string) *pb.RequestOp {
			return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key)}}}
		}
		do(&pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{put(fmt.Sprint("k", i*17%40)), put(fmt.Sprint("l", i*11%40))}}})
		want = append(want, Revision{Main: m.Revision(), Sub: 0}, Revision{Main: m.Revision(), Sub: 1})
	}
	do(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k0")}}) // was written first
	do(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: m.Revision()}})
	want = append(want[1:], Revision{Main: m.Revision(), Sub: 0})
	v := m.Publish()
	for _, room := range []int{2, 3, 7, 78, 79, 80, 1000} {
		c := v.Stored()
		c.base.room = room
		for range 3 { // also once it was rewound
			var got []Revision
			for s, ok, err := c.Next(); ok && err == nil; s, ok, err = c.Next() {
				got = append(got, s.Revision)
			}
			if !slices.Equal(got, want) {
				t.Fatalf("with room for %d: %v, want %v", room, got, want)
			}
			c.Rewind()
		}
	}
}
