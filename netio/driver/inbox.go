package driver

import (
	"runtime"
	"time"

	"github.com/detcd/detcd/internal/interleave/sync"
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
	// recycled, if not nil, is an empty slice to fill next.
	recycled []item

	maxBytes, maxMessages int
}

func (i *inbox) init(maxBytes, maxMessages int) {
	i.wake = make(chan struct{}, 1)
	i.notFull.L = &i.mu
	i.maxBytes = maxBytes
	i.maxMessages = maxMessages
}

// push adds an item without blocking. If the inbox is closed, it drops the item and returns false.
func (i *inbox) push(it item) bool {
	if !i.lockAndAdd(it) {
		return false
	}
	i.unlockAndWake()
	return true
}

// submit is like push, but may run an inline turn.
func (i *inbox) submit(it item) (open, ranTurn bool) {
	if !i.lockAndAdd(it) {
		return false, false
	}
	return true, i.unlockAndDispatch()
}

// lockAndAdd adds an item and leaves the inbox locked, unless it is closed.
func (i *inbox) lockAndAdd(it item) bool {
	i.mu.Lock()
	if i.closed {
		i.mu.Unlock()
		return false
	}
	i.items = append(i.items, it)
	return true
}

// submitMessage is submit for a peer message. It blocks while the inbox is full.
func (i *inbox) submitMessage(from port.MemberID, payload []byte) (ranTurn bool) {
	i.mu.Lock()
	for !i.closed && i.messages > 0 && (i.messages >= i.maxMessages || i.bytes+len(payload) > i.maxBytes) {
		i.blockedSenders++
		i.notFull.Wait()
		i.blockedSenders--
	}
	if i.closed {
		i.mu.Unlock()
		return false
	}
	i.items = append(i.items, item{kind: itemMessage, from: from, payload: payload})
	i.messages++
	i.bytes += len(payload)
	return i.unlockAndDispatch()
}

// unlockAndDispatch ensures that the queued items are handled. If the loop goroutine sleeps, the
// caller runs one inline turn: for a single request, that is cheaper than a wakeup. Items that
// arrive during that turn are left to the loop goroutine.
func (i *inbox) unlockAndDispatch() (ranTurn bool) {
	if !i.sleeping || i.inlineTurn == nil {
		i.unlockAndWake()
		return false
	}
	i.sleeping = false
	i.inlineRunning = true
	if i.underLoad {
		i.mu.Unlock()
		i.yield()
		i.mu.Lock()
	}
	items := i.takeLocked(i.recycled)
	i.mu.Unlock()
	wakeLoop := i.inlineTurn(items)
	i.recycle(items)
	i.mu.Lock()
	i.inlineRunning = false
	if wakeLoop || i.timerFired || i.closed || len(i.items) > 0 {
		i.timerFired = false
		i.mu.Unlock()
		i.wake <- struct{}{}
		return true
	}
	i.sleeping = true
	i.mu.Unlock()
	return true
}

// empty reports whether no item is queued.
func (i *inbox) empty() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return len(i.items) == 0
}

// yield lets runnable goroutines submit first. Under load, larger turns with fewer WAL writes saved
// a fifth of the CPU per request. It does not help when items arrive singly.
func (i *inbox) yield() { runtime.Gosched() }

// unlockAndWake wakes the loop goroutine, once per sleep. If it is awake, it rechecks the inbox
// anyway.
func (i *inbox) unlockAndWake() {
	wake := i.sleeping
	i.sleeping = false
	i.mu.Unlock()
	if wake {
		i.wake <- struct{}{}
	}
}

// take waits for items, and returns all of them. It returns none if a timer of c is due, or an
// inline turn has requested a wakeup. It may reuse a slice that it returned earlier. open is false
// once the inbox is closed.
func (i *inbox) take(c *clock) (items []item, open bool) {
	i.mu.Lock()
	underLoad := i.underLoad
	i.mu.Unlock()
	if underLoad {
		i.yield()
	}
	for slept := false; ; slept = true {
		i.mu.Lock()
		if i.closed {
			i.mu.Unlock()
			return nil, false
		}
		if len(i.items) > 0 {
			items = i.takeLocked(i.recycled)
			i.mu.Unlock()
			return items, true
		}
		if slept {
			i.mu.Unlock()
			return nil, true
		}
		// Read the timers under the lock, before an inline turn can start.
		d, hasTimer := c.untilNext()
		if hasTimer && d <= 0 {
			i.mu.Unlock()
			return nil, true
		}
		var timerC <-chan time.Time
		if hasTimer {
			timerC = c.armWakeTimer(d)
		} else {
			c.disarm()
		}
		i.sleeping = true
		i.mu.Unlock()
		i.sleep(c, timerC)
	}
}

// takeLocked takes all items. Later ones are added to next, which is empty.
func (i *inbox) takeLocked(next []item) []item {
	items := i.items
	i.underLoad = len(items) > 1 || len(items) == 1 && items[0].call != nil && items[0].call.nextInGroup != nil
	i.items = next
	i.bytes = 0
	i.messages = 0
	i.recycled = nil
	if i.blockedSenders > 0 {
		i.notFull.Broadcast()
	}
	return items
}

// recycle keeps a slice from take for reuse.
func (i *inbox) recycle(items []item) {
	clear(items)
	if cap(items) <= maxRecycledItems {
		i.mu.Lock()
		i.recycled = items[:0]
		i.mu.Unlock()
	}
}

// sleep waits for wake or the wake timer. After either, the loop goroutine runs a turn, even
// without items.
func (i *inbox) sleep(c *clock, timerC <-chan time.Time) {
	select {
	case <-i.wake:
		return
	case <-timerC:
	}
	i.mu.Lock()
	switch {
	case i.inlineRunning:
		i.timerFired = true
		i.mu.Unlock()
		<-i.wake
	case i.sleeping:
		i.sleeping = false
		i.mu.Unlock()
	default:
		// Another goroutine cleared the flag, and has sent the wakeup or is about to.
		i.mu.Unlock()
		<-i.wake
	}
	c.markFired()
}

// close closes the inbox, and returns the queued items.
func (i *inbox) close() []item {
	i.mu.Lock()
	items := i.items
	i.items = nil
	i.closed = true
	i.notFull.Broadcast()
	i.unlockAndWake()
	return items
}
