package driver

import (
	"slices"
	"sync"
	"testing"

	calls "github.com/detcd/detcd/node/api/call"
)

// notes is what happens in several goroutines, in order.
type notes struct {
	mu  sync.Mutex
	all []string
}

func (n *notes) add(what string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.all = append(n.all, what)
}

func (n *notes) take() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := n.all
	n.all = nil
	return all
}

// What a turn leaves is done once it is over, by whoever took it; a lane does it only while it has
// nothing else to do.
func TestTurnHooks_FollowTheirTurn(t *testing.T) {
	f := newFake(t)
	var n notes
	done := make(chan struct{}, 10)
	f.onReceive = func([]byte) { n.add("turn") }
	d := f.start(Options{})
	asleep(d)
	d.SetTurnHooks(func() { n.add("hold") }, func(free func() bool) {
		if free() {
			n.add("do")
		} else {
			n.add("leave")
		}
		done <- struct{}{}
	})
	check := func(who string, want ...string) {
		t.Helper()
		<-done
		if got := n.take(); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", who, got, want)
		}
		asleep(d)
	}
	d.Receive(2, nil)
	check("somebody with a message", "hold", "turn", "do")
	d.Turn(func(calls.Replica) { n.add("turn") })
	check("the driver", "hold", "turn", "do")
	f.lane.Run(func() {}, func() { n.add("turn") })
	check("a lane", "hold", "turn", "do")
	first, second := make(chan struct{}), make(chan struct{})
	f.lane.Run(func() { <-first }, func() { n.add("turn") })
	f.lane.Run(func() { <-second }, func() { n.add("turn") })
	close(first)
	check("a lane with more to do", "hold", "turn", "leave")
	close(second)
	check("a lane that is done", "hold", "turn", "do")
}
