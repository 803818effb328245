package watch

import (
	"fmt"

	"github.com/detcd/detcd/statemachine"
)

// eventOptions is what a cohort's watchers have in common besides their range.
type eventOptions uint8

const (
	noPut eventOptions = 1 << iota
	noDelete
	withPrevKV

	numEventOptions = 1 << iota
)

func (k eventOptions) has(flag eventOptions) bool { return k&flag != 0 }

// topic is one range that watchers of a stream have in common.
type topic struct {
	span      span
	interest  *Interest
	live      [numEventOptions]*cohort // those at the head, by kind
	behind    []*cohort                // those that catch up
	slot      int                      // in Stream.topics
	removed   bool                     // its last watcher left
	markedRev int64                    // of the interest, as of the beginning of a step with progress to tell

	nextReady *topic // in Stream.ready
}

// cohort is the watchers of one topic and kind that share a cursor.
//
// A live cohort rests until its topic is marked. Without a mark nothing has happened that concerns it. So its cursor may be far behind, and
// yet a compaction takes nothing from it. A cohort that catches up reads everything from its cursor to the head of a view, and then
// its watchers join the live cohort.
type cohort struct {
	topic   *topic
	options eventOptions
	live    bool
	// next is the first revision that the cohort has yet to look at. While a live cohort rests, that revision may be a later one.
	next int64
	// until is the last revision that a queued live cohort has to look at for now.
	until       int64
	queued      bool
	seekBackoff int // for so many more events the log is walked, before the range's keys are searched again; see updateSeekBackoff
	watchers    []*watcher
	// maxWatcherNext is the highest next of any watcher that has joined. Events from there on are for all of them.
	maxWatcherNext int64
	// awaitedValue is the last value that the cohort was set aside for; see awaitRepair.
	awaitedValue  *statemachine.ValueError
	nextResumable *cohort // in Stream.settled
}

// watcher is one watch of the client's.
type watcher struct {
	id             int64
	next           int64 // the first revision that it may be told of; while its cohort is live, the cohort's next counts if it is higher
	cohort         *cohort
	slot           int // in cohort.watchers
	fragment       bool
	progressNotify bool // wants periodic progress notifications
	sentEvents     bool // was sent events since the last notification was due
	progressDue    bool // a notification is due
}

func (c *cohort) matches(e statemachine.Event) bool {
	if !c.topic.span.contains(e.Key()) {
		return false
	}
	deletes, puts := !c.options.has(noDelete), !c.options.has(noPut)
	if deletes != puts && e.Deleted() {
		return deletes
	}
	return puts
}

// moveTo moves the cursor of a running cohort forward.
//
// Invariant: it does not pass until. A mark for later revisions would count as done.
func (c *cohort) moveTo(next int64) {
	if next > max(c.next, c.until+1) {
		panic(fmt.Sprintf("watch: the cursor of %q moves from revision %d to %d, and has looked up to %d",
			c.topic.span.start, c.next, next, c.until))
	}
	c.next = max(c.next, next)
}

func (c *cohort) add(w *watcher) {
	w.cohort, w.slot = c, len(c.watchers)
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

// forEachCohort calls f with each cohort of the topic.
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

// queue is cohorts that wait for their turn, first come, first served.
type queue struct {
	waiting []*cohort
	head    int
}

func (q *queue) push(c *cohort) {
	c.queued = true
	if q.head > 16 && q.head > len(q.waiting)/2 {
		n := copy(q.waiting, q.waiting[q.head:])
		clear(q.waiting[n:])
		q.waiting, q.head = q.waiting[:n], 0
	}
	q.waiting = append(q.waiting, c)
}

// pop skips cohorts whose watchers have all left.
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
	q.waiting, q.head = q.waiting[:0], 0
	return nil
}

func (q *queue) len() int { return len(q.waiting) - q.head }

func (q *queue) watchers() (n int) {
	for _, c := range q.waiting[q.head:] {
		n += len(c.watchers)
	}
	return n
}
