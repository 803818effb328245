package watch

import (
	"fmt"

	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// eventOptions are the filters and the prev_kv flag, which a cohort's watchers share.
type eventOptions uint8

const (
	noPut eventOptions = 1 << iota
	noDelete
	withPrevKV

	numEventOptions = 1 << iota
)

func (o eventOptions) has(flag eventOptions) bool { return o&flag != 0 }

// topic groups the watchers of one stream that watch the same range.
type topic struct {
	span         span
	watchedRange *WatchedRange
	live         [numEventOptions]*cohort // synced cohorts, by options
	behind       []*cohort                // unsynced cohorts
	slot         int                      // index in Stream.topics
	removed      bool                     // it has no watchers left
	// markedRev is watchedRange.markedRev at the start of a step with pending progress, unless
	// progress.markedRev replaces it.
	markedRev int64

	nextReady *topic // in Stream.ready
}

// cohort is a group of watchers with the same topic, options and cursor.
//
// A live (synced) cohort is idle until its topic is marked. Without a mark there is no matching
// event, so a compaction cannot cancel the cohort, however old its cursor is. A cohort that is
// behind reads from its cursor to the head of a view. Its watchers then join the live cohort.
type cohort struct {
	topic   *topic
	options eventOptions
	live    bool
	// next is the first revision to scan. It is only a lower bound while a live cohort is idle.
	next int64
	// until is the last revision that a queued live cohort must scan.
	until       int64
	queued      bool
	seekBackoff int // events to scan in the log before the next seek; see updateSeekBackoff
	watchers    []*watcher
	// maxWatcherNext is the highest next of any watcher that has joined. Events from that revision
	// on go to all watchers.
	maxWatcherNext int64
	// awaitedValue is the last damaged value that the cohort waited for; see awaitRepair.
	awaitedValue  *store.ValueError
	nextResumable *cohort // in Stream.resumable
}

// watcher is one watch of a client.
type watcher struct {
	id             int64
	next           int64 // first revision to send; a live cohort's next applies if it is higher
	sentUpTo       int64 // revision of its last response with events, or the one before its start
	cohort         *cohort
	slot           int // index in cohort.watchers
	fragment       bool
	progressNotify bool // requested periodic progress notifications
	sentEvents     bool // was sent events since the last progress interval
	progressDue    bool
	// resumesEarly is set while a watch without a start revision has had no response but its
	// creation. clientv3 would resume it at that revision, instead of after it.
	resumesEarly bool
}

func (c *cohort) matches(e mvcc.Event) bool {
	if !c.topic.span.contains(e.Key()) {
		return false
	}
	deletes, puts := !c.options.has(noDelete), !c.options.has(noPut)
	if deletes != puts && e.Deleted() {
		return deletes
	}
	return puts
}

// scannedRev returns the revision up to which the cohort has no unsent events. markedRev is that of
// its topic, from before the marks were taken.
func (c *cohort) scannedRev(markedRev int64) int64 {
	if c.live && !c.queued {
		return max(c.next-1, markedRev)
	}
	return c.next - 1
}

// moveTo advances the cursor of a running cohort.
//
// Invariant: the cursor does not pass until+1. Otherwise a mark for later revisions would be lost.
func (c *cohort) moveTo(next int64) {
	if next > max(c.next, c.until+1) {
		panic(fmt.Sprintf("watch: the cursor of %q moves from revision %d to %d, but it has scanned only up to %d",
			c.topic.span.start, c.next, next, c.until))
	}
	c.next = max(c.next, next)
}

func (c *cohort) add(w *watcher) {
	w.cohort = c
	w.slot = len(c.watchers)
	c.watchers = append(c.watchers, w)
	c.maxWatcherNext = max(c.maxWatcherNext, w.next)
}

func (c *cohort) remove(w *watcher) {
	last := len(c.watchers) - 1
	c.watchers[w.slot] = c.watchers[last]
	c.watchers[w.slot].slot = w.slot
	c.watchers[last] = nil
	c.watchers = c.watchers[:last]
	w.cohort = nil
}

func (t *topic) forEachCohort(f func(*cohort)) {
	for _, c := range t.live {
		if c != nil {
			f(c)
		}
	}
	for _, c := range t.behind {
		f(c)
	}
}

func (t *topic) empty() bool {
	return len(t.behind) == 0 && t.live == [numEventOptions]*cohort{}
}

// queue is a FIFO queue of cohorts with pending work.
type queue struct {
	waiting []*cohort
	head    int
}

func (q *queue) push(c *cohort) {
	c.queued = true
	if q.head > 16 && q.head > len(q.waiting)/2 {
		n := copy(q.waiting, q.waiting[q.head:])
		clear(q.waiting[n:])
		q.waiting = q.waiting[:n]
		q.head = 0
	}
	q.waiting = append(q.waiting, c)
}

// pop returns the first cohort that still has watchers, or nil.
func (q *queue) pop() *cohort {
	for q.head < len(q.waiting) {
		c := q.waiting[q.head]
		q.waiting[q.head] = nil
		q.head++
		c.queued = false
		if len(c.watchers) > 0 {
			return c
		}
	}
	q.waiting = q.waiting[:0]
	q.head = 0
	return nil
}

func (q *queue) len() int { return len(q.waiting) - q.head }

func (q *queue) watchers() (n int) {
	for _, c := range q.waiting[q.head:] {
		n += len(c.watchers)
	}
	return n
}
