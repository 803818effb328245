package window

import (
	"fmt"
	"slices"
	"testing"

	"github.com/detcd/detcd/node/internal/core"
)

// asked adds a request with the given rank and size.
func (o *owner) asked(rank core.Rank, ask, bytes int) {
	o.testWindow.Add(o.now, rank, ask, bytes, o.hear(ask))
}

func TestWindow_ClientsTakeTurns(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1})
	o.most = 8
	for ask := range 100 {
		o.asked(core.Rank{Client: "floods"}, ask, 4<<10)
	}
	o.end()
	for ask := 100; ask < 103; ask++ {
		o.asked(core.Rank{Client: "second"}, ask, 10)
	}
	o.asked(core.Rank{Client: "third"}, 103, 10)
	o.answer(o.Find(1))
	o.end()
	// The flooding client has used up its quantum.
	o.wantSent(t, "1:[0 1 2 3 4 5 6 7]", "2:[100 101 102 103 8 9 10 11]")
	o.answer(o.Find(2))
	o.end()
	o.wantSent(t, "3:[12 13 14 15 16 17 18 19]")
}

// A client with large requests delays only itself, however large they are.
func TestWindow_TurnsCountBytes(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1})
	o.most = 12
	o.asked(core.Rank{Client: "large"}, 0, 1<<20)
	o.end()
	for ask := 1; ask < 5; ask++ {
		o.asked(core.Rank{Client: "large"}, ask, 1<<20)
	}
	for ask := 5; ask < 15; ask++ {
		o.asked(core.Rank{Client: "small"}, ask, 100)
	}
	o.answer(o.Find(1))
	o.end()
	o.wantSent(t, "1:[0]", "2:[5 6 7 8 9 10 11 12 13 14 1 2]")
}

// MaxCost limits the batches in flight. The other requests stay in the fair queue.
func TestWindow_WhatIsUnderWayIsBounded(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 100, MaxCost: 100 * requestCost})
	o.most = 20
	for ask := range 200 {
		o.asked(core.Rank{Client: "floods"}, ask, 0)
	}
	more := o.Flush(o.now)
	if !more || len(o.flights) != 3 {
		t.Fatalf("%d batches are sent in the first turn, want half the capacity, and more=true",
			len(o.flights))
	}
	more = o.Flush(o.now)
	if more || len(o.flights) != 4 {
		t.Fatalf("%d batches are in flight, want less than a quarter of the capacity free",
			len(o.flights))
	}
	o.asked(core.Rank{Client: "mends", First: true}, 200, 0)
	o.end()
	if f := o.Find(5); f == nil || !slices.Equal(asks(f), []int{200}) {
		t.Fatal("the urgent request waits for the others")
	}
}

func TestWindow_WhoFloodsIsRefusedAndNobodyElse(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, MaxRequests: 1000, MaxBytes: 1 << 20})
	ask := 0
	fill := func(client string, bytes int) (n int) {
		for ; o.Admits(core.Rank{Client: client}, bytes); n++ {
			o.asked(core.Rank{Client: client}, ask, bytes)
			ask++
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
	for range urgentMost {
		if !o.Admits(core.Rank{Client: "first", First: true}, 1) {
			t.Fatal("an urgent request is rejected because of the backlog")
		}
		o.asked(core.Rank{Client: "first", First: true}, ask, 1)
		ask++
	}
	if o.Admits(core.Rank{Client: "first", First: true}, 1) {
		t.Error("a client may flood with urgent requests")
	}
	o.StopWith(errStopped)
	if o.count != 0 || o.bytes != 0 || len(o.queues[usual].lines) > 1 {
		t.Errorf("%d requests, %d bytes and %d clients are left",
			o.count, o.bytes, len(o.queues[usual].lines))
	}

	o = newOwner(Options{MaxInFlight: 1, MaxRequests: 1000, MaxBytes: 1 << 20})
	if n := fill("first", 64<<10); n != 13 {
		t.Errorf("one client has %d requests of 64 KiB waiting, want four fifths of 1 MiB", n)
	}
	if n := fill("second", 64<<10); n != 3 {
		t.Errorf("another one has %d, want 3", n)
	}
}
