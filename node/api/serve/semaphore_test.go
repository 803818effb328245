package serve

import (
	"strconv"
	"testing"
	"time"
	"unicode"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world/prng"
)

// stopwatch is a host whose time passes when the test says so, and that runs nothing.
type stopwatch struct {
	Host
	now port.Instant
}

func (h *stopwatch) Now() port.Instant { return h.now }
func (h *stopwatch) Offload(*Call)     {}
func (h *stopwatch) Lock()             {}
func (h *stopwatch) Unlock()           {}

// Calls in large steps end after each, as sorted lists do, and their client makes the next one.
func TestPermits_ShareTimeWhateverTheSteps(t *testing.T) {
	const small, large, whole = 100 * time.Microsecond, 50 * time.Millisecond, 20 * time.Second
	// A letter is a call of that client, in large steps if it is a capital. The last call is to get
	// so many percent of the time.
	for letters, share := range map[string]time.Duration{
		"Ab": 45, "AAAAAb": 45, "Abc": 30, "aaaaab": 45, "bbbbbA": 45, "Aa": 30, "AAAAAa": 10,
	} {
		h := new(stopwatch)
		k, calls, had := New(Config{Host: h, Permits: 1}), make([]Call, len(letters)), time.Duration(0)
		for time.Duration(h.now) < whole {
			for i, letter := range letters {
				c, step := &calls[i], small
				c.runtime, c.offloaded, c.client = k, true, string(unicode.ToLower(letter))
				if !c.tryStart(call.Long) {
					continue
				}
				if unicode.IsUpper(letter) {
					step = large
				}
				if h.now = h.now.Add(step); step == large {
					c.permit.release()
				}
				if i == len(calls)-1 {
					had += step
				}
			}
		}
		if had < whole*share/100 {
			t.Errorf("%s: the last call has had %v of %v", letters, had, whole)
		}
	}
}

// The one permit is never free, and each client comes once: it works, or leaves the queue.
func TestPermits_ForgetPastClients(t *testing.T) {
	h := new(stopwatch)
	k := New(Config{Host: h, Permits: 1})
	stays := &Call{runtime: k, offloaded: true}
	for i := range 1000 {
		c := &Call{runtime: k, offloaded: true, client: strconv.Itoa(i)}
		for stays.tryStart(call.Long); !c.tryStart(call.Long) && i < 500; stays.tryStart(call.Long) {
			h.now = h.now.Add(timeSlice)
		}
		h.now = h.now.Add(5 * timeSlice)
		if c.permit.release(); len(k.long.queues) > 10 {
			t.Fatalf("%d clients are remembered", len(k.long.queues))
		}
	}
}

func TestPermits_ABackupWaitsOnlyForBackups(t *testing.T) {
	k := New(Config{Host: new(stopwatch), Permits: 1})
	may := func(e call.Effort) bool { return (&Call{runtime: k, offloaded: true}).tryStart(e) }
	if !may(call.Long) || may(call.Long) || !may(call.Hashing) {
		t.Fatal("one list and one login are to work, and another list is to wait")
	}
	backup, err := call.OpenSnapshot.Begin(call.Limits{}, new(pb.SnapshotRequest))
	if err != nil {
		t.Fatal(err)
	}
	if first, second := may(backup.Effort), may(backup.Effort); !first || second {
		t.Errorf("the first backup works: %v; the second: %v", first, second)
	}
}

// patient is the transport of a client that never leaves.
type patient struct{ Transport }

func (patient) Ended() error { return nil }

// Two reads run until all others have finished. Few of a client are begun and not finished.
func TestPermits_SuspendedReadsAreFewAndStarveNone(t *testing.T) {
	const endless = 2
	for seed := range uint64(50) {
		h, chance := new(stopwatch), prng.New(seed, "reads")
		k, clients := New(Config{Host: h, Permits: 1}), 1+chance.Intn(20)
		calls := make([]Call, 60)
		begun, left := 0, len(calls)
		for round := 0; left > 0; round++ {
			if round == 10_000 || begun > clients*maxSuspendedPerClient.Get() {
				t.Fatalf("seed %d, round %d: %d reads are begun, %d left", seed, round, begun, left)
			}
			for i := range calls {
				c := &calls[i]
				if round == 0 {
					client := strconv.Itoa(chance.Intn(clients))
					*c = Call{runtime: k, link: patient{}, offloaded: true, client: client}
				}
				switch {
				case c.jobDone || !c.tryStart(call.Long) || round == 0:
				case c.permit.read != nil:
					c.jobDone, _ = c.runRead()
				default:
					c.jobDone, _ = c.startRead(func() {
						begun++
						for n := chance.Intn(20); n > 0 || i < endless && left > endless; n-- {
							h.now = h.now.Add(readSlice / 2)
							(*callPace)(c).Continue()
							if time.Duration(h.now) > time.Hour {
								t.Fatalf("seed %d: a read keeps its permit", seed)
							}
						}
						begun--
						left--
					})
				}
				if c.jobDone {
					c.permit.release()
				}
			}
		}
	}
}

// crowd is a runtime with one permit, and reads of different clients.
type crowd struct {
	*Runtime
	clock *stopwatch
	calls []*Call
	reads []func()
	// begun counts the reads in progress, and peak is its maximum.
	begun, peak, finished int
}

func newCrowd(pool int64) *crowd {
	h := new(stopwatch)
	budget := NewBudget(BudgetConfig{Host: h, Bytes: pool})
	return &crowd{Runtime: New(Config{Host: h, Permits: 1, Budget: budget}), clock: h}
}

// add queues a read that takes some read slices, and this much memory.
func (k *crowd) add(slices int, scratch, response int64) *Call {
	c := &Call{runtime: k.Runtime, link: patient{}, offloaded: true}
	c.client = strconv.Itoa(len(k.calls))
	c.tryStart(call.Long)
	k.calls = append(k.calls, c)
	k.reads = append(k.reads, func() {
		k.begun++
		k.peak = max(k.peak, k.begun)
		(*callPace)(c).Holds(scratch)
		k.Budget.Reserve(&c.memory.response, c.responseClaim(response, Wait))
		for range slices {
			k.clock.now = k.clock.now.Add(readSlice)
			(*callPace)(c).Continue()
		}
		c.memory.response.Release()
		k.begun--
		k.finished++
	})
	return c
}

// round runs each read that has the permit.
func (k *crowd) round() {
	for i, c := range k.calls {
		switch {
		case c.jobDone || !c.tryStart(call.Long):
		case c.permit.read != nil:
			c.jobDone, _ = c.runRead()
		default:
			c.jobDone, _ = c.startRead(k.reads[i])
		}
		if c.jobDone {
			c.permit.release()
		}
	}
}

func TestPermits_APageWaitsOneSliceForEachOtherClient(t *testing.T) {
	const clients = 30
	k := newCrowd(256 << 20)
	for range clients {
		k.add(100, 1<<20, 0)
	}
	page, arrived := k.add(0, 0, 0), k.clock.now
	k.reads[clients] = func() {
		if waited := k.clock.now.Sub(arrived); waited > clients*readSlice {
			t.Errorf("the page has waited %v, and for %d whole reads", waited, k.finished)
		}
	}
	for k.finished < clients || !page.jobDone {
		k.round()
	}
}

func TestPermits_ManyReadsDoNotAllFinishLast(t *testing.T) {
	const clients, slices = 40, 20
	k, early := newCrowd(256<<20), 0
	for range clients {
		k.add(slices, 0, 0)
	}
	for k.finished < clients {
		k.round()
		if time.Duration(k.clock.now) <= clients*slices*readSlice/2 {
			early = k.finished
		}
	}
	if early < clients/4 {
		t.Errorf("%d of %d reads have finished in half of the time", early, clients)
	}
}

func TestPermits_SuspendedReadsHoldBoundedMemory(t *testing.T) {
	const pool, clients = 64 << 20, 100
	for name, c := range map[string]struct {
		scratch, response int64
		suspended         int
	}{
		"scans":      {0, 0, 64},
		"sorts":      {3 << 20, 0, 4},
		"lists":      {0, 3 << 20, 4},
		"huge sorts": {20 << 20, 0, 2},
		"oversized":  {pool, 0, 0},
	} {
		k := newCrowd(pool)
		for range clients {
			k.add(10, c.scratch, c.response)
		}
		for k.finished < clients {
			k.round()
			if used, _ := k.Budget.Usage(LargeReads); used < int64(k.begun)*c.scratch {
				t.Fatalf("%s: %d reads are suspended, and %d bytes charged", name, k.begun, used)
			}
		}
		if k.peak != c.suspended+1 || k.Budget.used.Load() != 0 || k.Budget.suspended.Load() != 0 {
			t.Errorf("%s: %d reads were suspended, want %d; %d bytes stay charged, and %d counted",
				name, k.peak-1, c.suspended, k.Budget.used.Load(), k.Budget.suspended.Load())
		}
	}
}
