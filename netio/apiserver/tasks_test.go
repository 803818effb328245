package apiserver

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/frontend"
)

// funcTask is a Task.
type funcTask func()

func (s funcTask) Run() { s() }

// opened returns a stream and a call that wait for their answers, each on a connection of its own.
func openedBoth(t *testing.T) (server *connServer, one, two *byHand, s, c *frontend.Stream) {
	t.Helper()
	streams, calls := make(chan *frontend.Stream, 1), make(chan *frontend.Stream, 1)
	ours := newServer(t, connConfig{Lookup: lookupAsk,
		Start: func(c []*frontend.Stream, _ *peerInfo) { calls <- c[0] }})
	server = ours.connServer
	server.RegisterService(&scriptService, &script{talk: func(s grpc.ServerStream) error {
		streams <- s.(*serverStream).call
		return s.RecvMsg(&text{})
	}})
	d := serving(t, ours, ways[0])
	one, two = d.byHand(t), d.byHand(t)
	one.request(1, false, ":path", "/test.Script/Talk")
	two.request(1, false)
	two.WriteData(1, true, framed(""))
	s, c = <-streams, <-calls
	for _, conn := range server.selectConns(func(*conn) bool { return true }) {
		eventually(t, func() bool { // its reader waits for more
			conn.tasks.mu.Lock()
			defer conn.tasks.mu.Unlock()
			return conn.tasks.scheduled == 0
		})
	}
	eventually(t, func() bool {
		server.writers.mu.Lock()
		defer server.writers.mu.Unlock()
		return server.writers.awake == 0
	})
	return server, one, two, s, c
}

func eventually(t *testing.T, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(suite.Timeout()); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("that does not come")
		}
	}
}

// slowTask takes longer than a helper may work.
type slowTask struct{ ran *atomic.Int64 }

func (t slowTask) Run() {
	time.Sleep(timeSlice)
	t.ran.Add(1)
}

// The helper may be the event loop, and the connection may have thousands of streams.
func TestTasks_AHelperLeavesLongWorkToTheWriters(t *testing.T) {
	c := &conn{server: &connServer{startTime: time.Now()}, broken: true} // it has no writers
	var ran atomic.Int64
	for range 10 * tasksPerClockCheck {
		c.tasks.add(slowTask{&ran}, lowPriority)
	}
	c.server.writers.add(c, lowPriority)
	c.server.Release(func() bool { return true })
	if n := ran.Load(); n > 2*tasksPerClockCheck {
		t.Errorf("the helper has run %d tasks", n)
	}
	for c.server.writers.waiting() > 0 {
		c.server.Release(func() bool { return true })
	}
	if n := ran.Load(); n != 10*tasksPerClockCheck {
		t.Errorf("%d tasks were run in all", n)
	}
}

// Whoever ends a Hold runs the tasks that it is free for, those of calls first. The others are for
// the writers.
func TestTasks_AreRunByWhoeverReleasesThem(t *testing.T) {
	server, one, two, s, c := openedBoth(t)
	for _, free := range []int{2, 1, 0} {
		var ran []string
		rest := make(chan string, 2)
		released := false
		run := func(what string) frontend.Task {
			return funcTask(func() {
				if released {
					rest <- what
				} else {
					ran = append(ran, what)
				}
			})
		}
		server.Hold()
		s.Schedule(run("stream"))
		c.Schedule(run("call"))
		time.Sleep(5 * time.Millisecond) // nobody else may run them
		left := free
		server.Release(func() bool {
			left--
			released = left < 0
			return left >= 0
		})
		all := slices.Clone(ran)
		for range 2 - free {
			all = append(all, <-rest)
		}
		if len(ran) != free || !slices.Equal(all, []string{"call", "stream"}) {
			t.Errorf("free for %d: %q, and in the end %q", free, ran, all)
		}
		eventually(t, func() bool {
			server.writers.mu.Lock()
			defer server.writers.mu.Unlock()
			return server.writers.awake == 0
		})
	}
	c.Schedule(funcTask(func() { answerWith(c, []byte("x")) }))
	if got := two.ended(1); !strings.Contains(got, `"\x00\x00\x00\x00\x01x"`) {
		t.Error(got)
	}
	one.WriteData(1, true, framed(""))
	one.ended(1)
}
