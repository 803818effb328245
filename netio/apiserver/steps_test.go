package apiserver

import (
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
)

// The steps of a request follow each other, and add up to its time.
func TestSteps_LeaveNothingOut(t *testing.T) {
	at := func(n int) time.Time { return epoch.Add(time.Duration(n) * time.Millisecond) }
	since := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	srv := &Server{config: Config{EntryTimes: func(entry uint64) EntryTimes {
		switch entry {
		case 7:
			return EntryTimes{Written: at(10), Durable: at(30), Committed: at(60)}
		case 8: // its news came in another order
			return EntryTimes{Written: at(10), Durable: at(30), Committed: at(20)}
		}
		return EntryTimes{}
	}}}
	write := func(entry uint64) waitLog {
		return waitLog{n: 1, waits: [maxWaits]waitRecord{{kind: call.Propose, from: since(1), to: since(100), entry: entry}}}
	}
	type times map[string]int // in milliseconds
	for _, c := range []struct {
		name string
		way  waitLog
		want times
	}{
		{"a write", write(7), times{"door": 1, "queue": 9, "sync": 20, "raft": 30, "apply": 40, "answer": 5}},
		{"a write whose news came in another order", write(8), times{"door": 1, "queue": 9, "sync": 20, "raft": 0, "apply": 70, "answer": 5}},
		{"a write that the member has forgotten", write(9), times{"door": 1, "raft": 99, "answer": 5}},
		{"a read that was judged first", waitLog{n: 3, waits: [maxWaits]waitRecord{
			{kind: call.Linearize, from: since(1), to: since(10)}, {kind: call.Linearize, from: since(10), to: since(30)}, {kind: call.Work, from: since(30), to: since(100)},
		}}, times{"door": 1, "linearize": 29, "work": 70, "answer": 5}},
		{"a question about a lease", waitLog{n: 1, waits: [maxWaits]waitRecord{{kind: call.TimeToLive, from: since(1), to: since(100)}}}, times{"door": 1, "leader": 99, "answer": 5}},
		{"a call that did not wait", waitLog{}, times{}},
	} {
		got := mergeSteps(srv.steps(at(0), at(105), &c.way))
		if len(got) != len(c.want) {
			t.Errorf("%s: %v", c.name, got)
		}
		for _, s := range got {
			if want, ok := c.want[s.name]; !ok || s.to.Sub(s.from) != since(want) {
				t.Errorf("%s: %s took %v, want %d ms", c.name, s.name, s.to.Sub(s.from), want)
			}
		}
	}
}

// A line about a slow request says where its time went.
func TestSlowRequests_SayWhereTheTimeWent(t *testing.T) {
	core, lines := observer.New(zap.WarnLevel)
	d, address := openedServer(t, apitest.NewSingle(), func(c *Config) { c.Logger, c.WarnUnaryDuration = zap.New(core), time.Nanosecond })
	c := apitest.Dial(t, address)
	if _, err := c.Put(t.Context(), "a", "b"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Get(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	if err := closed(d, t.Context()); err != nil {
		t.Error(err)
	}
	said := lines.FilterMessage("request stats").All()
	if len(said) != 2 {
		t.Fatalf("%d lines: %v", len(said), said)
	}
	for i, names := range [][]string{{"door", "raft", "answer"}, {"door", "linearize", "work", "answer"}} {
		for _, name := range names {
			if _, ok := said[i].ContextMap()[name].(time.Duration); !ok {
				t.Errorf("no step %q in %v", name, said[i].ContextMap())
			}
		}
	}
}
