package watch_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

const (
	largeKeys = 40
	largePack = 1000 // bytes
)

// largeDelete is a world in which one revision deletes many keys whose values lie in files. Its
// client has watched them with prev_kv, and has not stepped since.
func largeDelete(t *testing.T, o watch.Options, watches ...*pb.WatchCreateRequest) (*client, *spoilt) {
	w, files := newWorld(t), &spoilt{}
	w.local.SetExternal(store.External{From: 100, Files: storetest.Files(files.ReadExtent)})
	for i := range largeKeys {
		w.put(fmt.Sprintf("k/%02d", i), strings.Repeat(fmt.Sprintf("%02d", i), 100))
	}
	w.catchUp()
	files.take(w.local)
	o.PackBytes, o.FragmentBytes = largePack, 2*largePack
	c := w.client(o)
	for _, r := range watches {
		r.Key, r.RangeEnd, r.PrevKv = []byte("k/"), []byte("k0"), true
		c.create(r)
	}
	c.drain()
	w.attach()
	w.commit(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k/"), RangeEnd: []byte("k0")}})
	w.catchUp()
	return c, files
}

// tellsAll checks the events of largeDelete.
func tellsAll(t *testing.T, messages ...*pb.WatchResponse) {
	t.Helper()
	n := 0
	for i, m := range messages {
		if m.Fragment != (i < len(messages)-1) || m.Canceled {
			t.Errorf("message %d of %d: fragment %v, canceled %v", i, len(messages), m.Fragment, m.Canceled)
		}
		for _, e := range m.Events {
			if want := bytes.Repeat(fmt.Appendf(nil, "%02d", n), 100); !bytes.Equal(e.PrevKv.GetValue(), want) {
				t.Fatalf("event %d is %v", n, e)
			}
			n++
		}
	}
	if n != largeKeys {
		t.Errorf("%d events", n)
	}
}

func TestLarge_IsReadAsItIsSent(t *testing.T) {
	for _, test := range []struct {
		name      string
		meanwhile func(c *client)
		cut       bool
	}{
		{"nothing happens", func(*client) {}, false},
		{"a compaction passes it", func(c *client) { c.w.put("x", ""); c.w.compact(c.w.rev) }, false},
		{"its view is unpinned", func(c *client) { c.stream.Unpin(); c.w.put("x", ""); c.w.compact(2) }, false},
		{"the state is replaced", func(c *client) { c.stream.Unpin(); c.w.restore() }, false},
		{"its old values are compacted", func(c *client) { c.stream.Unpin(); c.w.compact(c.w.rev) }, true},
		{"it was compacted", func(c *client) { c.stream.Unpin(); c.w.put("x", ""); c.w.compact(c.w.rev) }, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.cut {
				mark.Named("a large revision is compacted while it is being sent").Expect(t)
			}
			c, _ := largeDelete(t, watch.Options{}, &pb.WatchCreateRequest{})
			if out, more := c.stream.StepBriefly(); len(out) > 0 || !more {
				t.Fatalf("a brief step tells %d responses; more: %v", len(out), more)
			}
			out, _ := c.stream.Step()
			if len(out) != 1 || out[0].Large == nil || len(out[0].Events) > 0 || out[0].EventCount != largeKeys {
				t.Fatalf("the step returns %+v", out)
			}
			whole := out[0]
			size, next := whole.Large.Pieces()
			for len(whole.Events) < size {
				piece, err := next()
				if test.cut && status.Code(err) == codes.Unavailable {
					return
				}
				if err != nil || len(piece) > largePack {
					t.Fatalf("a piece of %d bytes, error %v", len(piece), err)
				}
				if whole.Events = append(whole.Events, piece...); len(whole.Events) == len(piece) {
					test.meanwhile(c)
					c.w.catchUp()
				}
			}
			if tellsAll(t, whole.Message(nil)); test.cut || len(whole.Events) != size {
				t.Errorf("%d of %d bytes were read", len(whole.Events), size)
			}
			c.stream.Close()
			if others, _ := c.w.local.PinnedViews(); others > 0 {
				t.Error("the view stays pinned")
			}
		})
	}
}

// Where there is no memory for one message, only those watches end that need one.
func TestLarge_EndsAWatchThatTakesItWhole(t *testing.T) {
	c, _ := largeDelete(t, watch.Options{Whole: func(int) bool { return false }},
		&pb.WatchCreateRequest{WatchId: 1}, &pb.WatchCreateRequest{WatchId: 2, Fragment: true})
	out := c.drain()
	if !out[0].Canceled || out[0].WatchId != 1 || !strings.Contains(out[0].CancelReason, "fragment=true") {
		t.Errorf("the first watch is told %v", out[0])
	}
	if tellsAll(t, out[1:]...); len(out) < 5 || c.stream.Watchers() != 1 {
		t.Errorf("%d messages, and %d watchers are left", len(out), c.stream.Watchers())
	}
}

// No message begins that would meet damage, and the member hears of all of it at once.
func TestLarge_WaitsForDamagedValuesBeforeItBegins(t *testing.T) {
	var awaited []func()
	c, files := largeDelete(t, watch.Options{Await: func(_ *store.ValueError, done func()) {
		awaited = append(awaited, done)
	}}, &pb.WatchCreateRequest{})
	damaged := 0
	c.w.local.SetExternal(store.External{From: 100, Files: storetest.Files(files.ReadExtent), Damaged: func(*store.ValueError) { damaged++ }})
	files.damaged = true
	if out := c.drain(); len(out) > 0 || len(awaited) != 1 || damaged != largeKeys {
		t.Fatalf("%d responses, %d waits, %d values are known to be damaged", len(out), len(awaited), damaged)
	}
	files.damaged = false
	awaited[0]()
	tellsAll(t, c.drain()...)
}
