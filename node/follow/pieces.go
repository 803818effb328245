package follow

import "github.com/detcd/detcd/statemachine"

// batcher cuts changes into requests of a bounded size: whole revisions, or a part of one.
type batcher struct {
	queue []statemachine.Followed
	// incomplete says that the last revision of the queue may have more changes.
	incomplete bool
	// after is the revision that the state has when all requests so far are applied, and staged how
	// many pieces wait there.
	after, staged int64
}

// changeOverhead is about what a change takes in a request beside its key and value.
const changeOverhead = 16

func sizeOf(c *statemachine.Followed) int { return len(c.Key) + len(c.Value) + changeOverhead }

// nextBatch takes the next request from the queue; false: more changes have to come first.
func (p *batcher) nextBatch(maxBytes int) (c statemachine.Changes, ok bool) {
	n, complete, size := 0, 0, 0
	for n < len(p.queue) && size < maxBytes {
		size += sizeOf(&p.queue[n])
		if n++; n == len(p.queue) && !p.incomplete || n < len(p.queue) && p.queue[n].Mod != p.queue[n-1].Mod {
			complete = n
		}
	}
	c = statemachine.Changes{After: p.after, Piece: p.staged}
	switch {
	case complete > 0:
		n, p.after, p.staged = complete, p.queue[complete-1].Mod, 0
	case n < len(p.queue):
		c.More = true
		p.staged++
	case n > 1 && size >= maxBytes:
		// One change stays: only a request that has one can end the revision.
		n, c.More = n-1, true
		p.staged++
	default:
		return c, false
	}
	c.List, p.queue = p.queue[:n:n], p.queue[n:]
	return c, true
}
