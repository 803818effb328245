package serve

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Call is one call on its way: see Carrier.Open.
type Call struct {
	carrier *Carrier
	link    Link
	caller  call.Caller
	// client is whose turn long work takes: the user, once the gate has found it.
	client string

	// wakeups counts the reasons to run that were not looked at. Who raises it from 0 has the call
	// run, and until it is 0 again nobody else does. All fields below belong to who runs it.
	wakeups atomic.Int64
	// endErr is why this side has ended the call.
	endErr atomic.Pointer[error]

	job     job // nil: the call is over
	jobPool Pool
	// offloaded says that the call runs aside, or will when it is woken.
	offloaded bool
	// effort is that of what the call does now. It is Brief while the call waits for its member.
	effort call.Effort
	// inBurst keeps a permit through the brief steps between two requests.
	inBurst bool
	// hasEffect reports that the call may have changed something, so its response is never dropped.
	hasEffect bool
	// stalled reports that the call holds memory while it waits for its client. See Evict.
	stalled bool
	evicted atomic.Bool
	permit  permit
	memory  callMemory
	// sending: the link has an answer that is not sent yet. last: the job has no more to do.
	sending, jobDone bool
	isWrite          bool // see Writes
	// waits is what the member is to be asked, once the call has stopped.
	waits    []call.Wait
	waitsBuf [1]call.Wait
}

// job is what a kind of call does.
type job interface {
	// step does a bounded piece of work. It is not called while an answer is being sent.
	step(c *Call) (stepResult, error)
	// interruptError is what the client is told whose patience has ended.
	interruptError(c *Call, cause error) error
	// release gives back all that the job holds, wherever it has stopped.
	release(c *Call)
}

// stepResult is what follows a step.
type stepResult uint8

const (
	// stepContinue: another step.
	stepContinue stepResult = iota
	// stepPause: the call waits until it is woken.
	stepPause
	// stepDone: the call ends, once its last answer is sent.
	stepDone
)

// ErrBug is what a client is told whose call has met a bug. The member's state is not touched: it
// changes in turns only.
var ErrBug = status.Error(codes.Internal, "detcd: internal error while handling this request; "+
	"please report the panic in the server log")

// Wake has the call look at what it waits for. It does not block, and may come at any time.
func (c *Call) Wake() {
	switch {
	case c.wakeups.Add(1) > 1:
	case c.offloaded:
		c.carrier.Host.Aside(c)
	default:
		c.link.Soon(c)
	}
}

// End ends the call with an error, once the message is sent that it has begun.
func (c *Call) End(reason error) {
	c.endErr.CompareAndSwap(nil, &reason)
	c.Wake()
}

// Ended implements node.Patience.
func (c *Call) Ended() error {
	if c.endErr.Load() != nil {
		return call.ErrClientGone
	}
	return c.link.Ended()
}

// Writes says that the call has come as far as its proposal. It is for who runs the call.
func (c *Call) Writes() bool { return c.isWrite }

// Run moves the call on until it has to wait. It is for Link.Soon and Host.Aside.
func (c *Call) Run() {
	if waits := c.run(nil); len(waits) > 0 {
		c.carrier.Member.Ask(waits)
	}
}

// run is Run, but appends what the member is to be asked. To ask may mean to take its turn, and
// nobody should wait for this call meanwhile.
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
			return waits // wakes stays above 0, so nobody runs it again
		}
		if c.offloaded && !wasOffloaded {
			c.carrier.Host.Aside(c)
			return waits
		}
		// Invariant: a call that waits has no place. It may be in the queue for one.
		if !c.permit.queued {
			c.permit.release()
		}
		offloaded := c.caller.Copies > 0 || c.effort > call.Brief
		c.offloaded, c.permit.queued = offloaded, false
		if c.wakeups.Add(-wakeups) == 0 {
			return waits
		}
		c.offloaded = wasOffloaded
	}
}

// advanceSafely is move. A bug in it costs this call, and no more.
func (c *Call) advanceSafely() (done bool, err error) {
	defer func() {
		if value := recover(); value != nil {
			c.carrier.Host.Panicked(value)
			done, err = true, ErrBug
		}
	}()
	return c.advance()
}

// maxInlineSteps is how many brief steps a call takes in a row before it goes aside.
const maxInlineSteps = 256

var markInterrupted = mark.New("a call ends while its answer is being sent, or it waits for its turn")

// advance takes steps until the call is over, has to wait, or has to go aside.
func (c *Call) advance() (done bool, err error) {
	for steps := 0; ; steps++ {
		if c.jobDone && !c.sending {
			return true, nil
		}
		if cause := c.Ended(); cause != nil && (!c.sending || c.link.Ended() != nil) {
			markInterrupted.HitIf(c.effort > call.Brief || c.sending)
			return true, c.interruptError(cause)
		}
		if c.stalled && c.evicted.Load() {
			c.carrier.Budget.Evicted.Add(1)
			return true, ErrStalled
		}
		if steps == maxInlineSteps && !c.offloaded {
			c.offloaded = true
			return false, nil
		}
		result := stepPause
		if !c.sending {
			c.effort = call.Brief
			result, err = c.job.step(c)
		} else if c.tryStartSend(c.effort) {
			result, err = c.push()
		}
		if err != nil || result == stepPause {
			return err != nil, err
		}
		c.jobDone = c.jobDone || result == stepDone
	}
}

func (c *Call) interruptError(cause error) error {
	if reason := c.endErr.Load(); reason != nil {
		return *reason
	}
	return c.job.interruptError(c, cause)
}

// finish gives back all that the call holds.
func (c *Call) finish(err error) {
	c.permit.release()
	c.job.release(c)
	c.memory.release(c.carrier.Budget)
	c.job = nil
	c.link.Finish(err)
}

var markQueued = mark.New("a call waits for its turn at long work")

// tryStart says whether work of some effort can be done here and now. If not, the step is to pause: it
// is taken again aside, or when it is the client's turn.
func (c *Call) tryStart(e call.Effort) bool { return c.tryStartWith(e, c.carrier.semaphoreFor(e)) }

// tryStartSend is may for a response that is ready.
func (c *Call) tryStartSend(e call.Effort) bool {
	if e == call.Long {
		return c.tryStartWith(e, &c.carrier.sending)
	}
	return c.tryStart(e)
}

// tryStartWith is may with the permits to take, or nil for none.
func (c *Call) tryStartWith(e call.Effort, sem *semaphore) bool {
	if c.effort = e; e > call.Brief && !c.offloaded {
		c.offloaded = true
		return false
	}
	if sem == nil {
		if c.permit.held && !c.inBurst { // a watch stream that is queued keeps its turn while it sends events
			c.permit.release()
		}
		return true
	}
	held := sem.acquire(&c.permit, c)
	markQueued.HitIf(!held)
	return held
}

// send hands an answer to the link. Whoever calls it may do work of the answer's effort.
func (c *Call) send(answer any, next stepResult) (stepResult, error) {
	c.sending = true
	return next, c.link.Send(answer)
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

// searchSlice is for how long a search computes until whoever else has something to do goes first.
const searchSlice = 500 * time.Microsecond

// GoOnFor implements call.Pace.
func (c *Call) GoOnFor(timeout time.Duration) statemachine.GoOn {
	paced := Paced(c.carrier.Host, timeout)
	return func() bool { return paced() && c.Ended() == nil }
}

// Paced has a search let others have the processor now and then, and end after most, unless that
// is 0.
func Paced(h Host, timeout time.Duration) statemachine.GoOn {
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
