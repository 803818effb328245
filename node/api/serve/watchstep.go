package serve

import (
	"math"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/watch"
)

// stepScheduler decides which step a watch stream takes next, and how much memory it needs.
//
// New events get a brief step, and then one that may read the disk. Neither needs a permit, so they
// do not wait behind watchers that catch up, not even the stream's own. All else is long work, and
// so are the new events of a stream that these two steps did not drain.
type stepScheduler struct {
	// hasNew is set if there may be new events or responses, and hasBacklog if there is long work.
	hasNew, hasBacklog bool
	// liveStepDue is set if new events need their second step, and overloaded if that left some.
	liveStepDue, overloaded bool
	// neededBytes is the memory that the last step lacked, and neededForLive whether for a new
	// event.
	neededBytes   int
	neededForLive bool
}

// advance takes the next step, if there is one that need not wait.
func (w *watchJob) advance(c *Call) (stepped bool) {
	s := &w.scheduler
	if s.hasBacklog && !s.liveStepDue {
		wasOffloaded := c.offloaded
		if w.tryStep(c, watch.AllWatchers, call.Long) {
			return true
		}
		if s.overloaded || c.offloaded != wasOffloaded {
			return false
		}
	}
	switch {
	case s.liveStepDue:
		return w.tryStep(c, watch.LiveWatchers, call.Offloaded)
	case s.hasNew:
		return w.tryStep(c, watch.InMemory, call.Inline)
	}
	return false
}

// tryStep takes a step if it has the memory, and the permit if it needs one.
func (w *watchJob) tryStep(c *Call, scope watch.Scope, effort call.Effort) bool {
	memory, held := w.reserve(c, scope)
	var sem *semaphore
	if effort == call.Long {
		sem = &c.runtime.watching
	}
	if !held || !c.tryStartWith(effort, sem) {
		return false
	}
	step := w.stream.StepWithin(scope, memory)
	if b := c.runtime.Budget; b != nil {
		m := &c.memory
		if scope == watch.AllWatchers {
			m.response = m.backlog.Take()
		}
		if used := c.withCopies(step.Memory); len(step.Out) > 0 && !b.isPrepaid(used) {
			m.response.Shrink(used)
		} else {
			m.response.Release()
		}
	}
	w.scheduler.update(scope, &step)
	w.setOutput(c, &step, effort)
	return true
}

func (s *stepScheduler) update(scope watch.Scope, step *watch.Step) {
	s.hasNew = false
	if scope == watch.InMemory {
		s.liveStepDue = step.More && (step.Live || !step.Behind)
		s.hasBacklog = step.More && !s.liveStepDue
		return
	}
	retried := s.neededBytes > 0 && s.neededForLive
	if scope == watch.AllWatchers || step.Needed > 0 || s.neededForLive {
		s.neededBytes = step.Needed
		s.neededForLive = step.NeededLive
	}
	if scope == watch.LiveWatchers {
		s.liveStepDue = step.Needed > 0 && !retried
	} else {
		// Watchers that catch up may have used up the step. That is no overload of the live ones.
		s.liveStepDue = step.Live && !s.overloaded
	}
	s.hasBacklog = step.More && !s.liveStepDue
	s.overloaded = s.hasBacklog && step.Live
}

// fullStepFactor is the memory for a step of watch.ChunkBytesDefault, in multiples of
// BudgetConfig.SmallBytes. While memory is short, a step claims only SmallBytes, and may use the
// reserve. clientv3's locks depend on that, as they wait on a watch that starts at a past revision.
const fullStepFactor = 32

// reserve returns how much memory a step may use, or false if it has to wait for that.
func (w *watchJob) reserve(c *Call, scope watch.Scope) (memory int, held bool) {
	b, m, s := c.runtime.Budget, &c.memory, &w.scheduler
	if b == nil {
		return math.MaxInt, true
	}
	small, factor := b.config.SmallBytes, c.withCopies(1)
	if scope == watch.InMemory {
		if !b.Reserve(&m.response, c.responseClaim(small, IfSpare)) {
			small /= prepaidDivisor
		}
		return int(small / factor), true
	}
	claim := c.responseClaim(small, Wait)
	r := m.backlog
	if scope == watch.LiveWatchers {
		claim = c.responseClaim(small, WaitFirst)
		r = &m.response // the backlog may be queued for long work, and keeps its position
	}
	memory = int(claim.Bytes / factor)
	if s.neededBytes > memory && (s.neededForLive || scope == watch.AllWatchers) {
		memory = s.neededBytes
		claim = c.responseClaim(c.withCopies(memory), Wait)
		if s.neededForLive {
			claim.Mode = WaitFirst
		}
	}
	if r.budget == nil {
		b.Reserve(r, c.responseClaim(max(fullStepFactor*small, claim.Bytes), IfSpare))
	}
	if r.Held() && r.bytes >= claim.Bytes {
		return int(r.bytes / factor), true
	}
	held = c.ensureReserved(r, claim)
	if !held && r != m.backlog {
		m.releaseBacklog() // a call must not hold memory of a stage that it waits for
	}
	return memory, held
}

// withCopies returns the memory for sending this many encoded bytes to the call's client.
func (c *Call) withCopies(bytes int) int64 { return int64(bytes) * (1 + c.caller.Copies) }

// fitsInOneMessage reports whether a revision of this size can be sent as one message.
func (c *Call) fitsInOneMessage(bytes int) bool {
	b := c.runtime.Budget
	return b == nil || c.caller.Copies == 0 || b.fits(c.withCopies(bytes))
}
