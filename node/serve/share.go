package serve

import (
	"container/list"
	"slices"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// share is a weighted semaphore that is fair between clients. Its first three quarters are granted
// by atomics alone. Of the last quarter, a client gets one reservation or a sixteenth of the share,
// so a client that floods or stalls leaves room for the others.
type share struct {
	budget     *Budget
	name       Share
	size, used atomic.Int64
	// waiting counts queued slots. It rises before used is read, and a release lowers used before
	// it reads waiting, so no wakeup is lost.
	waiting atomic.Int64

	// The host's lock guards the rest, and all slots and accounts.
	accounts map[string]*account // looked up, never ranged
	round    list.List           // of the accounts with a queue
	// blocked reports that the slot whose turn it is does not fit. Other large claims then wait
	// too, or it might never.
	blocked bool
	stalled list.List // of slots, the longest stalled first
	armed   bool      // a timer will look at stalled
}

// account is a client that waits, or holds some of the last quarter.
type account struct {
	client string
	held   int64
	queue  list.List
	turn   *list.Element // in share.round
	// stalls reports that the client has lost a stalled call. More of its queue may stall, each for
	// a timeout, so every other grant goes to its newest slot.
	stalls, newest bool
}

// slot is the shared state of a Reservation.
type slot struct {
	owner   Owner
	client  string
	bytes   int64
	granted atomic.Bool
	account *account // while it is queued, or counted is not 0
	counted int64    // its part of account.held
	// queued is in account.queue, and stalled in share.stalled. since is when it joined either.
	queued, stalled *list.Element
	since           port.Instant
	// progress is Reservation.Stall's argument at since. It belongs to the owner, like stalling.
	progress int64
	stalling bool
}

var (
	markMemoryWait  = mark.New("a call waits for memory")
	markMemoryLeft  = mark.Rare("a call ends while it waits for memory")
	markMemoryLimit = mark.Rare("a client has its part of the last quarter of a share")
)

func (s *share) soft() int64 { return s.size.Load() / 4 * 3 }

// reserve is Budget.Reserve under contention.
func (s *share) reserve(r *Reservation, c *Claim) (held bool) {
	host := s.budget.config.Host
	t := &slot{owner: c.Owner, client: c.Client, bytes: c.Bytes}
	host.Lock()
	a := s.accountOf(c.Client)
	t.account = a
	small := !s.budget.IsLarge(c.Bytes) && c.Share != SmallReads
	overtakes := small || c.Mode == Exempt || !s.blocked && a.queue.Len() == 0
	held = overtakes && s.grant(t, c.Mode == Exempt) == granted
	var woken, evicted []Owner
	if !held && c.Mode >= Wait {
		s.enqueue(t, c.Mode == WaitFirst)
		woken = s.dispatch(t)
		held = t.granted.Load()
		markMemoryWait.HitIf(!held)
	}
	if !held {
		evicted = s.expire()
	}
	s.tidy(a)
	host.Unlock()
	if held || c.Mode >= Wait {
		*r = Reservation{share: s, bytes: c.Bytes, slot: t}
	}
	notify(woken, evicted)
	return held
}

func notify(woken, evicted []Owner) {
	for _, o := range woken {
		o.Wake()
	}
	for _, o := range evicted {
		o.Evict()
	}
}

func (s *share) accountOf(client string) *account {
	a := s.accounts[client]
	if a == nil {
		a = &account{client: client}
		s.accounts[client] = a
	}
	return a
}

// tidy forgets an account that holds and awaits nothing.
func (s *share) tidy(a *account) {
	if a.held == 0 && a.queue.Len() == 0 {
		delete(s.accounts, a.client)
	}
}

type verdict uint8

const (
	granted verdict = iota
	overLimit
	full
)

func (s *share) grant(t *slot, exempt bool) verdict {
	a := t.account
	for {
		used, size := s.used.Load(), s.size.Load()
		scarce := used+t.bytes > s.soft()
		switch {
		case scarce && !exempt && a.held > 0 && a.held+t.bytes > size/16:
			markMemoryLimit.Hit()
			return overLimit
		case used+t.bytes > size && (used > 0 || t.bytes <= size):
			return full // a slot that was queued before the share shrank runs alone
		case !s.used.CompareAndSwap(used, used+t.bytes):
			continue
		case scarce:
			t.counted = t.bytes
			a.held += t.bytes
		}
		t.granted.Store(true)
		return granted
	}
}

func (s *share) enqueue(t *slot, first bool) {
	a := t.account
	s.waiting.Add(1)
	t.since = s.budget.config.Host.Now()
	if a.turn == nil {
		a.turn = s.round.PushBack(a)
	}
	t.queued = a.queue.PushBack(t)
	if first {
		a.queue.MoveToFront(t.queued)
		a.newest = false
		s.round.MoveToFront(a.turn)
	}
}

func (s *share) dequeue(t *slot) {
	a := t.account
	a.queue.Remove(t.queued)
	t.queued = nil
	s.waiting.Add(-1)
	if a.queue.Len() == 0 {
		s.round.Remove(a.turn)
		a.turn = nil
	}
}

// dispatch grants slots round-robin while they fit, and returns their owners, except that of own.
func (s *share) dispatch(own *slot) (woken []Owner) {
	s.blocked = false
	for e := s.round.Front(); e != nil; {
		a := e.Value.(*account)
		next := a.queue.Front()
		if a.newest {
			next = a.queue.Back()
		}
		t := next.Value.(*slot)
		switch s.grant(t, false) {
		case full:
			s.blocked = true
			return woken
		case overLimit:
			e = e.Next()
			continue
		}
		a.newest = a.stalls && !a.newest
		s.round.MoveToBack(e)
		s.dequeue(t)
		s.tidy(a)
		if t != own {
			woken = append(woken, t.owner)
		}
		e = s.round.Front()
	}
	return woken
}

// settle grants what fits after used or size has changed. t, unless nil, has so many bytes left.
func (s *share) settle(t *slot, left int64) {
	host := s.budget.config.Host
	host.Lock()
	if t != nil {
		s.uncount(t, left)
	}
	woken := s.dispatch(nil)
	host.Unlock()
	notify(woken, nil)
}

func (s *share) uncount(t *slot, left int64) {
	if t.counted > left {
		t.account.held -= t.counted - left
		t.counted = left
		s.tidy(t.account)
	}
}

func (s *share) release(t *slot, bytes int64) {
	host := s.budget.config.Host
	host.Lock()
	if t.queued != nil {
		markMemoryLeft.Hit()
		s.dequeue(t)
		s.tidy(t.account)
	} else {
		s.used.Add(-bytes)
		s.uncount(t, 0)
	}
	s.unstall(t)
	woken := s.dispatch(nil)
	host.Unlock()
	notify(woken, nil)
}

// appendQueues adds the clients that wait here to all, which names each client once.
func (s *share) appendQueues(all []Queue) []Queue {
	host := s.budget.config.Host
	host.Lock()
	defer host.Unlock()
	others := len(all)
	for e := s.round.Front(); e != nil; e = e.Next() {
		a := e.Value.(*account)
		i := slices.IndexFunc(all[:others], func(q Queue) bool { return q.Client == a.client })
		if i < 0 {
			i = len(all)
			all = append(all, Queue{Client: a.client})
		}
		all[i].Requests += a.queue.Len()
		all[i].Oldest = max(all[i].Oldest, host.Now().Sub(a.queue.Front().Value.(*slot).since))
	}
	return all
}
