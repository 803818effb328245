package watch_test

import (
	"reflect"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/watch"
)

func TestCursors_TellHowFarEachWatchIs(t *testing.T) {
	w := newWorld(t)
	for range 4 {
		w.put("a", "1") // revisions 2 to 5
	}
	w.catchUp()
	c := w.client(watch.Options{PackEvents: 1, ChunkBytes: 1})
	c.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 3})
	c.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 3})
	c.create(&pb.WatchCreateRequest{Key: []byte("b")})
	want := []watch.Cursor{
		{Watch: 0, Next: 3, Shared: []int64{0, 1}},
		{Watch: 1, Next: 3, Shared: []int64{0, 1}},
		{Watch: 2, Next: 6, Synced: true, Shared: []int64{2}},
	}
	if got := c.stream.Cursors(); !reflect.DeepEqual(got, want) {
		t.Errorf("at first %+v", got)
	}
	c.stream.Step()
	want[0].Next, want[1].Next = 4, 4
	if got := c.stream.Cursors(); !reflect.DeepEqual(got, want) {
		t.Errorf("after a step of one revision %+v", got)
	}
	c.drain()
	want[0].Next, want[0].Synced, want[1].Next, want[1].Synced = 6, true, 6, true
	if got := c.stream.Cursors(); !reflect.DeepEqual(got, want) {
		t.Errorf("at the end %+v", got)
	}
}
