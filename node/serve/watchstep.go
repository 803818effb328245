package serve

import (
	"math"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/watch"
)

// pace decides which step a watch stream takes next, and gets the memory for it.
//
// New events get a brief step, and then one that may read the disk. Neither needs a permit, so they
// do not wait behind lists, or behind the stream's own watchers that catch up. All else is long
// work, and so are the new events of a stream that these two steps did not drain.
type pace struct {
	// fresh reports that there is something new to look at, and backlog that there is long work.
	fresh, backlog bool
	// second reports that new events are due their own step, and overloaded that it has left some.
	second, overloaded bool
	// needed is the memory that the last step lacked, and live whether that was for a new event.
	needed int
	live   bool
}

// advance takes the next step, if there is one that need not wait.
func (w *watching) advance(c *Call) (stepped bool) {
	p := &w.pace
	if p.backlog && !p.second {
		wasAside := c.aside
		if w.take(c, watch.AllWatchers, call.Long) {
			return true
		}
		if p.overloaded || c.aside != wasAside {
			return false
		}
	}
	switch {
	case p.second:
		return w.take(c, watch.LiveWatchers, call.Aside)
	case p.fresh:
		return w.take(c, watch.InMemory, call.Brief)
	}
	return false
}

// take takes a step once it has the memory, and the permit if it needs one.
func (w *watching) take(c *Call, scope watch.Scope, effort call.Effort) bool {
	memory, held := w.reserve(c, scope)
	if !held || !c.may(effort) {
		return false
	}
	step := w.stream.StepWithin(scope, memory)
	if b := c.carrier.Budget; b != nil {
		m := &c.memory
		if scope == watch.AllWatchers {
			m.response = m.backlog.Take()
		}
		if used := c.copied(step.Memory); len(step.Out) > 0 && !b.isFree(used) {
			m.response.Shrink(used)
		} else {
			m.response.Release()
		}
	}
	w.pace.after(scope, &step)
	w.gathered(c, &step, effort)
	return true
}

func (p *pace) after(scope watch.Scope, step *watch.Step) {
	p.fresh = false
	if scope == watch.InMemory {
		p.second = step.More && (step.Live || !step.Behind)
		p.backlog = step.More && !p.second
		return
	}
	retried := p.needed > 0 && p.live
	if scope == watch.AllWatchers || step.Needed > 0 || p.live {
		p.needed = step.Needed
		p.live = step.NeededLive
	}
	if scope == watch.LiveWatchers {
		p.second = step.Needed > 0 && !retried
	} else {
		// Watchers that catch up may have used up the step. That is no overload of the live ones.
		p.second = step.Live && !p.overloaded
	}
	p.backlog = step.More && !p.second
	p.overloaded = p.backlog && step.Live
}

// ampleStep is the memory for a step of watch.ChunkBytesDefault, in multiples of
// BudgetConfig.Small. While memory is short, steps are small calls: clientv3's locks wait through a
// watch that starts in the past.
const ampleStep = 32

// reserve returns how much memory a step may use, or false if it has to wait for that.
func (w *watching) reserve(c *Call, scope watch.Scope) (memory int, held bool) {
	b, m, p := c.carrier.Budget, &c.memory, &w.pace
	if b == nil {
		return math.MaxInt, true
	}
	small, factor := b.config.Small, c.copied(1)
	if scope == watch.InMemory {
		if !b.Reserve(&m.response, c.responseClaim(small, IfSpare)) {
			small /= freePart
		}
		return int(small / factor), true
	}
	claim := c.responseClaim(small, Wait)
	r := m.backlog
	if scope == watch.LiveWatchers {
		claim = c.responseClaim(small, WaitFirst)
		r = &m.response // the backlog may be queued for long work, and keeps its turn
	}
	memory = int(claim.Bytes / factor)
	if p.needed > memory && (p.live || scope == watch.AllWatchers) {
		memory = p.needed
		claim = c.responseClaim(c.copied(memory), Wait)
		if p.live {
			claim.Mode = WaitFirst
		}
	}
	if r.budget == nil {
		b.Reserve(r, c.responseClaim(max(ampleStep*small, claim.Bytes), IfSpare))
	}
	if r.Held() && r.bytes >= claim.Bytes {
		return int(r.bytes / factor), true
	}
	held = c.obtain(r, claim)
	if !held && r != m.backlog {
		m.releaseBacklog() // a call must not hold memory of a stage that it waits for
	}
	return memory, held
}

// copied returns the memory that so many encoded bytes take on their way to this call's client.
func (c *Call) copied(bytes int) int64 { return int64(bytes) * (1 + c.who.Copies) }

// allowsWhole reports whether a revision of this size can be sent as one message.
func (c *Call) allowsWhole(bytes int) bool {
	b := c.carrier.Budget
	return b == nil || c.who.Copies == 0 || b.fits(c.copied(bytes))
}
