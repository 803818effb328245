package serve

import (
	"iter"
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/inspect"
)

// readSlice is how long a read keeps a contended permit. It exceeds timeSlice, so that most reads
// finish in one run: a suspended one keeps its view and its partial result.
const readSlice = 10 * time.Millisecond

// longRead is Long work on a view. It is a coroutine, as a sort or a nested transaction cannot be
// cut into steps. It runs only while the call's runner waits for it, so it is deterministic.
type longRead struct {
	permit    *permit
	startedAt port.Instant
	gaveTurn  bool // guarded by the host's lock; see semaphore.maybeGiveTurn

	resume    func() (_ struct{}, suspended bool)
	suspend   func(struct{}) bool
	resumedAt port.Instant
	err       error // ErrBug after a panic
	// scratchBytes is the peak size of its version lists and sort keys. memory covers them while
	// the read is suspended.
	scratchBytes int64
	memory       Reservation
}

// startRead runs read, for which the call holds a Long permit. Unless it is done, the step must
// pause. The job's next step follows once the read has returned, even if the call is interrupted.
func (c *Call) startRead(read func()) (done bool, _ error) {
	r := &longRead{permit: &c.permit, startedAt: c.runtime.Host.Now()}
	r.resume, _ = iter.Pull(func(suspend func(struct{}) bool) {
		defer func() {
			if value := recover(); value != nil {
				c.runtime.Host.Panicked(value) // only this stack shows the cause
				r.err = ErrBug
			}
		}()
		r.suspend = suspend
		read()
	})
	c.permit.read = r
	return c.runRead()
}

// runRead continues the read until it returns, or loses its permit.
func (c *Call) runRead() (done bool, _ error) {
	for r := c.permit.read; ; {
		r.resumedAt = c.runtime.Host.Now()
		_, suspended := r.resume()
		if !suspended {
			c.permit.read = nil
			return r.err == nil, r.err
		}
		held := c.runtime.long.acquire(&c.permit, c)
		if !held {
			return false, nil
		}
	}
}

// resumeRead is the step of a call whose read is suspended. An interrupted read only unwinds, so it
// needs no permit.
func (c *Call) resumeRead() (stepResult, error) {
	if c.Ended() == nil && !c.tryStart(call.Long) {
		return stepPause, nil
	}
	done, err := c.runRead()
	if !done {
		return stepPause, err
	}
	return c.job.step(c)
}

// callPace is the call.Pace of a call.
type callPace Call

// ContinueFunc implements call.Pace.
func (p *callPace) ContinueFunc(timeout time.Duration) inspect.ContinueFunc {
	return (*Call)(p).ContinueFunc(timeout)
}

// Continue reports whether the client still waits for a read. It first lets other calls have the
// permit, if it is their turn.
func (p *callPace) Continue() bool {
	c := (*Call)(p)
	r := c.permit.read
	if r != nil && c.runtime.long.waiting.Load() > 0 && c.Ended() == nil &&
		c.runtime.Host.Now().Sub(r.resumedAt) >= readSlice {
		c.trySuspend(r)
	}
	c.readCanceled = c.Ended() != nil
	return !c.readCanceled
}

// Holds records the memory that the read uses besides its response. The pacer calls it.
func (p *callPace) Holds(bytes int64) {
	if r := p.permit.read; r != nil {
		r.scratchBytes = max(r.scratchBytes, bytes)
	}
}

// readStateFactor is the memory of a read's stack and short lists, in multiples of
// BudgetConfig.SmallBytes. It also bounds the number of views that suspended reads pin.
const readStateFactor = 4

// trySuspend suspends the read until its next turn, if the pool has memory for that. Otherwise the
// read keeps its permit: finishing it frees memory, and starting another would take more.
func (c *Call) trySuspend(r *longRead) {
	if b := c.runtime.Budget; b != nil {
		bytes := readStateFactor*b.config.SmallBytes + r.scratchBytes
		// The response is charged already, but other calls may wait for its memory. One read counts
		// for at most half of the limit, so that two of any size can take turns.
		limit := b.sixteenths(maxSuspendedFraction)
		counted := min(bytes+c.memory.response.Bytes(), limit/2)
		total := b.suspended.Add(counted)
		defer b.suspended.Add(-counted)
		level := min(b.sixteenths(suspendedLevel), b.maxLevel())
		held := total <= limit && b.tryCharge(resident, LargeReads, bytes, level)
		if !held {
			return
		}
		r.memory = Reservation{budget: b, bytes: bytes, share: LargeReads, stage: resident}
		defer r.memory.Release()
	}
	r.suspend(struct{}{})
}
