package retryqueue

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
)

// addRanked adds a request with the given rank and size.
func (o *owner) addRanked(rank core.Priority, payload, bytes int) {
	o.testWindow.Add(o.now, rank, payload, bytes, o.recorder(payload))
}

func TestWindow_RoundRobin(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1})
	o.maxBatch = 8
	for payload := range 100 {
		o.addRanked(core.Priority{Client: "floods"}, payload, 4<<10)
	}
	o.endTurn()
	for payload := 100; payload < 103; payload++ {
		o.addRanked(core.Priority{Client: "second"}, payload, 10)
	}
	o.addRanked(core.Priority{Client: "third"}, 103, 10)
	o.answer(o.Find(1))
	o.endTurn()
	// The flooding client has used up its quantum.
	o.wantSent(t, "1:[0 1 2 3 4 5 6 7]", "2:[100 101 102 103 8 9 10 11]")
	o.answer(o.Find(2))
	o.endTurn()
	o.wantSent(t, "3:[12 13 14 15 16 17 18 19]")
}

// A client with large requests delays only itself, however large they are.
func TestWindow_RoundRobinCountsBytes(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1})
	o.maxBatch = 12
	o.addRanked(core.Priority{Client: "large"}, 0, 1<<20)
	o.endTurn()
	for payload := 1; payload < 5; payload++ {
		o.addRanked(core.Priority{Client: "large"}, payload, 1<<20)
	}
	for payload := 5; payload < 15; payload++ {
		o.addRanked(core.Priority{Client: "small"}, payload, 100)
	}
	o.answer(o.Find(1))
	o.endTurn()
	o.wantSent(t, "1:[0]", "2:[5 6 7 8 9 10 11 12 13 14 1 2]")
}

// MaxCost limits the batches in flight. The other requests stay in the fair queue.
func TestWindow_MaxCost(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 100, MaxCost: 100 * requestCost})
	o.maxBatch = 20
	for payload := range 200 {
		o.addRanked(core.Priority{Client: "floods"}, payload, 0)
	}
	more := o.Flush(o.now)
	if !more || len(o.batches) != 3 {
		t.Fatalf("%d batches are sent in the first turn, want half the capacity, and more=true",
			len(o.batches))
	}
	more = o.Flush(o.now)
	if more || len(o.batches) != 4 {
		t.Fatalf("%d batches are in flight, want less than a quarter of the capacity free",
			len(o.batches))
	}
	o.addRanked(core.Priority{Client: "mends", Urgent: true}, 200, 0)
	o.endTurn()
	if b := o.Find(5); b == nil || !slices.Equal(payloads(b), []int{200}) {
		t.Fatal("the urgent request waits for the others")
	}
}

func TestWindow_RejectsOnlyTheFloodingClient(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, MaxRequests: 1000, MaxBytes: 1 << 20})
	payload := 0
	fill := func(client string, bytes int) (n int) {
		for ; o.Admits(core.Priority{Client: client}, bytes); n++ {
			o.addRanked(core.Priority{Client: client}, payload, bytes)
			payload++
		}
		return n
	}
	if n := fill("first", 1); n != 800 {
		t.Errorf("one client has %d requests waiting, want four fifths of 1,000", n)
	}
	for i := range 20 {
		if n := fill(fmt.Sprint("another ", i), 1); n == 0 && o.count < 1000 {
			t.Fatalf("client %d is refused, with %d requests waiting", i, o.count)
		}
	}
	for range maxUrgentPerClient {
		if !o.Admits(core.Priority{Client: "first", Urgent: true}, 1) {
			t.Fatal("an urgent request is rejected because of the backlog")
		}
		o.addRanked(core.Priority{Client: "first", Urgent: true}, payload, 1)
		payload++
	}
	if o.Admits(core.Priority{Client: "first", Urgent: true}, 1) {
		t.Error("a client may flood with urgent requests")
	}
	o.StopWith(errStopped)
	if o.count != 0 || o.bytes != 0 || len(o.queues[normal].clients) > 1 {
		t.Errorf("%d requests, %d bytes and %d clients are left",
			o.count, o.bytes, len(o.queues[normal].clients))
	}

	o = newOwner(Options{MaxInFlight: 1, MaxRequests: 1000, MaxBytes: 1 << 20})
	if n := fill("first", 64<<10); n != 13 {
		t.Errorf("one client has %d requests of 64 KiB waiting, want four fifths of 1 MiB", n)
	}
	if n := fill("second", 64<<10); n != 3 {
		t.Errorf("another one has %d, want 3", n)
	}
}

// Classes and round-robin can put an old request behind a new one in the same batch.
func TestWindow_TimeoutIgnoresTheOrderInABatch(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, Timeout: 10 * time.Second, Retry: time.Hour})
	o.add(0)
	o.endTurn()
	o.addRanked(core.Priority{Client: "old"}, 1, 0)
	o.advance(9 * time.Second)
	o.addRanked(core.Priority{Client: "new", Urgent: true}, 2, 0)
	o.answer(o.Find(1))
	o.endTurn()
	o.wantSent(t, "1:[0]", "2:[2 1]")

	o.advance(time.Second)
	o.wantResults(t, 1, "too late")
	o.wantResults(t, 2)
	o.advance(9 * time.Second)
	o.wantResults(t, 2, "too late")
}
