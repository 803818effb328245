package statemachine

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/inspect"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// signed applies a request as somebody's.
func (g *grown) signed(r *pb.InternalRaftRequest, a store.Author) {
	g.t.Helper()
	index, _ := g.m.Applied()
	g.m.Apply(index+1, 1, &logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index + 1}, UnixMs: a.UnixMs,
		Callers: []logentry.CallerRun{{Requests: 1, Caller: logentry.Caller{User: a.User}, Address: a.Address}}, Requests: []*pb.InternalRaftRequest{r}}, false)
}

// An author stays with its version: whatever its size, beside links, where the value lies outside, when
// the version moves, and in a machine that is made of a snapshot.
func TestAuthor_StaysWithItsVersion(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := &grown{t: t, m: New()}
		if rapid.Bool().Draw(t, "values outside") {
			g.m.SetExternal(store.External{From: 700})
		}
		g.m.setFormat(format.Authors)
		wrote := map[int64]*store.Author{}
		look := func(m *Machine) {
			t.Helper()
			v := m.Publish()
			for i := range 12 {
				past, more, err := v.KeyHistory(inspect.HistoryQuery{Key: fmt.Append(nil, "/k/", i), Limit: 1e6, Bytes: 1 << 30})
				if err != nil || more {
					t.Fatal(err)
				}
				for _, p := range past {
					want, got := wrote[p.ModRevision], p.Author
					if (got == nil) != (want == nil) || got != nil && *got != *want {
						t.Fatalf("revision %d of %s is by %+v, want %+v", p.ModRevision, p.Key, got, want)
					}
				}
			}
		}
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			for range rapid.IntRange(1, 60).Draw(t, "writes") {
				key := fmt.Sprint("/k/", rapid.IntRange(0, 11).Draw(t, "key"))
				r := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: make([]byte, rapid.SampledFrom([]int{0, 1, 2, 3, 9, 200, 900}).Draw(t, "size"))}}
				if rapid.IntRange(0, 9).Draw(t, "deletes") == 0 {
					r = &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte(key)}}
				}
				var by *store.Author
				if rapid.IntRange(0, 4).Draw(t, "unknown") > 0 {
					by = &store.Author{UnixMs: 1000 * rapid.Int64Range(1, 1<<32-1).Draw(t, "time"), User: rapid.SampledFrom([]string{"", "ann", "somebody.example"}).Draw(t, "user"),
						Address: rapid.SampledFrom([]string{"", "127.0.0.1", "fd00::/64", "@"}).Draw(t, "address")}
				}
				before := g.m.Revision()
				if by == nil {
					g.apply(r)
				} else {
					g.signed(r, *by)
				}
				if now := g.m.Revision(); now > before {
					wrote[now] = by
				}
			}
			if now := g.m.Revision(); now > g.m.CompactRevision() && rapid.Bool().Draw(t, "compacts") {
				g.compact(now)
				g.settle(rapid.IntRange(1, 100).Draw(t, "budget"))
			}
		}
		look(g.m)
		data := g.snapshot()
		again, err := Restore(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		look(again)
		if a, b := historyHash(t, g.m.Published()), historyHash(t, again.Published()); a != b {
			t.Fatalf("the history's hash is %x, of the restored state %x", a, b)
		}
	})
}

// Members of a cluster whose format version has no place for authors store none.
func TestAuthor_IsUnknownBeforeItsFormat(t *testing.T) {
	g := &grown{t: t, m: New()}
	g.m.setFormat(format.Reserve)
	g.signed(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k")}}, store.Author{User: "ann", UnixMs: 10})
	if past, _, err := g.m.Publish().KeyHistory(inspect.HistoryQuery{Key: []byte("k"), Limit: 1}); err != nil || len(past) != 1 || past[0].Author != nil {
		t.Errorf("%+v, %v", past, err)
	}
}

// A snapshot of format 8, the first one with authors, is read, and is written again byte for byte.
func TestSnapshot_FormatEightStays(t *testing.T) {
	g := &grown{t: t, m: New()}
	g.put("pod", "1")
	g.m.setFormat(format.Authors)
	g.signed(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("pod"), Value: []byte("2")}}, store.Author{User: "ann", Address: "192.0.2.1", UnixMs: 1_766_000_000_120})
	g.signed(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("pod")}}, store.Author{Address: "fd00::/64", UnixMs: 1_766_000_000_990})
	const file = "testdata/snapshot-8.bin"
	if flag.Lookup("rewrite").Value.String() == "true" {
		if err := os.WriteFile(file, g.snapshot(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	m, err := Restore(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	again := &grown{t: t, m: m}
	if !bytes.Equal(again.snapshot(), data) || !bytes.Equal(g.snapshot(), data) {
		t.Error("the same state is written otherwise now")
	}
}

// An author of whom there is only an address takes one word of a block.
func TestCost_BytesOfAnAuthor(t *testing.T) {
	const keys = 8000
	measure := func(a store.Author) (words int) {
		g := &grown{t: t, m: New()}
		g.m.setFormat(format.Authors)
		for i := range keys {
			g.signed(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "/k/%06d", i), Value: make([]byte, 200+i%8)}}, a)
		}
		return int(g.m.store.Stats().LiveBytes / 8)
	}
	without, with := measure(store.Author{}), measure(store.Author{UnixMs: 1_766_000_000_120, Address: "10.1.2.3"})
	if with-without != keys {
		t.Errorf("%d authors take %d words", keys, with-without)
	}
}
