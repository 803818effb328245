package main

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

var testWatch = watchLoad{watchers: 6, streams: 2, writers: 2, maxAhead: 4, values: valueSpec{bytes: 30}, measure: 250 * time.Millisecond}

func TestWatchLoad_CountsEventsOfAllWatchers(t *testing.T) {
	f := &fakeServer{}
	addr := serveFake(t, f)
	begun := 0
	figures, err := testWatch.runOn(t.Context(), []string{addr, addr}, &fakeMeter{}, func() { begun++ })
	if err != nil || begun != 1 {
		t.Fatalf("begun %d times, %v", begun, err)
	}
	got := values(figures)
	// A second of CPU was used while the events came, so that it tells their number; the rate is over at least the time asked for.
	events := float64(time.Second) / got["server CPU/event"]
	if events < 6 || got["events/s"] <= 0 || got["events/s"]*testWatch.measure.Seconds() > events+1 {
		t.Errorf("about %.0f events: %v", events, got)
	}
	if got["puts/s"] <= 0 || got["put-to-delivery p50"] <= 0 || got["p99"] < got["put-to-delivery p50"] {
		t.Errorf("%v", got)
	}
	if f.mu.Lock(); len(f.watchers) > 2 || f.revision < 3 {
		t.Errorf("%d streams, revision %d", len(f.watchers), f.revision)
	}
	f.mu.Unlock()
}

func TestWatchLoad_FailsWhenAWatcherDoesNotGetEveryEventOnceInOrder(t *testing.T) {
	var held []*mvccpb.Event
	for name, change := range map[string]func(revision, watcher int64, e []*mvccpb.Event) []*mvccpb.Event{
		"one left out": func(revision, watcher int64, e []*mvccpb.Event) []*mvccpb.Event {
			if revision == 4 && watcher == 2 {
				return nil
			}
			return e
		},
		"one twice": func(revision, watcher int64, e []*mvccpb.Event) []*mvccpb.Event {
			if revision == 4 && watcher == 3 {
				return append(e, e...)
			}
			return e
		},
		"two exchanged": func(revision, watcher int64, e []*mvccpb.Event) []*mvccpb.Event {
			if revision == 4 && watcher == 1 {
				held = e
				return nil
			}
			if revision == 5 && watcher == 1 {
				return append(e, held...)
			}
			return e
		},
		"made up": func(revision, watcher int64, e []*mvccpb.Event) []*mvccpb.Event {
			if revision == 4 && watcher == 1 {
				return append(e, &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte("k"), ModRevision: 1}})
			}
			return e
		},
	} {
		t.Run(name, func(t *testing.T) {
			var streams atomic.Int64
			f := &fakeServer{}
			f.events = func(watcher int64, e []*mvccpb.Event) []*mvccpb.Event {
				streams.Add(1)
				return change(e[0].Kv.ModRevision, watcher, e)
			}
			w := testWatch
			w.watchers, w.streams = 3, 1
			figures, err := w.runOn(t.Context(), []string{serveFake(t, f)}, &fakeMeter{}, func() {})
			if err == nil || !strings.Contains(err.Error(), "got an event of revision") {
				t.Errorf("%v, %v", values(figures), err)
			}
		})
	}
}

func TestWatchLoad_WaitsForWhatIsOnItsWayAndNoLonger(t *testing.T) {
	f := &fakeServer{events: func(watcher int64, e []*mvccpb.Event) []*mvccpb.Event {
		if watcher == 1 {
			return nil // the first watcher of each stream never gets anything
		}
		return e
	}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := testWatch.runOn(ctx, []string{serveFake(t, f)}, &fakeMeter{}, func() {}); err == nil {
		t.Error("no error, though a third of the watchers got nothing")
	}
}

func TestWatchStream_LowestIsWhatAllWatchersHave(t *testing.T) {
	s := &watchStream{lastRevision: []int64{5, 5, 5}}
	s.minRevision.Store(5)
	for _, step := range []struct {
		watcher    int
		to, lowest int64
	}{{0, 6, 5}, {0, 9, 5}, {1, 7, 5}, {2, 6, 6}, {2, 8, 7}, {1, 9, 8}, {2, 9, 9}, {0, 10, 9}, {1, 10, 9}, {2, 12, 10}} {
		before := s.lastRevision[step.watcher]
		s.lastRevision[step.watcher] = step.to
		s.advance(before, step.to)
		if got := s.minRevision.Load(); got != step.lowest {
			t.Errorf("after %+v: %d", step, got)
		}
	}
}

func testLeases() leaseLoad {
	return leaseLoad{leases: 40, streams: 4, pipeline: 3, measure: 200 * time.Millisecond}
}

func TestLeaseLoad_GrantsAllAndRenewsEachInTurn(t *testing.T) {
	f := &fakeServer{}
	addr := serveFake(t, f)
	l, m := testLeases(), &fakeMeter{}
	err := l.grant(t.Context(), []string{addr})
	if err != nil || len(f.leases) != l.leases || f.leases[firstLeaseID] != leaseTTL {
		t.Fatalf("%d leases, %v", len(f.leases), err)
	}
	counts := map[int64]int{}
	f.renewed = func(r *pb.LeaseKeepAliveResponse) *pb.LeaseKeepAliveResponse {
		f.mu.Lock()
		counts[r.ID]++
		f.mu.Unlock()
		return r
	}
	figures, err := l.runOn(t.Context(), []string{addr, addr}, m, func() {})
	if err != nil {
		t.Fatal(err)
	}
	if got := values(figures); got["keepalives/s"] <= 0 || got["p50"] <= 0 || got["server CPU/keepalive"] <= 0 {
		t.Errorf("%v", got)
	}
	for i := range l.leases {
		first := firstLeaseID + int64(i/10*10) // of the same stream
		if n := counts[firstLeaseID+int64(i)]; n > counts[first] || n < counts[first]-1 {
			t.Errorf("lease %d was renewed %d times, the first of its stream %d times", i, n, counts[first])
		}
	}
}

func TestLeaseLoad_FailsOnAWrongAnswer(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*pb.LeaseKeepAliveResponse) *pb.LeaseKeepAliveResponse
		want   string
	}{
		"the lease is gone": {func(r *pb.LeaseKeepAliveResponse) *pb.LeaseKeepAliveResponse { r.TTL = 0; return r }, "0 seconds"},
		"another lease":     {func(r *pb.LeaseKeepAliveResponse) *pb.LeaseKeepAliveResponse { r.ID += 5; return r }, "no renewal in flight"},
		"no lease":          {func(r *pb.LeaseKeepAliveResponse) *pb.LeaseKeepAliveResponse { r.ID = 1; return r }, "no renewal in flight"},
		"none":              {func(r *pb.LeaseKeepAliveResponse) *pb.LeaseKeepAliveResponse { return nil }, "before all responses"},
	} {
		t.Run(name, func(t *testing.T) {
			f := &fakeServer{}
			addr := serveFake(t, f)
			l := testLeases()
			if err := l.grant(t.Context(), []string{addr}); err != nil {
				t.Fatal(err)
			}
			f.renewed = c.change
			if _, err := l.runOn(t.Context(), []string{addr}, &fakeMeter{}, func() {}); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("error %v", err)
			}
		})
	}
}

func TestWorkloadTable_RatiosAreAgainstEtcdAndFailuresShow(t *testing.T) {
	w, other := testWatch, testWatch
	other.maxAhead = 99
	round := func(rate float64, cpu time.Duration) []figure {
		return []figure{countFigure("events/s", rate, "events/s"), cpuFigure("CPU", 10*cpu, 10, "CPU"), bytesFigure("RSS", 3<<20, "")}
	}
	rounds := func(rate float64, cpu time.Duration) [][]figure {
		return [][]figure{round(3*rate, cpu), round(rate, cpu), round(2*rate, 9*cpu)}
	}
	tables := allTables([]outcome{
		newOutcome(1, w, nameDetcd, rounds(100, time.Microsecond), ""), newOutcome(1, w, nameEtcd, rounds(50, 4*time.Microsecond), ""),
		newOutcome(1, other, nameDetcd, rounds(10, time.Microsecond), "round 4 broke"), newOutcome(1, other, nameEtcd, nil, "it broke"),
	})
	if len(tables) != 1 || len(tables[0].groups) != 2 {
		t.Fatalf("%+v", tables)
	}
	var text strings.Builder
	writeTables(&text, tables)
	for _, want := range [][]string{
		{"events/s", "low-high", "CPU", "RSS", "vs etcd: events/s", "vs etcd: CPU"},
		{"detcd", "200", "100 - 300", "1 µs", "3 MiB", "2.00", "0.25"},
		{"etcd", "100", "50 - 150", "4 µs", "3 MiB"},
		{"detcd", "20", "10 - 30", "1 µs", "3 MiB"},
		{"etcd", "failed: it broke"},
	} {
		if !strings.Contains(strings.Join(strings.Fields(text.String()), " "), strings.Join(want, " ")) {
			t.Errorf("%q is missing in\n%s", want, text.String())
		}
	}
}
