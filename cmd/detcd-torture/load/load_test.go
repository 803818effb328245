package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/watches"
)

func newWorld(address string, ways ...protocol.Kind) *World {
	return &World{Addresses: []string{address}, Detcd: true, Protocols: ways, BulkKeys: 2,
		Tally: new(Tally)}
}

// runPhase lets clients work until there is enough to judge, so that a busy machine judges no less
// than an idle one. As in a real run, the first failure ends it.
func runPhase(t *testing.T, w *World, plan Plan, enough func() bool) (CheckCounts, error) {
	ctx, fail := context.WithCancelCause(t.Context())
	defer fail(nil)
	defer time.AfterFunc(OpTimeout, func() { fail(errors.New("the phase does not end")) }).Stop()
	w.Fail, plan.FaultFree = fail, true
	p := w.Begin(ctx, plan, 1)
	for ctx.Err() == nil && !enough() {
		sleep(ctx, 5*time.Millisecond)
	}
	p.Stop()
	judged, err := p.Check()
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return judged, err
}

func wantError(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Fatalf("got %.1000v, want an error with %q", err, words)
	}
}

// A judge that blames a sound member is as useless as one that blames nobody. The honest proxy
// shows that in the other tests it is the lie that fails.
func TestPhase_PassesAtASoundMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for name, world := range map[string]func(*testing.T) *World{
		"by all ways": func(t *testing.T) *World {
			return newWorld(startMember(t),
				protocol.Etcd, protocol.Plain, protocol.Odd, protocol.Gzip, protocol.JSON,
				protocol.WebSocket)
		},
		"through an honest proxy": func(t *testing.T) *World {
			return newWorld(startLiar(t, func(proto.Message) bool { return false }).address,
				protocol.Plain)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := world(t)
			conn := dial(t, protocol.Plain, w.Addresses[0])
			err := errors.Join(w.Fill(t.Context(), conn), SmokeTest(t.Context(), conn))
			if err != nil {
				t.Fatal(err)
			}
			plan := Plan{Bulk: true, Kube: true, Leases: true, Locks: true, Admin: true}
			j, err := runPhase(t, w, plan, func() bool { return w.Tally.Answered.Load() > 500 })
			if err != nil || j.Ordered == 0 || j.Answers == 0 || j.Events == 0 {
				t.Fatalf("judged %+v: %v", j, err)
			}
		})
	}
}

func under(prefix string, key []byte) bool { return bytes.HasPrefix(key, []byte(prefix)) }

// aboutLists changes the answers that have keys with a prefix.
func aboutLists(prefix string, change func(*pb.RangeResponse)) lie {
	return about(func(r *pb.RangeResponse) bool {
		found := len(r.Kvs) > 0 && under(prefix, r.Kvs[0].Key)
		if found {
			change(r)
		}
		return found
	})
}

func flipValue(r *pb.RangeResponse) {
	if v := r.Kvs[0].Value; len(v) > 0 {
		v[len(v)/2] ^= 1
	}
}

// Each judge must be able to fail, and must name what is wrong.
func TestPhase_FailsByEachLie(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	const untilFound = math.MaxInt // a client finds it, and that ends the phase
	for _, c := range []struct {
		name, want string
		plan       Plan
		lies       int // after so many the phase is judged
		lie        lie
	}{
		{"an acknowledged write is dropped", "a write is lost", Plan{}, untilFound,
			about(func(r *pb.TxnRequest) bool {
				third := len(r.Compare) > 0 && under("journal/", r.Compare[0].Key) &&
					r.Compare[0].GetVersion() == 2
				if third {
					r.Success = nil
				}
				return third
			})},
		{"a read of the journal is wrong", "is wrong", Plan{}, 1,
			aboutLists("journal/", func(r *pb.RangeResponse) { r.Kvs[0].Version++ })},
		{"a value of the journal is changed", "is wrong", Plan{}, 10,
			aboutLists("journal/", flipValue)},
		{"a large value is changed", "a value that was never written", Plan{Bulk: true}, untilFound,
			aboutLists("bulk/", flipValue)},
		{"a large value is emptied", "a value that was never written", Plan{Bulk: true}, untilFound,
			aboutLists("bulk/", func(r *pb.RangeResponse) { r.Kvs[0].Value = nil })},
		{"a lease can't be renewed", "can't be renewed", Plan{Leases: true}, untilFound,
			about(func(r *pb.LeaseKeepAliveResponse) bool { r.TTL = 0; return true })},
		{"a lease's key goes early", "Its key is gone", Plan{Leases: true}, untilFound,
			aboutLists("lease/", func(r *pb.RangeResponse) { r.Kvs, r.Count = nil, 0 })},
		{"everybody gets the lock", "two clients hold a lock", Plan{Locks: true}, untilFound,
			about(func(r *v3lockpb.LockRequest) bool {
				r.Name = fmt.Append(r.Name, r.Lease)
				return true
			})},
		{"an informer misses changes", "but a new list has", Plan{Kube: true}, untilFound,
			about(func(r *pb.WatchResponse) bool {
				before := len(r.Events)
				r.Events = slices.DeleteFunc(r.Events, func(e *mvccpb.Event) bool {
					return under(kubePrefix, e.Kv.Key) && e.Kv.ModRevision%2 == 0
				})
				return len(r.Events) < before
			})},
		{"a backup is changed", "does not end with its hash", Plan{Admin: true}, untilFound,
			about(func(r *pb.SnapshotResponse) bool { r.Blob[0] ^= 1; return true })},
		{"a put without a key is taken", "was not rejected", Plan{Admin: true}, untilFound,
			about(func(r *pb.PutRequest) bool {
				none := len(r.Key) == 0
				if none {
					r.Key = []byte("none")
				}
				return none
			})},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l := startLiar(t, c.lie)
			w := newWorld(l.address, protocol.Plain)
			if c.plan.Admin { // one of its mistakes is a read of what is compacted
				must(sendKV(t.Context(), l.member, &pb.PutRequest{Key: []byte("k")}))
				if err := w.CompactAll(t.Context(), l.member); err != nil {
					t.Fatal(err)
				}
			}
			_, err := runPhase(t, w, c.plan, func() bool { return l.lies() >= c.lies })
			wantError(t, err, c.want)
		})
	}
}

// One stale read may have an order, if it overlaps the write that it misses. So many have none.
func TestPhase_StaleReadsHaveNoOrder(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	first := map[string]*mvccpb.KeyValue{}
	l := startLiar(t, about(func(r *pb.RangeResponse) bool {
		if len(r.Kvs) == 0 || !under("reg/", r.Kvs[0].Key) {
			return false
		}
		now, key := r.Kvs[0], string(r.Kvs[0].Key)
		if first[key] == nil {
			first[key] = now
		}
		r.Kvs[0] = first[key]
		return now.ModRevision > first[key].ModRevision
	}))
	_, err := runPhase(t, newWorld(l.address, protocol.Plain), Plan{},
		func() bool { return l.lies() >= 50 })
	broken, ok := errors.AsType[*NotLinearizable](err)
	if !ok {
		t.Fatalf("got %v, want a history without an order", err)
	}
	var page strings.Builder
	if err := broken.Draw(&page); err != nil || !strings.Contains(page.String(), "<html") ||
		!strings.Contains(page.String(), "reg/1/") {
		t.Fatalf("the picture is %.200q: %v", page.String(), err)
	}
}

// A watch that lives is given minutes to catch up before it is blamed. So these histories are made
// up, and so is the time.
func TestWatchers_FailByEachLie(t *testing.T) {
	put := &pb.PutRequest{Key: []byte("k"), Value: []byte("v")}
	request := &pb.InternalRaftRequest{Put: put}
	log := []observed.Applied{ // revision 8 is of some other client
		{Index: 7, PrevRevision: 6, Request: request},
		{Index: 9, PrevRevision: 8, Request: request}}
	event := func(revision, version int64, value string) *mvccpb.Event {
		return &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: put.Key, Value: []byte(value),
			CreateRevision: 7, ModRevision: revision, Version: version}}
	}
	first, second := event(7, 1, "v"), event(9, 2, "v")
	const lives, ended = true, false
	judge := func(live bool, events ...*mvccpb.Event) error {
		r := &watches.Record{Stream: new(watches.Stream), Live: live, Call: 1,
			Request: &pb.WatchCreateRequest{Key: put.Key, WatchId: 1}}
		tell := func(revision int64, m *pb.WatchResponse) {
			m.WatchId, m.Header = 1, &pb.ResponseHeader{Revision: revision}
			r.Responses = append(r.Responses,
				watches.Received{Stamp: uint64(revision), Response: m})
		}
		tell(6, &pb.WatchResponse{Created: true})
		for _, e := range events {
			tell(e.Kv.ModRevision, &pb.WatchResponse{Events: []*mvccpb.Event{e}})
		}
		p := &Phase{World: &World{Detcd: true}, ctx: context.Background(), journal: new(journal)}
		p.journal.head.Store(9)
		w := &watchers{Phase: p, cancel: func() {}, finalStreams: watchClients,
			records: []*watches.Record{r}}
		_, err := w.check(log)
		return err
	}
	synctest.Test(t, func(t *testing.T) {
		if err := errors.Join(judge(lives, first, second), judge(ended, first)); err != nil {
			t.Fatal("a sound watch is blamed:", err)
		}
		wantError(t, judge(lives, first), "all watches catch up: timed out")
		wantError(t, judge(lives, second), "nothing missed")
		wantError(t, judge(ended, second), "nothing missed")
		wantError(t, judge(ended, first, event(9, 2, "changed")), "got changed, want v")
	})
}

// A client that is never served never comes to its check. The time is made up here, too.
func TestAwaitServed_FailsIfAKindOfClientNeverIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Phase{Plan: Plan{Locks: true}, ctx: t.Context()}
		p.markServed(servedLock)
		wantError(t, p.AwaitServed(), "never reached: "+servedElection)
		p.markServed(servedElection)
		if err := p.AwaitServed(); err != nil {
			t.Error(err)
		}
	})
}

func TestBackup_FailsWithAWrongHash(t *testing.T) {
	t.Parallel()
	flipped := false
	l := startLiar(t, about(func(r *pb.SnapshotResponse) bool {
		if flipped {
			return false
		}
		r.Blob[0], flipped = r.Blob[0]^1, true
		return true
	}))
	conn := dial(t, protocol.Plain, l.address)
	wantError(t, Backup(t.Context(), conn, io.Discard), "does not end with its hash")
	if err := Backup(t.Context(), conn, io.Discard); err != nil {
		t.Fatal("the second backup is whole, but:", err)
	}
}

func TestPolite_FailsWithAWrongList(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*pb.RangeResponse){
		"a value that was never written": flipValue,
		"it has 39 of 40 keys":           func(r *pb.RangeResponse) { r.Kvs = r.Kvs[1:] },
	} {
		l := startLiar(t, aboutLists("polite/", change))
		wantError(t, SmokeTest(t.Context(), dial(t, protocol.Plain, l.address)), want)
	}
}

// Kinds are compared with etcd's, so neither the way nor a number may make a new one.
func TestKindOf_IsTheSameForEveryProtocol(t *testing.T) {
	t.Parallel()
	address := startMember(t)
	etcd := must(protocol.NewClient([]string{address}, nil, nil))
	defer etcd.Close()
	errs := map[string]error{}
	_, errs["all layers of etcd's client"] = etcd.Put(t.Context(), "", "")
	for kind := range protocol.WebSocket + 1 {
		_, errs[kind.String()] = sendKV(t.Context(), dial(t, kind, address), &pb.PutRequest{})
	}
	for by, err := range errs {
		if got := KindOf(err); got != "InvalidArgument: etcdserver: key is not provided" {
			t.Errorf("by %s: %s", by, got)
		}
	}
	err := status.Error(codes.Unavailable, `"bulk/00007" of 8e9e05c5 at 127.0.0.1:2379 is bad`)
	if got, want := KindOf(err), "Unavailable: … of … at … is bad"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
