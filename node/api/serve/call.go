package serve

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/inspect"
)

// Call is one call in progress: see Runtime.Open.
type Call struct {
	runtime *Runtime
	link    Transport
	caller  call.Caller
	// client is the account for permits and memory: the user, once authenticated.
	client string

	// wakeups counts unhandled wakeups. The goroutine that raises it from 0 schedules the call, and
	// no other does until it is 0 again. The non-atomic fields below belong to the call's runner.
	wakeups atomic.Int64
	// ending is set by the first End, or until then by the first Drain.
	ending atomic.Pointer[ending]

	job     job // nil once the call has finished
	jobPool Pool
	// offloaded is set if the call runs through Host.Offload, or will when it is woken.
	offloaded bool
	// effort is that of the current work. It is Inline while the call waits for its member.
	effort call.Effort
	// inBurst keeps a watch stream's permit through the brief steps between two requests.
	inBurst bool
	// hasEffect is set if the call may have changed state, so its client must not retry it.
	hasEffect bool
	// stalled reports that the call holds memory while it waits for its client. See Evict.
	stalled bool
	evicted atomic.Bool
	permit  permit
	memory  callMemory
	// sending is set while the transport has an unsent response, and jobDone after the last step.
	sending, jobDone bool
	isWrite          bool // see Writes
	// readCanceled is set once a read has stopped early, as the call was interrupted.
	readCanceled bool
	// waits are submitted to the member once the call has paused.
	waits    []call.Wait
	waitsBuf [1]call.Wait
}

// ending is the error with which the server ends a call: at once, or after a drain.
type ending struct {
	err    error
	drains bool
}

// job is a call's handler.
type job interface {
	// step does a bounded piece of work. It is not called while a response is being sent.
	step(c *Call) (stepResult, error)
	// interruptError returns the error for a client that cancelled or timed out.
	interruptError(c *Call, cause error) error
	// release releases all of the job's resources, in any state.
	release(c *Call)
}

// stepResult is the action that follows a step.
type stepResult uint8

const (
	// stepContinue takes another step.
	stepContinue stepResult = iota
	// stepPause waits until the call is woken.
	stepPause
	// stepDone ends the call once its last response is sent.
	stepDone
)

// ErrBug is returned for a call that panicked. The member's state is intact, as only the event loop
// changes it.
var ErrBug = status.Error(codes.Internal, "detcd: internal error while handling this request; "+
	"please report the panic in the server log")

// Wake schedules the call to recheck its wait. It does not block, and may be called at any time.
func (c *Call) Wake() {
	switch {
	case c.wakeups.Add(1) > 1:
	case c.offloaded:
		c.runtime.Host.Offload(c)
	default:
		c.link.Schedule(c)
	}
}

// End ends the call with an error, once the current message is sent.
func (c *Call) End(err error) {
	for e := c.ending.Load(); e == nil || e.drains; e = c.ending.Load() {
		c.ending.CompareAndSwap(e, &ending{err: err})
	}
	c.Wake()
}

// Drain ends a watch stream or a lock wait with an error, once its client can continue elsewhere. A
// stream first tells its watchers where to resume. A lock wait first leaves its queue, or succeeds
// if it need not wait. Other calls ignore it.
func (c *Call) Drain(err error) {
	c.ending.CompareAndSwap(nil, &ending{err: err, drains: true})
	c.Wake()
}

// Draining implements call.Context.
func (c *Call) Draining() error {
	if e := c.ending.Load(); e != nil && c.Ended() == nil {
		return e.err
	}
	return nil
}

// Ended implements core.Cancellation. It returns why the call was interrupted, or nil.
func (c *Call) Ended() error {
	if e := c.ending.Load(); e != nil && !e.drains {
		return call.ErrClientGone
	}
	return c.link.Ended()
}

// Authenticated implements call.Context.
func (c *Call) Authenticated(user string) { c.link.Authenticated(user) }

// Writes reports whether the call has reached its proposal. Only the call's runner may use it.
func (c *Call) Writes() bool { return c.isWrite }

// Run advances the call until it must wait. It is for Transport.Schedule and Host.Offload.
func (c *Call) Run() {
	if waits := c.run(nil); len(waits) > 0 {
		c.runtime.Member.Ask(waits)
	}
}

// run is like Run, but appends the waits instead of submitting them. Submitting may run a turn of
// the event loop, which must not hold up this call.
func (c *Call) run(waits []call.Wait) []call.Wait {
	for {
		wakeups, wasOffloaded := c.wakeups.Load(), c.offloaded
		if done, err := c.advanceSafely(); done {
			c.finish(err)
		}
		waits = append(waits, c.waits...)
		clear(c.waits)
		c.waits = c.waits[:0]
		if wasOffloaded {
			c.link.Flush()
		}
		if c.job == nil {
			return waits // wakeups stays above 0, so the call never runs again
		}
		if c.offloaded && !wasOffloaded {
			c.runtime.Host.Offload(c)
			return waits
		}
		// Invariant: a waiting call holds no permit. It may be queued for one.
		if !c.permit.queued {
			c.permit.release()
		}
		offloaded := c.alwaysOffloaded() || c.effort > call.Inline
		c.offloaded = offloaded
		c.permit.queued = false
		if c.wakeups.Add(-wakeups) == 0 {
			return waits
		}
		c.offloaded = wasOffloaded
	}
}

// alwaysOffloaded reports whether compressing or converting a response would delay other calls.
func (c *Call) alwaysOffloaded() bool { return c.caller.Copies > 0 && !c.caller.Dedicated }

// advanceSafely calls advance. A panic fails only this call.
func (c *Call) advanceSafely() (done bool, err error) {
	defer func() {
		if value := recover(); value != nil {
			c.runtime.Host.Panicked(value)
			done, err = true, ErrBug
		}
	}()
	return c.advance()
}

// maxInlineSteps is how many consecutive brief steps a call takes before it is offloaded.
var maxInlineSteps = mark.NewThreshold("serve.maxInlineSteps", 2, 256)

var markInterrupted = mark.New("a call is interrupted while it sends, or waits for a permit")

// advance takes steps until the call finishes, must wait, or must be offloaded.
func (c *Call) advance() (done bool, err error) {
	for steps := 0; ; steps++ {
		if c.jobDone && !c.sending {
			return true, nil
		}
		if j, ok := c.job.(*snapshotJob); ok {
			j.maybeAbort(c)
		}
		cause := c.Ended()
		if cause != nil && (!c.sending || c.link.Ended() != nil) && c.permit.read == nil {
			markInterrupted.HitIf(c.effort > call.Inline || c.sending)
			return true, c.interruptError(cause)
		}
		if c.stalled && c.evicted.Swap(false) && c.confirmStall() {
			c.runtime.Budget.Evicted.Add(1)
			if c.hasEffect {
				return true, ErrResponseDropped
			}
			return true, ErrStalled
		}
		if steps == maxInlineSteps.Get() && !c.offloaded {
			c.offloaded = true
			return false, nil
		}
		result := stepPause
		if c.permit.read != nil {
			result, err = c.resumeRead()
		} else if !c.sending {
			c.effort = call.Inline
			result, err = c.job.step(c)
		} else if c.tryStartSend(c.effort) {
			result, err = c.push()
		}
		if err != nil && c.readCanceled && err != ErrBug {
			err = c.interruptError(c.Ended())
		}
		if err != nil || result == stepPause {
			return err != nil, err
		}
		c.jobDone = c.jobDone || result == stepDone
	}
}

func (c *Call) interruptError(cause error) error {
	if e := c.ending.Load(); e != nil && !e.drains {
		return e.err
	}
	return c.job.interruptError(c, cause)
}

// finish releases all of the call's resources.
func (c *Call) finish(err error) {
	c.permit.release()
	c.job.release(c)
	c.memory.release(c.runtime.Budget)
	c.job = nil
	c.link.Finish(err)
}

var markQueued = mark.New("a call waits for a permit")

// tryStart reports whether work of this effort may run now. If not, the step must pause. It is
// repeated once the call is offloaded, or has a permit.
func (c *Call) tryStart(e call.Effort) bool { return c.tryStartWith(e, c.runtime.semaphoreFor(e)) }

// tryStartSend is tryStart for sending a finished response.
func (c *Call) tryStartSend(e call.Effort) bool {
	if e == call.Long {
		return c.tryStartWith(e, &c.runtime.sending)
	}
	return c.tryStart(e)
}

// tryStartWith is tryStart with an explicit semaphore, or nil for none.
func (c *Call) tryStartWith(e call.Effort, sem *semaphore) bool {
	c.effort = e
	if e > call.Inline && !c.offloaded {
		c.offloaded = true
		return false
	}
	if sem == nil {
		// A queued watch stream keeps its position while it sends events.
		if c.permit.held && !c.inBurst {
			c.permit.release()
		}
		return true
	}
	held := sem.acquire(&c.permit, c)
	markQueued.HitIf(!held)
	return held
}

// send passes a response to the transport. Unless the response is Inline work, tryStart must have
// succeeded.
func (c *Call) send(resp any, next stepResult) (stepResult, error) {
	c.sending = true
	return next, c.link.Send(resp)
}

func (c *Call) push() (stepResult, error) {
	progress, err := c.link.Push()
	c.sending = progress != port.Sent
	if progress == port.Stalled {
		c.stall()
		return stepPause, err
	}
	c.resume()
	return stepContinue, err
}

// searchSlice is how long a search runs before it yields the CPU.
const searchSlice = 500 * time.Microsecond

// ContinueFunc implements call.Pace.
func (c *Call) ContinueFunc(timeout time.Duration) inspect.ContinueFunc {
	paced := Paced(c.runtime.Host, timeout)
	return func() bool { return paced() && (*callPace)(c).Continue() }
}

// Paced returns a function that makes a search yield the CPU periodically, and stop after timeout
// unless that is 0.
func Paced(h Host, timeout time.Duration) inspect.ContinueFunc {
	start := h.Now()
	lastYield := start
	return func() bool {
		now := h.Now()
		if now.Sub(lastYield) >= searchSlice {
			h.Yield()
			lastYield = h.Now()
		}
		return timeout == 0 || now.Sub(start) < timeout
	}
}
