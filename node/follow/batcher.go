package follow

import "github.com/detcd/detcd/statemachine"

// batcher splits changes into proposals of bounded size: whole revisions, or part of one.
type batcher struct {
	queue []statemachine.Followed
	// incomplete is set if the last queued revision may have more changes.
	incomplete bool
	// after is the state's revision once all batches so far are applied. staged counts the partial
	// batches of the next revision.
	after, staged int64
}

// changeOverhead is the approximate encoded size of a change, without its key and value.
const changeOverhead = 16

func sizeOf(c *statemachine.Followed) int { return len(c.Key) + len(c.Value) + changeOverhead }

// nextBatch takes the next batch from the queue. It returns false if it needs more changes.
func (p *batcher) nextBatch(maxBytes int) (c statemachine.Changes, ok bool) {
	n, complete, size := 0, 0, 0
	for n < len(p.queue) && size < maxBytes {
		size += sizeOf(&p.queue[n])
		n++
		if n == len(p.queue) && !p.incomplete || n < len(p.queue) && p.queue[n].Mod != p.queue[n-1].Mod {
			complete = n
		}
	}
	c = statemachine.Changes{After: p.after, Piece: p.staged}
	switch {
	case complete > 0:
		n = complete
		p.after = p.queue[complete-1].Mod
		p.staged = 0
	case n < len(p.queue):
		c.More = true
		p.staged++
	case n > 1 && size >= maxBytes:
		// Keep one change back: only a nonempty batch can end the revision.
		n = n - 1
		c.More = true
		p.staged++
	default:
		return c, false
	}
	c.List = p.queue[:n:n]
	p.queue = p.queue[n:]
	return c, true
}
