package follow

import "github.com/detcd/detcd/statemachine"

// pieces cuts changes into requests of a bounded size: whole revisions, or a part of one.
type pieces struct {
	queue []statemachine.Followed
	// open says that the last revision of the queue may have more changes.
	open bool
	// after is the revision that the state has when all requests so far are applied, and staged how
	// many pieces wait there.
	after, staged int64
}

// changeOverhead is about what a change takes in a request beside its key and value.
const changeOverhead = 16

func sizeOf(c *statemachine.Followed) int { return len(c.Key) + len(c.Value) + changeOverhead }

// cut takes the next request from the queue; false: more changes have to come first.
func (p *pieces) cut(most int) (c statemachine.Changes, ok bool) {
	n, whole, size := 0, 0, 0
	for n < len(p.queue) && size < most {
		size += sizeOf(&p.queue[n])
		if n++; n == len(p.queue) && !p.open || n < len(p.queue) && p.queue[n].Mod != p.queue[n-1].Mod {
			whole = n
		}
	}
	c = statemachine.Changes{After: p.after, Piece: p.staged}
	switch {
	case whole > 0:
		n, p.after, p.staged = whole, p.queue[whole-1].Mod, 0
	case n < len(p.queue):
		c.More = true
		p.staged++
	case n > 1 && size >= most:
		// One change stays: only a request that has one can end the revision.
		n, c.More = n-1, true
		p.staged++
	default:
		return c, false
	}
	c.List, p.queue = p.queue[:n:n], p.queue[n:]
	return c, true
}
