package watch_test

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

// A brief step tells what is at hand. It leaves values on the disk, and watches that catch up, to
// the next whole step.
func TestStream_StepsBriefly(t *testing.T) {
	w, files := newWorld(t), &spoilt{}
	w.local.SetExternal(store.External{From: 100, Files: storetest.Files(files.ReadExtent)})
	large := strings.Repeat("v", 200)
	w.put("small", "old")
	w.put("large", large)
	w.catchUp()
	c := w.client(watch.Options{})
	c.create(&pb.WatchCreateRequest{WatchId: 1, Key: []byte("small"), PrevKv: true})
	c.create(&pb.WatchCreateRequest{WatchId: 2, Key: []byte("large")})
	c.create(&pb.WatchCreateRequest{WatchId: 3, Key: []byte("large"), PrevKv: true})
	c.drain()
	w.attach()
	c.drain()

	for _, step := range []struct {
		what, key, value string
		told             []int64 // by a brief step
		left             int     // for a whole one
	}{
		{"a small value", "small", "new", []int64{1}, 0},
		{"a value that lies outside", "large", large + "!", nil, 2},
		{"one that does not, where the one before does", "large", "little", []int64{2}, 1},
	} {
		w.put(step.key, step.value)
		w.catchUp()
		files.take(w.local)
		var told []int64
		for more := true; more; {
			var out []watch.Response
			out, more = c.stream.StepBriefly()
			for _, r := range out {
				told = append(told, r.WatchID)
			}
			if len(out) == 0 {
				break
			}
		}
		if len(told) != len(step.told) || len(told) > 0 && told[0] != step.told[0] {
			t.Errorf("%s: a brief step tells watches %v", step.what, told)
		}
		if out, more := c.stream.Step(); len(out) != step.left || more {
			t.Errorf("%s: a whole step tells %d watches after it, and more is %v", step.what, len(out), more)
		}
	}

	c.create(&pb.WatchCreateRequest{WatchId: 4, Key: []byte("small"), StartRevision: 1})
	if out, more := c.stream.StepBriefly(); len(out) != 1 || !out[0].Created || !more {
		t.Errorf("a watch that begins in the past: %v, more %v", out, more)
	}
	if out, more := c.stream.Step(); len(out) != 1 || out[0].EventCount != 2 || more {
		t.Errorf("then: %v, more %v", out, more)
	}
}
