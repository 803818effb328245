package driver

import (
	"runtime"
	"time"

	"github.com/detcd/detcd/interleave/sync"
	"github.com/detcd/detcd/node/port"
)

type itemKind uint8

const (
	itemMessage itemKind = iota // from, payload
	itemCall                    // call
	itemFunc                    // fn
	itemStop
	itemPeerFormats // from, formats
	itemRemoved     // from
	itemPeerExited  // from
)

// item is one event for a turn to handle.
type item struct {
	kind    itemKind
	from    port.MemberID
	payload []byte
	formats port.Formats
	call    *call
	fn      func()
}

// inbox is the FIFO queue of items for the next turn. It bounds only messages. Calls are bounded by
// their waiting goroutines, and lane completions by the work that the member has queued.
type inbox struct {
	mu       sync.Mutex
	items    []item
	bytes    int // of messages
	messages int
	closed   bool
	// sleeping is set while the loop goroutine waits on wake, or is about to.
	sleeping bool
	wake     chan struct{} // capacity 1
	// inlineTurn runs a turn on a goroutine that submits an item while the loop goroutine sleeps.
	// It reports whether the loop goroutine must wake afterwards.
	inlineTurn func(items []item) (wakeLoop bool)
	// inlineRunning is set during an inline turn.
	inlineRunning bool
	// timerFired is set if the wake timer fired during that turn. The loop goroutine then waits on
	// wake.
	timerFired bool
	// notFull wakes the senders that are blocked on a full inbox.
	notFull        sync.Cond
	blockedSenders int

	// underLoad is set if the last turn had several items or calls.
	underLoad bool
	// spare, if not nil, is an empty slice to fill next.
	spare []item

	maxBytes, maxMessages int
}

func (b *inbox) init(maxBytes, maxMessages int) {
	b.wake = make(chan struct{}, 1)
	b.notFull.L = &b.mu
	b.maxBytes = maxBytes
	b.maxMessages = maxMessages
}

// push adds an item without blocking. If the inbox is closed, it drops the item and returns false.
func (b *inbox) push(it item) bool {
	if !b.lockAndAdd(it) {
		return false
	}
	b.unlockAndWake()
	return true
}

// submit is like push, but may run an inline turn.
func (b *inbox) submit(it item) (open, ranTurn bool) {
	if !b.lockAndAdd(it) {
		return false, false
	}
	return true, b.unlockAndDispatch()
}

// lockAndAdd adds an item and leaves the inbox locked, unless it is closed.
func (b *inbox) lockAndAdd(it item) bool {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return false
	}
	b.items = append(b.items, it)
	return true
}

// submitMessage is submit for a peer message. It blocks while the inbox is full.
func (b *inbox) submitMessage(from port.MemberID, payload []byte) (ranTurn bool) {
	b.mu.Lock()
	for !b.closed && b.messages > 0 && (b.messages >= b.maxMessages || b.bytes+len(payload) > b.maxBytes) {
		b.blockedSenders++
		b.notFull.Wait()
		b.blockedSenders--
	}
	if b.closed {
		b.mu.Unlock()
		return false
	}
	b.items = append(b.items, item{kind: itemMessage, from: from, payload: payload})
	b.messages++
	b.bytes += len(payload)
	return b.unlockAndDispatch()
}

// unlockAndDispatch ensures that the queued items are handled. If the loop goroutine sleeps, the
// caller runs one inline turn: for a single request, that is cheaper than a wakeup. Items that
// arrive during that turn are left to the loop goroutine.
func (b *inbox) unlockAndDispatch() (ranTurn bool) {
	if !b.sleeping || b.inlineTurn == nil {
		b.unlockAndWake()
		return false
	}
	b.sleeping = false
	b.inlineRunning = true
	if b.underLoad {
		b.mu.Unlock()
		b.yield()
		b.mu.Lock()
	}
	items := b.takeLocked(b.spare)
	b.mu.Unlock()
	wakeLoop := b.inlineTurn(items)
	b.recycle(items)
	b.mu.Lock()
	b.inlineRunning = false
	if wakeLoop || b.timerFired || b.closed || len(b.items) > 0 {
		b.timerFired = false
		b.mu.Unlock()
		b.wake <- struct{}{}
		return true
	}
	b.sleeping = true
	b.mu.Unlock()
	return true
}

// empty reports whether no item is queued.
func (b *inbox) empty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.items) == 0
}

// yield lets runnable goroutines submit first. Under load, larger turns with fewer WAL writes saved
// a fifth of the CPU per request. It does not help when items arrive singly.
func (b *inbox) yield() { runtime.Gosched() }

// unlockAndWake wakes the loop goroutine, once per sleep. If it is awake, it rechecks the inbox
// anyway.
func (b *inbox) unlockAndWake() {
	wake := b.sleeping
	b.sleeping = false
	b.mu.Unlock()
	if wake {
		b.wake <- struct{}{}
	}
}

// take waits for items, and returns all of them. It returns none if a timer of c is due, or an
// inline turn has requested a wakeup. It may reuse a slice that it returned earlier. open is false
// once the inbox is closed.
func (b *inbox) take(c *clock) (items []item, open bool) {
	b.mu.Lock()
	underLoad := b.underLoad
	b.mu.Unlock()
	if underLoad {
		b.yield()
	}
	for slept := false; ; slept = true {
		b.mu.Lock()
		if b.closed {
			b.mu.Unlock()
			return nil, false
		}
		if len(b.items) > 0 {
			items = b.takeLocked(b.spare)
			b.mu.Unlock()
			return items, true
		}
		if slept {
			b.mu.Unlock()
			return nil, true
		}
		// Read the timers under the lock, before an inline turn can start.
		d, hasTimer := c.untilNext()
		if hasTimer && d <= 0 {
			b.mu.Unlock()
			return nil, true
		}
		var timerC <-chan time.Time
		if hasTimer {
			timerC = c.armWakeTimer(d)
		} else {
			c.disarm()
		}
		b.sleeping = true
		b.mu.Unlock()
		b.sleep(c, timerC)
	}
}

// takeLocked takes all items and leaves spare to be filled next.
func (b *inbox) takeLocked(spare []item) []item {
	items := b.items
	b.underLoad = len(items) > 1 || len(items) == 1 && items[0].call != nil && items[0].call.nextInGroup != nil
	b.items = spare
	b.bytes = 0
	b.messages = 0
	b.spare = nil
	if b.blockedSenders > 0 {
		b.notFull.Broadcast()
	}
	return items
}

// recycle keeps a slice from take for reuse.
func (b *inbox) recycle(items []item) {
	clear(items)
	if cap(items) <= maxSpareItems {
		b.mu.Lock()
		b.spare = items[:0]
		b.mu.Unlock()
	}
}

// sleep waits for wake or the wake timer. After either, the loop goroutine runs a turn, even
// without items.
func (b *inbox) sleep(c *clock, timerC <-chan time.Time) {
	select {
	case <-b.wake:
		return
	case <-timerC:
	}
	b.mu.Lock()
	switch {
	case b.inlineRunning:
		b.timerFired = true
		b.mu.Unlock()
		<-b.wake
	case b.sleeping:
		b.sleeping = false
		b.mu.Unlock()
	default:
		// Another goroutine cleared the flag, and has sent the wakeup or is about to.
		b.mu.Unlock()
		<-b.wake
	}
	c.markFired()
}

// close closes the inbox, and returns the queued items.
func (b *inbox) close() []item {
	b.mu.Lock()
	items := b.items
	b.items = nil
	b.closed = true
	b.notFull.Broadcast()
	b.unlockAndWake()
	return items
}
