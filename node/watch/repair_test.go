package watch_test

import (
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

// spoilt are files of values that can be damaged.
type spoilt struct {
	kvs     [][]byte
	damaged bool
}

func (f *spoilt) ReadExtent(at store.Extent, _ int, _ func() ([]byte, error)) ([]byte, error) {
	if f.damaged {
		return nil, errors.New("damaged")
	}
	return f.kvs[at.Offset], nil
}

// take has all large values leave the memory.
func (f *spoilt) take(m *statemachine.Machine) {
	found := m.Unwritten(0, 1<<20)
	pieces := make([]store.Extent, len(found))
	for i := range found {
		pieces[i] = store.Extent{File: 1, Offset: int64(len(f.kvs)), Bytes: 1}
		f.kvs = append(f.kvs, found[i].KeyValue)
	}
	m.Written(found, pieces)
}

// Watches wait for a value that is damaged here, and no other watch waits with them. They end only where
// nobody has it.
func TestStream_WaitsForADamagedValue(t *testing.T) {
	for _, mended := range []bool{true, false} {
		w, files := newWorld(t), &spoilt{}
		w.local.SetExternal(store.External{From: 100, Files: storetest.Files(files.ReadExtent)})
		value := strings.Repeat("v", 200)
		w.put("large", value)
		w.catchUp()
		files.take(w.local)
		files.damaged = true

		var awaited []func()
		c := w.client(watch.Options{Await: func(v *store.ValueError, done func()) {
			if string(v.Key) != "large" {
				t.Errorf("the value of %q is awaited", v.Key)
			}
			awaited = append(awaited, done)
		}})
		c.create(&pb.WatchCreateRequest{WatchId: 1, Key: []byte("large"), StartRevision: 2})
		c.create(&pb.WatchCreateRequest{WatchId: 2, Key: []byte("other"), StartRevision: 2})
		c.drain()
		w.attach()
		w.put("other", "small")
		w.catchUp()
		if out := c.drain(); len(out) != 1 || out[0].WatchId != 2 || len(out[0].Events) != 1 {
			t.Errorf("while a value is awaited, the client is told %v", out)
		}
		if len(awaited) != 1 {
			t.Fatalf("the value is awaited %d times", len(awaited))
		}
		files.damaged = !mended
		awaited[0]()
		out := c.drain()
		switch {
		case len(out) != 1 || out[0].WatchId != 1:
			t.Errorf("repaired %v: the client is told %v", mended, out)
		case mended && (len(out[0].Events) != 1 || string(out[0].Events[0].Kv.Value) != value):
			t.Errorf("the value is there again, and the client is told %v", out)
		case !mended && (!out[0].Canceled || !strings.Contains(out[0].CancelReason, "can't be read")):
			t.Errorf("nobody has the value, and the client is told %v", out)
		}
		if len(awaited) != 1 {
			t.Errorf("the value is awaited again")
		}
	}
}
