package shadow

import (
	"github.com/detcd/detcd/statemachine/logentry"
)

// batcher splits changes into proposals of bounded size: whole revisions, or part of one.
type batcher struct {
	queue []logentry.Followed
	// incomplete is set if the last queued revision may have more changes.
	incomplete bool
	// after is the state's revision once all batches so far are applied. staged counts the partial
	// batches of the next revision.
	after, staged int64
	// leaseIDs are the leases in those partial batches.
	leaseIDs []int64
}

// changeOverhead is the approximate encoded size of a change, without its key and value.
const changeOverhead = 16

func sizeOf(c *logentry.Followed) int { return len(c.Key) + len(c.Value) + changeOverhead }

// nextBatch takes the next batch from the queue. It returns false if it needs more changes.
func (b *batcher) nextBatch(maxBytes int) (c logentry.Changes, ok bool) {
	n, complete, size := 0, 0, 0
	for n < len(b.queue) && size < maxBytes {
		size += sizeOf(&b.queue[n])
		n++
		if n == len(b.queue) && !b.incomplete || n < len(b.queue) && b.queue[n].Mod != b.queue[n-1].Mod {
			complete = n
		}
	}
	c = logentry.Changes{After: b.after, Piece: b.staged}
	switch {
	case complete > 0:
		n = complete
		b.after = b.queue[complete-1].Mod
		b.staged = 0
	case n < len(b.queue):
		c.More = true
		b.staged++
	case n > 1 && size >= maxBytes:
		// Keep one change back: only a nonempty batch can end the revision.
		n = n - 1
		c.More = true
		b.staged++
	default:
		return c, false
	}
	c.List = b.queue[:n:n]
	b.queue = b.queue[n:]
	return c, true
}
