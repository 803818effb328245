package retryqueue

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

var (
	errBatchTimeout = errors.New("too late")
	errQueueTimeout = errors.New("too late, and never in a batch")
	errFailed       = errors.New("over")
	errStopped      = errors.New("stopped")
)

type (
	testWindow = Queue[int, string, int]
	testBatch  = Batch[int, string, int]
)

// owner is a Sender that records each batch that it sends as "number:payloads".
type owner struct {
	*testWindow
	now         port.Instant
	later       []func()
	maxBatch    int // requests per batch; 0 means no limit
	noRecipient bool
	reliable    bool // nothing can be lost
	onSend      func(b *testBatch)
	sent        []string
	results     map[int][]string // responses and errors, by payload
}

func newOwner(options Options) *owner {
	o := &owner{results: make(map[int][]string)}
	if options.Timeout == 0 {
		options.Timeout = time.Minute
	}
	o.testWindow = New[int, string, int](options, o, func(f func()) {
		o.later = append(o.later, f)
	})
	return o
}

func (o *owner) CanJoin(b *testBatch, _ *Request[int, string]) bool {
	return o.maxBatch == 0 || len(b.requests) < o.maxBatch
}

func (o *owner) Send(b *testBatch) bool {
	if o.onSend != nil {
		o.onSend(b)
	}
	if o.noRecipient {
		return false
	}
	o.sent = append(o.sent, fmt.Sprintf("%d:%v", b.number, payloads(b)))
	b.State++
	return true
}

func (o *owner) MayBeLost() bool { return !o.reliable }

func (o *owner) TimeoutError(_ port.Instant, b *testBatch) error {
	if b == nil {
		return errQueueTimeout
	}
	return errBatchTimeout
}

func payloads(b *testBatch) (all []int) {
	for _, r := range b.requests {
		all = append(all, r.Payload)
	}
	return all
}

func (o *owner) recorder(payload int) func(string, error) {
	return func(answer string, err error) {
		if err != nil {
			answer = err.Error()
		}
		o.results[payload] = append(o.results[payload], answer)
	}
}

func (o *owner) add(values ...int) {
	for _, payload := range values {
		o.testWindow.Add(o.now, core.Priority{}, payload, payload, o.recorder(payload))
	}
}

func (o *owner) addInTerm(values ...int) {
	for _, payload := range values {
		o.testWindow.AddInTerm(o.now, payload, payload, o.recorder(payload))
	}
}

// endTurn ends a turn.
func (o *owner) endTurn() {
	o.Flush(o.now)
	for _, f := range o.later {
		f()
	}
	o.later = nil
}

// advance advances the clock, ticks, and ends the turn.
func (o *owner) advance(d time.Duration) {
	o.now = o.now.Add(d)
	o.Tick(o.now)
	o.endTurn()
}

// answer finishes a batch, and answers its requests.
func (o *owner) answer(b *testBatch) {
	for _, r := range o.testWindow.Finish(b) {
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

func (o *owner) wantResults(t *testing.T, payload int, want ...string) {
	t.Helper()
	if !slices.Equal(o.results[payload], want) {
		t.Errorf("request %d was told %q, want %q", payload, o.results[payload], want)
	}
}

func TestWindow_BatchesQueuedRequests(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 2})
	o.add(1, 2)
	o.endTurn()
	o.maxBatch = 2
	o.add(3, 4, 5)
	o.endTurn()
	o.wantSent(t, "1:[1 2]", "2:[3 4]")
	if o.count != 5 || o.bytes != 15 {
		t.Errorf("%d requests of %d bytes, want 5 of 15", o.count, o.bytes)
	}
	o.answer(o.Find(1))
	o.endTurn()
	o.wantSent(t, "3:[5]")
	o.wantResults(t, 2, "answered")
	o.wantResults(t, 3)
	if o.count != 3 || o.bytes != 12 || o.Find(1) != nil || o.Oldest() != 2 || o.lastNumber != 3 {
		t.Errorf("%d requests of %d bytes in the batches %d to %d",
			o.count, o.bytes, o.Oldest(), o.lastNumber)
	}
}

// One unanswered batch limits how far the numbers of later batches advance.
func TestWindow_MaxSpan(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 10, MaxSpan: 4})
	for payload := range 9 {
		o.add(payload)
		o.endTurn()
		if b := o.Find(uint64(payload + 1)); payload > 0 && b != nil {
			o.answer(b)
		}
	}
	if o.Oldest() != 1 || o.lastNumber != 4 {
		t.Errorf("batches %d to %d, want 1 to 4", o.Oldest(), o.lastNumber)
	}
	o.answer(o.Find(1))
	o.endTurn()
	if o.Oldest() != 5 || o.lastNumber != 5 {
		t.Errorf("batches %d to %d, want the fifth alone", o.Oldest(), o.lastNumber)
	}
}

func TestWindow_RetriesWithBackoff(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 2, Retry: time.Second, Backoff: true})
	o.add(1)
	o.endTurn()
	o.reliable = true
	o.advance(5 * time.Second)
	o.wantSent(t, "1:[1]")
	o.reliable = false
	o.advance(0)
	o.advance(time.Second)
	o.wantSent(t, "1:[1]")
	o.advance(time.Second)
	o.wantSent(t, "1:[1]")
	o.advance(3 * time.Second)
	o.wantSent(t)
	o.ResendAll(o.now) // a new recipient resets the backoff
	o.advance(time.Second)
	o.wantSent(t, "1:[1]", "1:[1]")
	if o.retries != 3 {
		t.Errorf("tried again %d times, want 3", o.retries)
	}
}

func TestWindow_RetriesUnsentBatch(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 2, Retry: time.Hour})
	o.noRecipient = true
	o.add(1)
	o.endTurn()
	o.advance(0)
	o.wantSent(t)
	o.noRecipient = false
	o.advance(0)
	o.advance(0)
	o.wantSent(t, "1:[1]")
	o.MarkUnsent(o.Find(1))
	o.advance(0)
	o.wantSent(t, "1:[1]")

	o = newOwner(Options{MaxInFlight: 2, Retry: time.Hour, RetryUnsent: time.Second})
	o.noRecipient = true
	o.add(1)
	o.endTurn()
	o.noRecipient = false
	o.advance(999 * time.Millisecond)
	o.wantSent(t)
	o.SendUnsent(o.now)
	o.SendUnsent(o.now)
	o.wantSent(t, "1:[1]")
}

func TestWindow_Renumber(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 2, Retry: time.Second, Renumber: true})
	o.add(1)
	o.endTurn()
	o.noRecipient = true
	o.add(2)
	o.endTurn()
	if o.lastNumber != 1 || o.Find(2) != nil {
		t.Errorf("%d numbers were given, want 1: the second batch was not sent", o.lastNumber)
	}
	o.noRecipient = false
	o.advance(time.Second)
	o.wantSent(t, "1:[1]", "2:[1]", "3:[2]")
	if o.Find(1) != nil {
		t.Error("the number of an earlier sending still stands for something")
	}
}

// An unsent batch has the number 0, which no response matches.
func TestWindow_UnsentBatchHasNoNumber(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, Renumber: true})
	o.noRecipient = true
	o.testWindow.Add(o.now, core.Priority{}, 1, 0, func(string, error) {})
	o.Flush(o.now)
	if b := o.Find(0); b != nil {
		t.Errorf("found %v", payloads(b))
	}
}

func TestWindow_ExpireIndividually(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, Timeout: 10 * time.Second})
	o.add(1)
	o.now = o.now.Add(5 * time.Second)
	o.add(2)
	o.endTurn()
	o.add(3)
	o.advance(5 * time.Second)
	o.wantResults(t, 1, "too late")
	o.wantResults(t, 2)
	o.advance(4999 * time.Millisecond)
	o.wantResults(t, 2)
	o.wantResults(t, 3)
	o.Park(o.Find(1))
	o.advance(time.Millisecond)
	o.wantResults(t, 2, "too late") // a parked batch still times out
	o.wantResults(t, 3, "too late, and never in a batch")
	if o.failures != 3 || o.count != 0 {
		t.Errorf("%d failed, %d are left", o.failures, o.count)
	}
}

func TestWindow_ParkFreesCapacity(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, Retry: time.Second})
	o.add(1)
	o.endTurn()
	o.add(2)
	o.Park(o.Find(1))
	o.advance(time.Second)
	o.ResendAll(o.now)
	o.wantSent(t, "1:[1]", "2:[2]", "2:[2]")
	for b := range o.Parked {
		o.answer(b)
	}
	o.wantResults(t, 1, "answered")
	if o.count != 1 || o.Find(2) == nil {
		t.Errorf("%d requests are left, want one, under way", o.count)
	}
}

func TestWindow_InTermHasPriority(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 3})
	o.add(1)
	o.addInTerm(2, 3)
	o.endTurn()
	o.wantSent(t, "1:[2 3]", "2:[1]")
	o.addInTerm(4)
	o.endTurn()
	o.addInTerm(5)
	o.endTurn()
	if !o.QueuedInTerm() {
		t.Error("nothing waits, though there is no room")
	}
	o.FailInTerm(errFailed)
	o.endTurn()
	o.wantResults(t, 1)
	for _, payload := range []int{2, 3, 4, 5} {
		o.wantResults(t, payload, "over")
	}
	if o.count != 1 || o.QueuedInTerm() {
		t.Errorf("%d are left, want one", o.count)
	}
}

func TestWindow_InTermExpires(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 1, Timeout: 10 * time.Second, Retry: time.Hour})
	o.now = o.now.Add(time.Second)
	o.add(1)
	o.endTurn()
	o.addInTerm(2)
	o.advance(9999 * time.Millisecond)
	o.wantResults(t, 2)
	o.advance(time.Millisecond)
	o.wantResults(t, 1, "too late")
	o.wantResults(t, 2, "too late, and never in a batch")
}

func TestWindow_StopAnswersAllRequests(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 2})
	o.add(1)
	o.endTurn()
	o.Park(o.Find(1))
	o.add(2)
	o.endTurn()
	o.add(3)
	o.addInTerm(4)
	o.StopWith(errStopped)
	o.add(5)
	o.addInTerm(6)
	o.wantResults(t, 5) // not before the turn ends
	o.endTurn()
	for payload := 1; payload <= 6; payload++ {
		o.wantResults(t, payload, "stopped")
	}
	if o.count != 0 || o.bytes != 0 || o.failures != 0 || len(o.batches) != 0 {
		t.Errorf("%d are left with %d bytes in %d batches, %d failed",
			o.count, o.bytes, len(o.batches), o.failures)
	}
}

// A leader answers its own requests from within Send.
func TestWindow_BatchMayFinishDuringSend(t *testing.T) {
	o := newOwner(Options{MaxInFlight: 4, Retry: time.Second})
	o.add(1)
	o.endTurn()
	o.add(2)
	o.endTurn()
	o.add(3)
	o.endTurn()
	o.sent = nil
	o.onSend = func(b *testBatch) {
		switch b.number {
		case 1:
			o.answer(o.Find(1))
			o.answer(o.Find(2))
		case 4:
			o.Fail(b, errFailed)
		}
	}
	o.ResendAll(o.now)
	o.add(4)
	o.endTurn()
	o.wantSent(t, "1:[]", "3:[3]", "4:[]")
	o.wantResults(t, 1, "answered")
	o.wantResults(t, 2, "answered")
	o.wantResults(t, 4, "over")
	if len(o.batches) != 1 || o.count != 1 {
		t.Errorf("%d requests in %d batches are left, want the third", o.count, len(o.batches))
	}
}

// In any order of operations, each request is answered once, the limits hold, and numbers increase.
func TestWindow_Property(t *testing.T) {
	for seed := range uint64(400) {
		r := rand.New(rand.NewPCG(seed, 1))
		chance := func(percent int) bool { return r.IntN(100) < percent }
		options := Options{
			MaxInFlight: 1 + r.IntN(6),
			Timeout:     10 * time.Second,
			Retry:       time.Second,
			Backoff:     chance(50),
			RetryUnsent: time.Duration(r.IntN(2)) * time.Second,
			Renumber:    chance(50),
		}
		if !options.Renumber {
			options.MaxSpan = uint64(2 + r.IntN(8))
		}
		o := newOwner(options)
		o.maxBatch = r.IntN(4)
		added := 0
		last := uint64(0)
		used := make(map[uint64]bool)
		o.onSend = func(b *testBatch) {
			if b.number == 0 || options.Renumber && used[b.number] {
				t.Fatalf("seed %d: number %d is used again", seed, b.number)
			}
			switch {
			case chance(10):
				o.answer(b)
			case chance(10):
				o.Fail(b, errFailed)
			}
			o.noRecipient = chance(20)
			used[b.number] = used[b.number] || !o.noRecipient
		}
		some := func() (b *testBatch) {
			for g := range o.inFlightBatches {
				if b == nil || chance(30) {
					b = g
				}
			}
			return b
		}
		check := func() {
			t.Helper()
			answered := 0
			for payload, results := range o.results {
				answered++
				if len(results) != 1 {
					t.Fatalf("seed %d: request %d was told %q", seed, payload, results)
				}
			}
			inFlight := 0
			lowest := uint64(0)
			highest := uint64(0)
			for b := range o.inFlightBatches {
				inFlight++
				if lowest == 0 {
					lowest = b.number
				}
				highest = max(highest, b.number)
			}
			// Urgent batches may exceed the limits by half.
			if o.count != added-answered || o.lastNumber < last ||
				inFlight > options.MaxInFlight+(options.MaxInFlight+1)/2 ||
				options.MaxSpan > 0 && highest-lowest >= options.MaxSpan+(options.MaxSpan+1)/2 {
				t.Fatalf("seed %d: %d of %d are told and %d left; %d batches (%d) from %d to %d; "+
					"the newest was %d and is %d", seed, answered, added, o.count, inFlight,
					options.MaxInFlight, lowest, highest, last, o.lastNumber)
			}
			last = o.lastNumber
		}
		step := func() {
			b := some()
			switch r.IntN(12) {
			case 0, 1, 2:
				for range 1 + r.IntN(5) {
					added++
					o.add(added)
				}
			case 3:
				added++
				o.addInTerm(added)
			case 4:
				if b != nil {
					o.answer(b)
				}
			case 5:
				if b != nil {
					o.Fail(b, errFailed)
				}
			case 6:
				if b != nil {
					o.Park(b)
				}
			case 7:
				for b := range o.Parked {
					if chance(50) {
						o.answer(b)
					}
				}
			case 8:
				o.ResendAll(o.now)
			case 9:
				o.SendUnsent(o.now)
			case 10:
				if chance(10) {
					o.FailInTerm(errFailed)
				}
			case 11:
				o.reliable = chance(50)
			}
		}
		for range 300 {
			step()
			if chance(50) {
				o.advance(time.Duration(r.IntN(3)) * time.Second)
				check()
			}
		}
		o.StopWith(errStopped)
		o.endTurn()
		check()
		if o.count != 0 || o.bytes != 0 || len(o.batches) != 0 {
			t.Fatalf("seed %d: %d requests, %d bytes and %d batches are left",
				seed, o.count, o.bytes, len(o.batches))
		}
	}
}
