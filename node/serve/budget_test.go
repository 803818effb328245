package serve

import (
	"strconv"
	"testing"
	"time"

	"github.com/detcd/detcd/sim/prng"
)

// timers is a stopwatch with one-shot timers, which fire when the test lets time pass.
type timers struct {
	stopwatch
	due []func()
}

func (h *timers) After(_ time.Duration, fn func()) func() {
	h.due = append(h.due, fn)
	return func() {}
}

func (h *timers) pass(d time.Duration) {
	h.now = h.now.Add(d)
	due := h.due
	h.due = nil
	for _, fn := range due {
		fn()
	}
}

// holder is an Owner that records what it is told.
type holder struct {
	Reservation
	woken, evicted bool
}

func (h *holder) Wake()  { h.woken = true }
func (h *holder) Evict() { h.evicted = true }

// testBudget has 400 bytes for writes, of which 300 need no turn. Up to 10 are small.
type testBudget struct {
	*Budget
	host *timers
}

func newTestBudget() testBudget {
	h := new(timers)
	return testBudget{NewBudget(BudgetConfig{Host: h, Bytes: 1600, Small: 10}), h}
}

func (b testBudget) claim(client string, bytes int64, mode Mode) *holder {
	h := new(holder)
	b.Reserve(&h.Reservation, Claim{Share: Writes, Bytes: bytes, Mode: mode, Client: client, Owner: h})
	return h
}

// flood makes claims until one has to wait, and returns those that are held.
func (b testBudget) flood(client string, bytes int64) (held []*holder, waits *holder) {
	for {
		h := b.claim(client, bytes, Wait)
		if !h.Held() {
			return held, h
		}
		held = append(held, h)
	}
}

func TestBudget_AFloodLeavesRoomForOthers(t *testing.T) {
	b := newTestBudget()
	held, _ := b.flood("a", 20)
	if len(held) != 16 {
		t.Errorf("one client holds %d claims, want three quarters and one more", len(held))
	}
	for _, client := range []string{"b", "c", "d"} {
		if !b.claim(client, 20, NoWait).Held() {
			t.Errorf("client %s is refused", client)
		}
	}
	if b.claim("a", 20, NoWait).Held() || !b.claim("a", 20, Exempt).Held() {
		t.Error("only an exempt claim is to pass the limit per client")
	}
	if b.claim("e", 1, Exempt).Held() {
		t.Error("a claim is granted beyond the size of the share")
	}
}

func TestBudget_ClientsTakeTurns(t *testing.T) {
	b := newTestBudget()
	last := b.claim("a", 300, Wait)
	a1, a2, b1 := b.claim("a", 300, Wait), b.claim("a", 300, Wait), b.claim("b", 300, Wait)
	event := b.claim("a", 300, WaitFirst)
	for i, next := range []*holder{event, b1, a1, a2} {
		last.Release()
		if !next.Held() || !next.woken {
			t.Fatalf("turn %d: held %v, woken %v", i, next.Held(), next.woken)
		}
		last = next
	}
}

func TestBudget_OnlySmallClaimsOvertakeALargeOne(t *testing.T) {
	b := newTestBudget()
	first := b.claim("a", 200, Wait)
	large := b.claim("b", 1000, Wait)
	if medium, small := b.claim("c", 50, Wait), b.claim("d", 10, Wait); medium.Held() || !small.Held() {
		t.Errorf("beside a waiting claim: medium %v, small %v", medium.Held(), small.Held())
	}
	if first.Release(); large.Bytes() != 300 {
		t.Errorf("a claim larger than its share holds %d bytes", large.Bytes())
	}
}

func TestBudget_EvictsOnlyStalledHoldersThatOthersWaitFor(t *testing.T) {
	b := newTestBudget()
	stalled, slow, resumed := b.claim("a", 100, Wait), b.claim("a", 100, Wait), b.claim("a", 100, Wait)
	for _, h := range []*holder{stalled, slow, resumed} {
		h.Stall(h, "a", 0)
	}
	b.host.pass(time.Hour)
	if stalled.evicted {
		t.Fatal("evicted although no call waits")
	}
	stalled.Resume()
	stalled.Stall(stalled, "a", 0)
	slow.Stall(slow, "a", 100)
	resumed.Resume()
	b.claim("b", 300, Wait)
	b.host.pass(4 * time.Second)
	stalled.Stall(stalled, "a", 1) // a trickle is no progress
	slow.Stall(slow, "a", 200)
	if b.host.pass(2 * time.Second); !stalled.evicted || slow.evicted || resumed.evicted {
		t.Errorf("evicted: stalled %v, slow %v, resumed %v", stalled.evicted, slow.evicted,
			resumed.evicted)
	}
}

// Behind a thousand connections of its host that do not read, a new call would wait for hours.
func TestBudget_ANewCallOvertakesAQueueThatStalls(t *testing.T) {
	b := newTestBudget()
	stalled := b.claim("a", 300, Wait)
	stalled.Stall(stalled, "a", 0)
	oldest := b.claim("a", 300, Wait)
	b.claim("a", 300, Wait)
	newest := b.claim("a", 300, Wait)
	b.host.pass(time.Minute)
	stalled.Release()
	if oldest.Release(); !newest.Held() {
		t.Error("the newest claim has not got the second turn")
	}
}

func TestBudget_BooksBalance(t *testing.T) {
	for seed := range uint64(200) {
		b, chance := newTestBudget(), prng.New(seed, "budget")
		var all []*holder
		for step := 0; step < 300 || len(all) > 0; step++ {
			if i := chance.Intn(len(all) + 1); step < 300 && (i == len(all) || chance.Permille(500)) {
				client, mode := strconv.Itoa(chance.Intn(4)), Mode(chance.Intn(int(WaitFirst)+1))
				all = append(all, b.claim(client, 1+int64(chance.Intn(1<<chance.Intn(10))), mode))
			} else if i < len(all) && all[i].Held() && chance.Permille(200) {
				all[i].Shrink(all[i].Bytes()/2 + 1)
			} else if i < len(all) {
				all[i].Release()
				all = append(all[:i], all[i+1:]...)
			}
			var held int64
			waits := false
			for _, h := range all {
				held += h.Bytes()
				waits = waits || h.Waits()
			}
			if used, size := b.Usage(Writes); used != held || used > size || waits && used == 0 {
				t.Fatalf("seed %d: %d of %d used, %d held, waits %v", seed, used, size, held, waits)
			}
		}
		if s := &b.shares[Writes]; len(s.accounts) > 0 || s.round.Len() > 0 || s.blocked {
			t.Fatalf("seed %d: %d clients are remembered", seed, len(s.accounts))
		}
	}
}
