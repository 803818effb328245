package serve

import (
	"strconv"
	"testing"
	"time"

	"github.com/detcd/detcd/sim/world/prng"
)

// timers is a stopwatch with one-shot timers, which fire when the test lets time pass.
type timers struct {
	stopwatch
	due   []func()
	locks int
}

func (h *timers) Lock() { h.locks++ }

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

// testBudget has 352 bytes for work, and a reserve of 64. Up to 10 are small.
type testBudget struct {
	*Budget
	host *timers
}

func newTestBudget() testBudget {
	h := new(timers)
	return testBudget{NewBudget(BudgetConfig{Host: h, Bytes: 512, SmallBytes: 10}), h}
}

func (b testBudget) claim(client string, bytes int64, mode Mode) *holder {
	h := new(holder)
	share := LargeReads
	if !b.IsLarge(bytes) {
		share = map[bool]Share{false: Calls, true: SmallReads}[mode >= Wait]
	}
	b.Reserve(&h.Reservation, Claim{Share: share, Bytes: bytes, Mode: mode, Client: client, Owner: h})
	return h
}

func TestBudget_AFloodLeavesRoomForOthers(t *testing.T) {
	b, held := newTestBudget(), 0
	for b.claim("a", 8, NoWait).Held() {
		held += 8
	}
	if held != 512-64+8 {
		t.Errorf("one client holds %d bytes, want all but 7/8 of the reserve", held)
	}
	if !b.claim("b", 8, NoWait).Held() || !b.claim("a", 8, Exempt).Held() {
		t.Error("another client, or an urgent request, is refused")
	}
}

func TestBudget_ClientsTakeTurns(t *testing.T) {
	b := newTestBudget()
	last := b.claim("a", 300, Wait)
	a1, a2, b1 := b.claim("a", 300, Wait), b.claim("a", 300, Wait), b.claim("b", 300, Wait)
	event := b.claim("a", 300, WaitFirst)
	for i, next := range []*holder{event, a1, b1, a2} {
		last.Release()
		if !next.Held() || !next.woken {
			t.Fatalf("turn %d: held %v, woken %v", i, next.Held(), next.woken)
		}
		last = next
	}
}

func TestBudget_OvertakersLeaveRoomForTheHead(t *testing.T) {
	b := newTestBudget()
	first, head := b.claim("a", 150, Wait), b.claim("b", 220, Wait)
	if fits, excess := b.claim("c", 100, Wait), b.claim("d", 50, Wait); !fits.Held() || excess.Held() {
		t.Errorf("beside a waiting claim: the first %v, the second %v", fits.Held(), excess.Held())
	}
	if !b.claim("b", 10, Wait).Held() || !b.claim("b", 20, WaitFirst).Held() {
		t.Error("a small call or a live event waits behind its client's list")
	}
	if first.Release(); !head.Held() {
		t.Error("the head waits for those that came later")
	}
}

func TestBudget_UnreadResponsesOfWritesBlockNoRead(t *testing.T) {
	b := newTestBudget()
	var unread, next Reservation
	write := Claim{Share: Writes, Bytes: 300, Mode: Wait}
	b.Reserve(&unread, write)
	b.Reserve(&next, write)
	read := b.claim("b", 300, Wait)
	if unread.park(); !read.Held() || next.Held() {
		t.Errorf("granted: the read %v, another write %v", read.Held(), next.Held())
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
			used, size := b.used.Load()+b.ReserveUsed(), b.size.Load()
			if used != held || used > 2*size || waits && b.heldIn(work) == 0 { // one claim may run alone
				t.Fatalf("seed %d: %d of %d used, %d held, waits %v", seed, used, size, held, waits)
			}
		}
		if len(b.queues) > 0 || b.roundRobin[work].Len() > 0 {
			t.Fatalf("seed %d: %d clients are remembered", seed, len(b.queues))
		}
	}
}

func TestBudget_AnOversizedResponseLeavesRoom(t *testing.T) {
	b := newTestBudget()
	slow, huge := b.claim("a", 11, Wait), b.claim("b", 10_000, Wait)
	second, page := b.claim("b", 10_000, Wait), b.claim("b", 30, Wait)
	if !slow.Held() || !huge.Held() || second.Held() || !page.Held() {
		t.Errorf("granted: the first %v, the second %v, a page %v", huge.Held(), second.Held(), page.Held())
	}
}

func TestBudget_AnOversizedResponseStaysBelowTheCeiling(t *testing.T) {
	b := newTestBudget()
	b.SetCeiling(1000)
	other, huge := b.claim("a", 100, Wait), b.claim("b", 950, Wait)
	waited := huge.Waits()
	other.Release()
	next := b.claim("a", 100, Wait)
	if !waited || !huge.Held() || next.Held() {
		t.Errorf("it has waited: %v; granted: %v, and the next one %v", waited, huge.Held(), next.Held())
	}
	if huge.Release(); !next.Held() {
		t.Error("its excess is not released")
	}
}

func TestBudget_SlowClientsDoNotStopWrites(t *testing.T) {
	b := newTestBudget()
	write := func(client string, bytes int64, upload bool) bool {
		return b.Reserve(new(Reservation),
			Claim{Share: Writes, Bytes: bytes, Mode: Wait, Client: client, Upload: upload})
	}
	for write("importer", 20, true) {
	}
	if b.claim("reader", 190, Wait); !write("other", 20, true) || !write("other", 100, false) {
		t.Error("the write waits")
	}
}

func TestBudget_DropsUnreadResponsesOnlyForBlockedWrites(t *testing.T) {
	for name, c := range map[string]struct {
		bytes         int64
		waiter        Share
		reading, want bool
	}{
		"a write waits":                  {100, Writes, false, true},
		"a read waits":                   {100, LargeReads, false, false},
		"the responses are small":        {60, Writes, false, false},
		"the client reads another first": {100, Writes, true, false},
	} {
		b := newTestBudget()
		var first, second, waiter holder
		for _, h := range []*holder{&first, &second} {
			b.Reserve(&h.Reservation, Claim{Share: Writes, Bytes: c.bytes, Mode: Wait, Client: "a"})
			h.stallWrite(h, "a", 0)
		}
		running := b.claim("b", 100, Wait)
		b.Reserve(&waiter.Reservation, Claim{Share: c.waiter, Bytes: 200, Mode: Wait, Client: "c"})
		for sent := range int64(20) {
			if c.reading {
				first.stallWrite(&first, "a", sent)
			}
			b.host.pass(3 * time.Second)
		}
		if !waiter.Waits() || first.evicted != c.want || second.evicted != c.want {
			t.Errorf("%s: waits %v, evicted %v and %v", name, waiter.Waits(), first.evicted,
				second.evicted)
		}
		for _, h := range []*holder{&first, &second, &waiter, running} {
			h.Release()
		}
		if b.used.Load() != 0 || len(b.queues)+b.stalled.Len() > 0 {
			t.Errorf("%s: %d bytes and %d queues are left", name, b.used.Load(), len(b.queues))
		}
	}
}

// Otherwise each small call would cost time in proportion to the waiting clients.
func TestBudget_ASmallCallVisitsTheQueuesOnlyIfAClaimMayFit(t *testing.T) {
	b := newTestBudget()
	b.claim("a", 200, Wait)
	first, second := b.claim("b", 8, NoWait), b.claim("b", 8, NoWait)
	list := b.claim("c", 152, Wait)
	locks := b.host.locks
	first.Release()
	if b.host.locks != locks || list.Held() {
		t.Error("the queues were visited, although the list does not fit")
	}
	second.Release()
	if !list.Held() {
		t.Error("the list fits, but still waits")
	}
}

// A small call, and a turn of a list, while many clients wait for memory.
func BenchmarkBudget_BesideWaitingClients(b *testing.B) {
	for _, clients := range []int{500, 5000} {
		budget := newTestBudget()
		lists := make([]*holder, clients)
		for i := range lists {
			lists[i] = budget.claim(strconv.Itoa(i), 200, Wait)
		}
		b.Run("small/"+strconv.Itoa(clients), func(b *testing.B) {
			for b.Loop() {
				budget.claim("small", 8, NoWait).Release()
			}
		})
		b.Run("list/"+strconv.Itoa(clients), func(b *testing.B) {
			for i := 0; b.Loop(); i = (i + 1) % clients {
				lists[i].Release()
				lists[i] = budget.claim(strconv.Itoa(i), 200, Wait)
			}
		})
	}
}

func TestBudget_ASlowReaderLeavesRoomForOthers(t *testing.T) {
	b := newTestBudget()
	var held []*holder
	next := b.claim("slow", 16, Wait)
	for ; next.Held(); next = b.claim("slow", 16, Wait) {
		next.Stall(next, "slow", 0)
		held = append(held, next)
	}
	if !b.claim("other", 64, Wait).Held() {
		t.Errorf("another client waits behind %d responses", len(held))
	}
	for _, h := range held {
		h.Release()
	}
	if !next.Held() || b.throttled.Load() != 0 {
		t.Errorf("the next response has memory: %v; %d bytes are left", next.Held(), b.throttled.Load())
	}
}

func TestBudget_SeveralSlowReadersLeaveRoomForOthers(t *testing.T) {
	b := newTestBudget()
	for i := range 40 {
		client := strconv.Itoa(i % 2)
		h := b.claim(client, 16, Wait)
		h.Stall(h, client, 0)
	}
	if !b.claim("other", 64, Wait).Held() {
		t.Error("another client waits behind them")
	}
}

func TestBudget_AHugeWaitingReadKeepsNoWriteFromDecoding(t *testing.T) {
	b := newTestBudget()
	decode := func(share Share, bytes int64) bool {
		h := new(holder)
		held, _ := b.ReserveDecoded(&h.Reservation, share, bytes, "a", h)
		return held
	}
	if !decode(LargeReads, 40) || decode(LargeReads, 224) {
		t.Fatal("the second read must wait for the first")
	}
	if !decode(Writes, 20) {
		t.Error("a write waits behind it")
	}
}
