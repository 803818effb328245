package statemachine

import (
	"bytes"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

// filedMachine is a machine whose values leave the memory when it is told so.
type filedMachine struct {
	grown
	files memoryFiles
}

// newFiledMachine keeps values of so many bytes or more outside of the blocks.
func newFiledMachine(t testing.TB, from int) *filedMachine {
	g := &filedMachine{grown: grown{t: t, m: New()}}
	g.m.SetExternal(store.External{From: from, Files: storetest.Files(g.files.ReadExtent)})
	g.m.setFormat(format.Newest)
	return g
}

// Members ask each other for any version that they ever had. One that a compaction has hidden is
// found until it is removed, and then it is not there: no link is followed to where it was.
func TestRepairValue_AsksForCompactedVersions(t *testing.T) {
	for _, versions := range []int{3, 20 * store.LinkEvery} {
		g, key := newFiledMachine(t, 1), []byte("k")
		for i := range versions {
			g.put("k", fmt.Sprint("value ", i))
		}
		g.files.writeOut(g.m)
		look := func(oldest int64) {
			t.Helper()
			for rev := int64(2); rev <= g.m.Revision(); rev++ {
				at, there := store.Revision{Main: rev}, rev >= oldest
				kv, err := g.m.Publish().ValueAt(key, at)
				if err != nil || there != (kv != nil) || there && !bytes.Equal(kv, g.files.kvs[rev-2]) {
					t.Fatalf("revision %d, the oldest is %d: %q, error %v", rev, oldest, kv, err)
				}
				if lacks, repaired := g.m.FileOnlyBytes(key, at) > 0, g.m.RepairValue(key, at, nil); lacks != there || repaired == there {
					t.Fatalf("revision %d, the oldest is %d: lacks %v, repaired %v", rev, oldest, lacks, repaired)
				}
			}
		}
		compacted := g.m.Revision() - int64(versions/10)
		g.compact(compacted)
		look(2)
		g.settle(100)
		look(compacted)
	}
}

// A backup has all changes of the compacted revision, also of a key that did not outlast it.
func TestRepairValue_FindsWhatTheCompactedRevisionPutAndDeleted(t *testing.T) {
	g, key := newFiledMachine(t, 1), []byte("k")
	put := &pb.PutRequest{Key: key, Value: []byte("value")}
	remove := &pb.DeleteRangeRequest{Key: key, RangeEnd: []byte{0}}
	g.apply(&pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestPut{RequestPut: put}},
		{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: remove}},
	}}})
	g.files.writeOut(g.m)
	g.compact(2)
	g.settle(100)
	at := store.Revision{Main: 2}
	kv, err := g.m.Publish().ValueAt(key, at)
	if err != nil || kv == nil || g.m.FileOnlyBytes(key, at) == 0 {
		t.Fatalf("the value is %q, and %d bytes are in files: %v", kv, g.m.FileOnlyBytes(key, at),
			err)
	}
	g.files.lost = true
	if _, err := g.m.Publish().CheckValues(0, 1<<20); err == nil {
		t.Error("the scrub does not find the damage")
	}
	if !g.m.RepairValue(key, at, kv) || g.m.FileOnlyBytes(key, at) > 0 {
		t.Error("it is not repaired")
	}
}
