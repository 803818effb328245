package watch_test

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

// wantProgress requests progress, and expects it at the newest revision, after this many events.
func wantProgress(t *testing.T, c *client, events int) {
	t.Helper()
	c.progress()
	out := c.drain()
	for _, r := range out {
		events -= len(r.Events)
	}
	last := len(out) - 1
	if events != 0 || last < 0 || out[last].WatchId != watch.EveryWatch ||
		out[last].Header.Revision != c.w.rev {
		t.Fatalf("at revision %d, the responses are %v", c.w.rev, out)
	}
}

// attachedClient returns a stream that knows all its topics to be attached.
func attachedClient(t *testing.T, w *world, o watch.Options, keys ...string) *client {
	t.Helper()
	c := w.client(o)
	for _, key := range keys {
		c.create(&pb.WatchCreateRequest{Key: []byte(key)})
	}
	c.drain()
	w.attach()
	wantProgress(t, c, 0)
	return c
}

func TestProgress_VisitsNoIdleWatcher(t *testing.T) {
	w := newWorld(t)
	c := attachedClient(t, w, watch.Options{}, "a", "b", "c")
	defer c.stream.HideTopics()()
	w.put("unwatched", "")
	w.catchUp()
	wantProgress(t, c, 0)
	w.put("b", "1")
	w.catchUp()
	wantProgress(t, c, 1)
}

// The events of a topic that is not attached yet have no marks.
func TestProgress_ScansForANewTopic(t *testing.T) {
	w := newWorld(t)
	c := attachedClient(t, w, watch.Options{}, "a")
	c.create(&pb.WatchCreateRequest{Key: []byte("b")})
	c.drain()
	attachments := w.waiting
	w.waiting = nil
	w.put("b", "1")
	w.catchUp()
	wantProgress(t, c, 1)
	w.waiting = attachments
}

// A cohort that waits for a repair is in no queue.
func TestProgress_WaitsForARepair(t *testing.T) {
	w, files := newWorld(t), &spoilt{}
	w.local.SetExternal(store.External{From: 100, Files: storetest.Files(files.ReadExtent)})
	var repaired func()
	await := func(_ *store.ValueError, done func()) { repaired = done }
	c := attachedClient(t, w, watch.Options{Await: await}, "large")
	w.put("large", strings.Repeat("v", 200))
	w.catchUp()
	files.take(w.local)
	files.damaged = true
	c.progress()
	if out := c.drain(); len(out) != 0 {
		t.Fatalf("before the repair, the responses are %v", out)
	}
	files.damaged = false
	repaired()
	wantProgress(t, c, 1)
}

// The client would resume at the reported revision, which is before the watch's start.
func TestProgress_IsNotReportedBeforeAStartRevision(t *testing.T) {
	w := newWorld(t)
	c := attachedClient(t, w, watch.Options{}, "a")
	c.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: w.rev + 2})
	c.drain()
	c.progress()
	if out := c.drain(); len(out) != 0 {
		t.Fatalf("the responses are %v", out)
	}
}
