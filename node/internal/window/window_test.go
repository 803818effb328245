package window

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

var (
	errLate    = errors.New("too late")
	errWaiting = errors.New("too late, and never in a batch")
	errOver    = errors.New("over")
	errStopped = errors.New("stopped")
)

type (
	testWindow = Window[int, string, int]
	testFlight = Batch[int, string, int]
)

// owner is a Sender that records each batch that it sends as "number:payloads".
type owner struct {
	*testWindow
	now    port.Instant
	later  []func()
	most   int // requests per batch; 0 means no limit
	mute   bool
	safe   bool // nothing can be lost
	during func(f *testFlight)
	sent   []string
	told   map[int][]string // responses and errors, by payload
}

func newOwner(options Options) *owner {
	o := &owner{told: make(map[int][]string)}
	if options.Timeout == 0 {
		options.Timeout = time.Minute
	}
	o.testWindow = New[int, string, int](options, o, func(f func()) {
		o.later = append(o.later, f)
	})
	return o
}

func (o *owner) CanJoin(f *testFlight, _ *Request[int, string]) bool {
	return o.most == 0 || len(f.requests) < o.most
}

func (o *owner) Send(f *testFlight) bool {
	if o.during != nil {
		o.during(f)
	}
	if o.mute {
		return false
	}
	o.sent = append(o.sent, fmt.Sprintf("%d:%v", f.number, asks(f)))
	f.State++
	return true
}

func (o *owner) MayBeLost() bool { return !o.safe }

func (o *owner) TimeoutError(_ port.Instant, f *testFlight) error {
	if f == nil {
		return errWaiting
	}
	return errLate
}

func asks(f *testFlight) (all []int) {
	for _, r := range f.requests {
		all = append(all, r.Payload)
	}
	return all
}

func (o *owner) hear(ask int) func(string, error) {
	return func(answer string, err error) {
		if err != nil {
			answer = err.Error()
		}
		o.told[ask] = append(o.told[ask], answer)
	}
}

func (o *owner) add(asks ...int) {
	for _, ask := range asks {
		o.testWindow.Add(o.now, core.Rank{}, ask, ask, o.hear(ask))
	}
}

func (o *owner) addForTerm(asks ...int) {
	for _, ask := range asks {
		o.testWindow.AddInTerm(o.now, ask, ask, o.hear(ask))
	}
}

// end ends a turn.
func (o *owner) end() {
	o.Flush(o.now)
	for _, f := range o.later {
		f()
	}
	o.later = nil
}

// pass advances the clock, ticks, and ends the turn.
func (o *owner) pass(d time.Duration) {
	o.now = o.now.Add(d)
	o.Tick(o.now)
	o.end()
}

// answer finishes a batch, and answers its requests.
func (o *owner) answer(f *testFlight) {
	for _, r := range o.testWindow.Finish(f) {
		r.Done("answered", nil)
	}
}

func (o *owner) wantSent(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(o.sent, want) {
		t.Errorf("sent %q, want %q", o.sent, want)
	}
	o.sent = nil
}

func (o *owner) wantTold(t *testing.T, ask int, want ...string) {
	t.Helper()
	if !slices.Equal(o.told[ask], want) {
		t.Errorf("request %d was told %q, want %q", ask, o.told[ask], want)
	}
}

func TestWindow_WhatWaitsTogetherTravelsTogether(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 2})
	o.add(1, 2)
	o.end()
	o.most = 2
	o.add(3, 4, 5)
	o.end()
	o.wantSent(t, "1:[1 2]", "2:[3 4]")
	if o.count != 5 || o.bytes != 15 {
		t.Errorf("%d requests of %d bytes, want 5 of 15", o.count, o.bytes)
	}
	o.answer(o.Find(1))
	o.end()
	o.wantSent(t, "3:[5]")
	o.wantTold(t, 2, "answered")
	o.wantTold(t, 3)
	if o.count != 3 || o.bytes != 12 || o.Find(1) != nil || o.Oldest() != 2 || o.newest != 3 {
		t.Errorf("%d requests of %d bytes in the batches %d to %d",
			o.count, o.bytes, o.Oldest(), o.newest)
	}
}

// One unanswered batch limits how far the numbers of later batches advance.
func TestWindow_NumbersUnderWayAreCloseTogether(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 10, MaxSpan: 4})
	for ask := range 9 {
		o.add(ask)
		o.end()
		if f := o.Find(uint64(ask + 1)); ask > 0 && f != nil {
			o.answer(f)
		}
	}
	if o.Oldest() != 1 || o.newest != 4 {
		t.Errorf("batches %d to %d, want 1 to 4", o.Oldest(), o.newest)
	}
	o.answer(o.Find(1))
	o.end()
	if o.Oldest() != 5 || o.newest != 5 {
		t.Errorf("batches %d to %d, want the fifth alone", o.Oldest(), o.newest)
	}
}

func TestWindow_WhatMayBeLostIsSentAgain(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 2, Retry: time.Second, Backoff: true})
	o.add(1)
	o.end()
	o.safe = true
	o.pass(5 * time.Second)
	o.wantSent(t, "1:[1]")
	o.safe = false
	o.pass(0)
	o.pass(time.Second)
	o.wantSent(t, "1:[1]")
	o.pass(time.Second)
	o.wantSent(t, "1:[1]")
	o.pass(3 * time.Second)
	o.wantSent(t)
	o.ResendAll(o.now) // a new recipient resets the backoff
	o.pass(time.Second)
	o.wantSent(t, "1:[1]", "1:[1]")
	if o.retried != 3 {
		t.Errorf("tried again %d times, want 3", o.retried)
	}
}

func TestWindow_WhatCannotBeSentIsTriedAgain(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 2, Retry: time.Hour})
	o.mute = true
	o.add(1)
	o.end()
	o.pass(0)
	o.wantSent(t)
	o.mute = false
	o.pass(0)
	o.pass(0)
	o.wantSent(t, "1:[1]")
	o.MarkUnsent(o.Find(1))
	o.pass(0)
	o.wantSent(t, "1:[1]")

	o = newOwner(Options{MaxInFlight: 2, Retry: time.Hour, RetryUnsent: time.Second})
	o.mute = true
	o.add(1)
	o.end()
	o.mute = false
	o.pass(999 * time.Millisecond)
	o.wantSent(t)
	o.SendUnsent(o.now)
	o.SendUnsent(o.now)
	o.wantSent(t, "1:[1]")
}

func TestWindow_EachSendingHasANumberOfItsOwn(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 2, Retry: time.Second, Renumber: true})
	o.add(1)
	o.end()
	o.mute = true
	o.add(2)
	o.end()
	if o.newest != 1 || o.Find(2) != nil {
		t.Errorf("%d numbers were given, want 1: the second batch was not sent", o.newest)
	}
	o.mute = false
	o.pass(time.Second)
	o.wantSent(t, "1:[1]", "2:[1]", "3:[2]")
	if o.Find(1) != nil {
		t.Error("the number of an earlier sending still stands for something")
	}
}

// An unsent batch has the number 0, which no response matches.
func TestWindow_WhatWasNotSentHasNoNumber(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, Renumber: true})
	o.mute = true
	o.testWindow.Add(o.now, core.Rank{}, 1, 0, func(string, error) {})
	o.Flush(o.now)
	if f := o.Find(0); f != nil {
		t.Errorf("found %v", asks(f))
	}
}

func TestWindow_AFlightTimesOutWithItsOldest(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, Timeout: 10 * time.Second})
	o.add(1)
	o.now = o.now.Add(5 * time.Second)
	o.add(2)
	o.end()
	o.add(3)
	o.now = o.now.Add(time.Second)
	o.add(4)
	o.mute = true
	o.pass(4 * time.Second)
	o.wantTold(t, 1, "too late")
	o.wantTold(t, 2, "too late")
	o.wantTold(t, 3)
	o.pass(5 * time.Second)
	o.wantTold(t, 3, "too late")
	o.wantTold(t, 4, "too late")
	if o.failed != 4 || o.count != 0 || o.bytes != 0 {
		t.Errorf("%d failed, %d are left with %d bytes", o.failed, o.count, o.bytes)
	}
}

func TestWindow_RequestsTimeOutAlone(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, Timeout: 10 * time.Second, ExpireIndividually: true})
	o.add(1)
	o.now = o.now.Add(5 * time.Second)
	o.add(2)
	o.end()
	o.add(3)
	o.pass(5 * time.Second)
	o.wantTold(t, 1, "too late")
	o.wantTold(t, 2)
	o.pass(4999 * time.Millisecond)
	o.wantTold(t, 2)
	o.wantTold(t, 3)
	o.Park(o.Find(1))
	o.pass(time.Millisecond)
	o.wantTold(t, 2, "too late") // a parked batch still times out
	o.wantTold(t, 3, "too late, and never in a batch")
	if o.failed != 3 || o.count != 0 {
		t.Errorf("%d failed, %d are left", o.failed, o.count)
	}
}

func TestWindow_WhatHasLandedMakesRoom(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, Retry: time.Second})
	o.add(1)
	o.end()
	o.add(2)
	o.Park(o.Find(1))
	o.pass(time.Second)
	o.ResendAll(o.now)
	o.wantSent(t, "1:[1]", "2:[2]", "2:[2]")
	for f := range o.Parked {
		o.answer(f)
	}
	o.wantTold(t, 1, "answered")
	if o.count != 1 || o.Find(2) == nil {
		t.Errorf("%d requests are left, want one, under way", o.count)
	}
}

func TestWindow_FirstGoesBeforeTheOthers(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 3})
	o.add(1)
	o.addForTerm(2, 3)
	o.end()
	o.wantSent(t, "1:[2 3]", "2:[1]")
	o.addForTerm(4)
	o.end()
	o.addForTerm(5)
	o.end()
	if !o.QueuedInTerm() {
		t.Error("nothing waits, though there is no room")
	}
	o.FailInTerm(errOver)
	o.end()
	o.wantTold(t, 1)
	for _, ask := range []int{2, 3, 4, 5} {
		o.wantTold(t, ask, "over")
	}
	if o.count != 1 || o.QueuedInTerm() {
		t.Errorf("%d are left, want one", o.count)
	}
}

func TestWindow_FirstTimesOutToo(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, Timeout: 10 * time.Second, Retry: time.Hour})
	o.now = o.now.Add(time.Second)
	o.add(1)
	o.end()
	o.addForTerm(2)
	o.pass(9999 * time.Millisecond)
	o.wantTold(t, 2)
	o.pass(time.Millisecond)
	o.wantTold(t, 1, "too late")
	o.wantTold(t, 2, "too late, and never in a batch")
}

func TestWindow_AfterStopNothingStays(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 2})
	o.add(1)
	o.end()
	o.Park(o.Find(1))
	o.add(2)
	o.end()
	o.add(3)
	o.addForTerm(4)
	o.StopWith(errStopped)
	o.add(5)
	o.addForTerm(6)
	o.wantTold(t, 5) // not before the turn ends
	o.end()
	for ask := 1; ask <= 6; ask++ {
		o.wantTold(t, ask, "stopped")
	}
	if o.count != 0 || o.bytes != 0 || o.failed != 0 || len(o.flights) != 0 {
		t.Errorf("%d are left with %d bytes in %d batches, %d failed",
			o.count, o.bytes, len(o.flights), o.failed)
	}
}

// A leader answers its own requests from within Send.
func TestWindow_AFlightMayEndWhileItIsSent(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 4, Retry: time.Second})
	o.add(1)
	o.end()
	o.add(2)
	o.end()
	o.add(3)
	o.end()
	o.sent = nil
	o.during = func(f *testFlight) {
		switch f.number {
		case 1:
			o.answer(o.Find(1))
			o.answer(o.Find(2))
		case 4:
			o.Fail(f, errOver)
		}
	}
	o.ResendAll(o.now)
	o.add(4)
	o.end()
	o.wantSent(t, "1:[]", "3:[3]", "4:[]")
	o.wantTold(t, 1, "answered")
	o.wantTold(t, 2, "answered")
	o.wantTold(t, 4, "over")
	if len(o.flights) != 1 || o.count != 1 {
		t.Errorf("%d requests in %d batches are left, want the third", o.count, len(o.flights))
	}
}

// In any order of operations, each request is answered once, the limits hold, and numbers increase.
func TestWindow_Property(t *testing.T) {
	for seed := range uint64(400) {
		r := rand.New(rand.NewPCG(seed, 1))
		chance := func(percent int) bool { return r.IntN(100) < percent }
		options := Options{
			MaxInFlight:        1 + r.IntN(6),
			Timeout:            10 * time.Second,
			ExpireIndividually: chance(50),
			Retry:              time.Second,
			Backoff:            chance(50),
			RetryUnsent:        time.Duration(r.IntN(2)) * time.Second,
			Renumber:           chance(50),
		}
		if !options.Renumber {
			options.MaxSpan = uint64(2 + r.IntN(8))
		}
		o := newOwner(options)
		o.most = r.IntN(4)
		asked := 0
		newest := uint64(0)
		used := make(map[uint64]bool)
		o.during = func(f *testFlight) {
			if f.number == 0 || options.Renumber && used[f.number] {
				t.Fatalf("seed %d: number %d is used again", seed, f.number)
			}
			switch {
			case chance(10):
				o.answer(f)
			case chance(10):
				o.Fail(f, errOver)
			}
			o.mute = chance(20)
			used[f.number] = used[f.number] || !o.mute
		}
		some := func() (f *testFlight) {
			for g := range o.underWay {
				if f == nil || chance(30) {
					f = g
				}
			}
			return f
		}
		check := func() {
			t.Helper()
			told := 0
			for ask, words := range o.told {
				told++
				if len(words) != 1 {
					t.Fatalf("seed %d: request %d was told %q", seed, ask, words)
				}
			}
			underWay := 0
			lowest := uint64(0)
			highest := uint64(0)
			for f := range o.underWay {
				underWay++
				if lowest == 0 {
					lowest = f.number
				}
				highest = max(highest, f.number)
			}
			// Urgent batches may exceed the limits by half.
			if o.count != asked-told || o.newest < newest ||
				underWay > options.MaxInFlight+(options.MaxInFlight+1)/2 ||
				options.MaxSpan > 0 && highest-lowest >= options.MaxSpan+(options.MaxSpan+1)/2 {
				t.Fatalf("seed %d: %d of %d are told and %d left; %d batches (%d) from %d to %d; "+
					"the newest was %d and is %d", seed, told, asked, o.count, underWay,
					options.MaxInFlight, lowest, highest, newest, o.newest)
			}
			newest = o.newest
		}
		step := func() {
			f := some()
			switch r.IntN(12) {
			case 0, 1, 2:
				for range 1 + r.IntN(5) {
					asked++
					o.add(asked)
				}
			case 3:
				asked++
				o.addForTerm(asked)
			case 4:
				if f != nil {
					o.answer(f)
				}
			case 5:
				if f != nil {
					o.Fail(f, errOver)
				}
			case 6:
				if f != nil {
					o.Park(f)
				}
			case 7:
				for f := range o.Parked {
					if chance(50) {
						o.answer(f)
					}
				}
			case 8:
				o.ResendAll(o.now)
			case 9:
				o.SendUnsent(o.now)
			case 10:
				if chance(10) {
					o.FailInTerm(errOver)
				}
			case 11:
				o.safe = chance(50)
			}
		}
		for range 300 {
			step()
			if chance(50) {
				o.pass(time.Duration(r.IntN(3)) * time.Second)
				check()
			}
		}
		o.StopWith(errStopped)
		o.end()
		check()
		if o.count != 0 || o.bytes != 0 || len(o.flights) != 0 {
			t.Fatalf("seed %d: %d requests, %d bytes and %d batches are left",
				seed, o.count, o.bytes, len(o.flights))
		}
	}
}
