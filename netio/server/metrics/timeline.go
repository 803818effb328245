package metrics

import (
	"sync"
	"time"

	"github.com/detcd/detcd/netio/door/services"
)

// timeline remembers when this member wrote the newest entries of its log, when they were durable, and when they were committed: whoever asks why a request took long
// finds the answer there. The member's turns write it, and any goroutine may read it.
type timeline struct {
	mu      sync.Mutex
	entries [timelineEntries]entryTimes
}

// timelineEntries is how many it remembers. A request asks for its entry right after its answer.
const timelineEntries = 1024

type entryTimes struct {
	index uint64
	services.EntryTimes
}

func (t *timeline) slot(index uint64) *entryTimes { return &t.entries[index%timelineEntries] }

// recordWrite is told of entries when a write of them begins, and when they are durable: see node.Observer.
func (t *timeline) recordWrite(first, last uint64, durable bool) {
	now := time.Now()
	first = max(first, last-min(last, timelineEntries-1)) // as far as there is room
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := first; i <= last; i++ {
		switch e := t.slot(i); {
		case e.index == i && !e.Committed.IsZero(): // no request has waited for this write
		case !durable:
			*e = entryTimes{index: i, EntryTimes: services.EntryTimes{Written: now}}
		case e.index == i:
			e.Durable = now
		}
	}
}

// recordCommit is told that an entry is about to be applied.
func (t *timeline) recordCommit(index uint64, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.slot(index)
	if e.index < index { // its write has not begun
		*e = entryTimes{index: index, EntryTimes: services.EntryTimes{Written: now}}
	}
	if e.index == index {
		e.Committed = now
	}
}

// times implements services.Config.EntryTimes.
func (t *timeline) times(index uint64) services.EntryTimes {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.slot(index); e.index == index && !e.Committed.IsZero() {
		return e.EntryTimes
	}
	return services.EntryTimes{}
}
