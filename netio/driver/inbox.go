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

// item is one thing for a turn to handle.
type item struct {
	kind    itemKind
	from    port.MemberID
	payload []byte
	formats port.Formats
	call    *call
	fn      func()
}

// inbox is what waits for the next turn, in the order it came. It bounds messages only. Calls are bounded by the goroutines that wait for them, and finished work by
// what the member has asked for.
type inbox struct {
	mu       sync.Mutex
	items    []item
	bytes    int // of messages
	messages int
	closed   bool
	// sleeping says that the reader waits on wake, or is about to.
	sleeping bool
	wake     chan struct{} // capacity 1
	// A guest is a goroutine that puts something in while the reader sleeps, and takes the turn itself. guest takes that turn, and says whether the
	// reader should look again after it.
	inlineTurn func(items []item) (wakeLoop bool)
	// inlineRunning says that a guest's turn goes on.
	inlineRunning bool
	// timerFired says that the reader's alarm came during that turn. The reader now waits for wake.
	timerFired bool
	// notFull is signalled to those who wait to put a message in.
	notFull        sync.Cond
	blockedSenders int

	// underLoad says that several things came for the last turn.
	underLoad bool
	// spare is an empty list to be filled next, if not nil.
	spare []item

	maxBytes, maxMessages int
}

func (b *inbox) init(maxBytes, maxMessages int) {
	b.wake = make(chan struct{}, 1)
	b.notFull.L = &b.mu
	b.maxBytes, b.maxMessages = maxBytes, maxMessages
}

// push adds an item. It reports false, and drops it, when the inbox is closed. It does not wait.
func (b *inbox) push(it item) bool {
	if !b.lockAndAdd(it) {
		return false
	}
	b.unlockAndWake()
	return true
}

// submit is push for those who can spare the time of a turn. turned says that the caller has taken one.
func (b *inbox) submit(it item) (open, ranTurn bool) {
	if !b.lockAndAdd(it) {
		return false, false
	}
	return true, b.unlockAndDispatch()
}

// lockAndAdd leaves the inbox locked, unless it is closed.
func (b *inbox) lockAndAdd(it item) bool {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return false
	}
	b.items = append(b.items, it)
	return true
}

// submitMessage is serve for a message. It waits for room where there is none.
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

// unlockAndDispatch sees to it that what was put in is handled. Where the reader is awake, the reader does that. Where it sleeps, the caller does, in one turn: to wake the
// reader costs a lone request more than the turn. What comes during that turn is left to the reader.
func (b *inbox) unlockAndDispatch() (ranTurn bool) {
	if !b.sleeping || b.inlineTurn == nil {
		b.unlockAndWake()
		return false
	}
	b.sleeping, b.inlineRunning = false, true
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

// empty says that nothing waits for a turn.
func (b *inbox) empty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.items) == 0
}

// yield has whoever is ready to put something in go first: under load, larger turns with fewer
// writes to the log took a fifth less CPU per request. It is of no use where things come one by one.
func (b *inbox) yield() { runtime.Gosched() }

// unlockAndWake wakes a reader that sleeps, once for each sleep. A reader that is awake looks again by itself.
func (b *inbox) unlockAndWake() {
	wake := b.sleeping
	b.sleeping = false
	b.mu.Unlock()
	if wake {
		b.wake <- struct{}{}
	}
}

// take waits until there are items, and returns all of them. It returns none where a timer of c is due, or a guest says that there is something to do. The slice
// that it returned before may be used again. It reports false when the inbox is closed.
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
		// The clock is looked at before anybody else may take a turn.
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
	b.items, b.bytes, b.messages, b.spare = spare, 0, 0, nil
	if b.blockedSenders > 0 {
		b.notFull.Broadcast()
	}
	return items
}

// recycle gives back what take returned.
func (b *inbox) recycle(items []item) {
	clear(items)
	if cap(items) <= maxSpareItems {
		b.mu.Lock()
		b.spare = items[:0]
		b.mu.Unlock()
	}
}

// sleep waits for wake, or for the alarm. After either the reader takes a turn, even if nothing was put in.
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
		// Someone took the flag and has sent the wake-up, or will at once.
		b.mu.Unlock()
		<-b.wake
	}
	c.markFired()
}

// close makes the inbox take nothing any more and returns what was in it.
func (b *inbox) close() []item {
	b.mu.Lock()
	items := b.items
	b.items, b.closed = nil, true
	b.notFull.Broadcast()
	b.unlockAndWake()
	return items
}
