package statemachine

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

// nowhere has a machine give up its values as a member's does, and keeps none of them.
func nowhere() store.External {
	pieces := func(n int) []store.Extent {
		all := make([]store.Extent, n)
		for i := range all {
			all[i] = store.Extent{File: 1, Bytes: 1}
		}
		return all
	}
	return store.External{
		From: 1025, AgingFrom: 128, FilesAllowed: true,
		Files: storetest.Files(new(memoryFiles).ReadExtent), History: 1 << 20,
		Write:      func(v []store.Unwritten) ([]store.Extent, error) { return pieces(len(v)), nil },
		WriteAging: func(a *store.Aging) ([]store.Extent, error) { return pieces(len(a.KeyValues())), nil },
	}
}

func TestRestorer_MemoryIsALowerBound(t *testing.T) {
	for _, valueBytes := range []int{0, 200, 2000} {
		for _, keys := range []int{10, 10_000} {
			g := &grown{t: t, m: New()}
			for i := range 10_000 {
				put := &pb.PutRequest{Key: fmt.Appendf(nil, "%040d", i%keys)}
				put.Value = make([]byte, valueBytes)
				g.apply(&pb.InternalRaftRequest{Put: put})
			}
			data := g.snapshot()
			m, err := RestoreWith(bytes.NewReader(data), format.Newest, nowhere())
			if err != nil {
				t.Fatal(err)
			}
			r := NewRestorer(format.Newest, store.External{})
			r.SkipKeys = true
			if _, err := r.Write(data); err != nil {
				t.Fatal(err)
			}
			if _, loaded := r.Memory(); loaded > m.Memory() || loaded < m.Memory()/4 {
				t.Errorf("%d keys of %d bytes: estimated %d, loaded %d",
					keys, valueBytes, loaded, m.Memory())
			}
		}
	}
}

// What a machine says of its memory is what Go says, for states of each kind: as they have grown, and
// as a start loads them.
func TestMemory_IsWhatTheHeapHas(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for name, c := range map[string]struct {
		puts, keys, bytes int
		lease             int64
		old               bool
	}{
		"tiny values":                    {puts: 100_000, keys: 100_000, bytes: 1},
		"small values":                   {puts: 40_000, keys: 40_000, bytes: 256},
		"large values":                   {puts: 40_000, keys: 40_000, bytes: 2000},
		"large values that have no file": {puts: 5000, keys: 5000, bytes: 2000, old: true},
		"old history":                    {puts: 100_000, keys: 100, bytes: 225},
		"keys of a lease":                {puts: 50_000, keys: 50_000, bytes: 1, lease: 7},
	} {
		compare := func(how string, m *Machine, before int64) {
			if heap := heapBytes() - before; m.Memory() < heap*90/100 || m.Memory() > heap*110/100 {
				t.Errorf("%s, %s: it says %d bytes, and takes %d", name, how, m.Memory(), heap)
			}
			runtime.KeepAlive(m)
		}
		outside, value := nowhere(), []byte(strings.Repeat("v", c.bytes))
		outside.FilesAllowed = !c.old
		before := heapBytes()
		g := &grown{t: t, m: New()}
		g.m.SetExternal(outside)
		g.apply(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 7, TTL: 100}})
		for i := range c.puts {
			key := fmt.Appendf(nil, "/registry/pods/default/%013d", i*7919%c.keys)
			g.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: key, Value: value, Lease: c.lease}})
			if err := g.m.Shrink(); err != nil {
				t.Fatal(err)
			}
		}
		content := g.m.Publish().Snapshot()
		compare("grown", g.m, before)
		var file bytes.Buffer
		content.ReferenceFiles = true
		if _, err := content.WriteTo(&file); err != nil {
			t.Fatal(err)
		}
		before = heapBytes()
		loaded, err := RestoreWith(bytes.NewReader(file.Bytes()), format.Newest, outside)
		if err != nil {
			t.Fatal(err)
		}
		compare("loaded", loaded, before)
		runtime.KeepAlive(g)
		runtime.KeepAlive(&file)
	}
}
