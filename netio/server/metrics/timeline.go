package metrics

import (
	"sync"
	"time"

	"github.com/detcd/detcd/netio/apiserver"
)

// timeline records when the newest entries were written, durable and committed on this member, to
// explain slow requests. The event loop writes it, and any goroutine may read it.
type timeline struct {
	mu      sync.Mutex
	entries [timelineEntries]entryTimes
}

// timelineEntries is the ring's size. A request looks up its entry right after its response.
const timelineEntries = 1024

type entryTimes struct {
	index uint64
	apiserver.EntryTimes
}

func (t *timeline) slot(index uint64) *entryTimes { return &t.entries[index%timelineEntries] }

// recordWrite is called when a WAL write begins, and again when it is durable: see core.Observer.
func (t *timeline) recordWrite(first, last uint64, durable bool) {
	now := time.Now()
	first = max(first, last-min(last, timelineEntries-1)) // at most one ring's worth
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := first; i <= last; i++ {
		switch e := t.slot(i); {
		case e.index == i && !e.Committed.IsZero(): // no request has waited for this write
		case !durable:
			*e = entryTimes{index: i, EntryTimes: apiserver.EntryTimes{Written: now}}
		case e.index == i:
			e.Durable = now
		}
	}
}

// recordCommit is called before an entry is applied.
func (t *timeline) recordCommit(index uint64, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.slot(index)
	if e.index < index { // its write has not begun
		*e = entryTimes{index: index, EntryTimes: apiserver.EntryTimes{Written: now}}
	}
	if e.index == index {
		e.Committed = now
	}
}

// times implements apiserver.Config.EntryTimes.
func (t *timeline) times(index uint64) apiserver.EntryTimes {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.slot(index); e.index == index && !e.Committed.IsZero() {
		return e.EntryTimes
	}
	return apiserver.EntryTimes{}
}
