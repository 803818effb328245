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
	who     call.Caller
	// client is whose turn long work takes: the user, once the gate has found it.
	client string

	// wakes counts the reasons to run that were not looked at. Who raises it from 0 has the call
	// run, and until it is 0 again nobody else does. All fields below belong to who runs it.
	wakes atomic.Int64
	// reason is why this side has ended the call.
	reason atomic.Pointer[error]

	job   job // nil: the call is over
	spare Pool
	// aside says that the call runs aside, or will when it is woken.
	aside bool
	// effort is that of what the call does now. It is Brief while the call waits for its member.
	effort call.Effort
	// inBurst keeps a permit through the brief steps between two requests.
	inBurst bool
	// effect reports that the call may have changed something, so its response is never dropped.
	effect bool
	// stalled reports that the call holds memory while it waits for its client. See Evict.
	stalled bool
	evicted atomic.Bool
	ticket  ticket
	memory  memory
	// sending: the link has an answer that is not sent yet. last: the job has no more to do.
	sending, last bool
	writes        bool // see Writes
	// asks is what the member is to be asked, once the call has stopped.
	asks   []call.Wait
	oneAsk [1]call.Wait
}

// job is what a kind of call does.
type job interface {
	// step does a bounded piece of work. It is not called while an answer is being sent.
	step(c *Call) (next, error)
	// interrupted is what the client is told whose patience has ended.
	interrupted(c *Call, why error) error
	// release gives back all that the job holds, wherever it has stopped.
	release(c *Call)
}

// next is what follows a step.
type next uint8

const (
	// goOn: another step.
	goOn next = iota
	// pause: the call waits until it is woken.
	pause
	// done: the call ends, once its last answer is sent.
	done
)

// ErrBug is what a client is told whose call has met a bug. The member's state is not touched: it
// changes in turns only.
var ErrBug = status.Error(codes.Internal, "detcd: internal error while handling this request; "+
	"please report the panic in the server log")

// Wake has the call look at what it waits for. It does not block, and may come at any time.
func (c *Call) Wake() {
	switch {
	case c.wakes.Add(1) > 1:
	case c.aside:
		c.carrier.Host.Aside(c)
	default:
		c.link.Soon(c)
	}
}

// End ends the call with an error, once the message is sent that it has begun.
func (c *Call) End(reason error) {
	c.reason.CompareAndSwap(nil, &reason)
	c.Wake()
}

// Ended implements node.Patience.
func (c *Call) Ended() error {
	if c.reason.Load() != nil {
		return call.ErrClientGone
	}
	return c.link.Ended()
}

// Writes says that the call has come as far as its proposal. It is for who runs the call.
func (c *Call) Writes() bool { return c.writes }

// Run moves the call on until it has to wait. It is for Link.Soon and Host.Aside.
func (c *Call) Run() {
	if asks := c.run(nil); len(asks) > 0 {
		c.carrier.Member.Ask(asks)
	}
}

// run is Run, but appends what the member is to be asked. To ask may mean to take its turn, and
// nobody should wait for this call meanwhile.
func (c *Call) run(asks []call.Wait) []call.Wait {
	for {
		seen, wasAside := c.wakes.Load(), c.aside
		if over, err := c.moveSafely(); over {
			c.finish(err)
		}
		asks = append(asks, c.asks...)
		clear(c.asks)
		c.asks = c.asks[:0]
		if wasAside {
			c.link.Flush()
		}
		if c.job == nil {
			return asks // wakes stays above 0, so nobody runs it again
		}
		if c.aside && !wasAside {
			c.carrier.Host.Aside(c)
			return asks
		}
		// Invariant: a call that waits has no place. It may be in the queue for one.
		if !c.ticket.queued {
			c.ticket.leave()
		}
		aside := c.who.Copies > 0 || c.effort > call.Brief
		c.aside, c.ticket.queued = aside, false
		if c.wakes.Add(-seen) == 0 {
			return asks
		}
		c.aside = wasAside
	}
}

// moveSafely is move. A bug in it costs this call, and no more.
func (c *Call) moveSafely() (over bool, err error) {
	defer func() {
		if value := recover(); value != nil {
			c.carrier.Host.Panicked(value)
			over, err = true, ErrBug
		}
	}()
	return c.move()
}

// briefSteps is how many brief steps a call takes in a row before it goes aside.
const briefSteps = 256

var markInterrupted = mark.New("a call ends while its answer is being sent, or it waits for its turn")

// move takes steps until the call is over, has to wait, or has to go aside.
func (c *Call) move() (over bool, err error) {
	for steps := 0; ; steps++ {
		if c.last && !c.sending {
			return true, nil
		}
		if why := c.Ended(); why != nil && (!c.sending || c.link.Ended() != nil) {
			markInterrupted.HitIf(c.effort > call.Brief || c.sending)
			return true, c.interrupted(why)
		}
		if c.stalled && c.evicted.Load() {
			c.carrier.Budget.Evicted.Add(1)
			return true, ErrStalled
		}
		if steps == briefSteps && !c.aside {
			c.aside = true
			return false, nil
		}
		n := pause
		if !c.sending {
			c.effort = call.Brief
			n, err = c.job.step(c)
		} else if c.maySend(c.effort) {
			n, err = c.push()
		}
		if err != nil || n == pause {
			return err != nil, err
		}
		c.last = c.last || n == done
	}
}

func (c *Call) interrupted(why error) error {
	if reason := c.reason.Load(); reason != nil {
		return *reason
	}
	return c.job.interrupted(c, why)
}

// finish gives back all that the call holds.
func (c *Call) finish(err error) {
	c.ticket.leave()
	c.job.release(c)
	c.memory.release(c.carrier.Budget)
	c.job = nil
	c.link.Finish(err)
}

var markQueued = mark.New("a call waits for its turn at long work")

// may says whether work of some effort can be done here and now. If not, the step is to pause: it
// is taken again aside, or when it is the client's turn.
func (c *Call) may(e call.Effort) bool { return c.mayAt(e, c.carrier.placesFor(e)) }

// maySend is may for a response that is ready.
func (c *Call) maySend(e call.Effort) bool {
	if e == call.Long {
		return c.mayAt(e, &c.carrier.sending)
	}
	return c.may(e)
}

// mayAt is may with the permits to take, or nil for none.
func (c *Call) mayAt(e call.Effort, at *places) bool {
	if c.effort = e; e > call.Brief && !c.aside {
		c.aside = true
		return false
	}
	if at == nil {
		if c.ticket.works && !c.inBurst { // a watch stream that is queued keeps its turn while it sends events
			c.ticket.leave()
		}
		return true
	}
	has := at.enter(&c.ticket, c)
	markQueued.HitIf(!has)
	return has
}

// send hands an answer to the link. Whoever calls it may do work of the answer's effort.
func (c *Call) send(answer any, then next) (next, error) {
	c.sending = true
	return then, c.link.Send(answer)
}

func (c *Call) push() (next, error) {
	progress, err := c.link.Push()
	c.sending = progress != port.Sent
	if progress == port.Stalled {
		c.stall()
		return pause, err
	}
	c.resume()
	return goOn, err
}

// searchSlice is for how long a search computes until whoever else has something to do goes first.
const searchSlice = 500 * time.Microsecond

// GoOnFor implements call.Pace.
func (c *Call) GoOnFor(most time.Duration) statemachine.GoOn {
	paced := Paced(c.carrier.Host, most)
	return func() bool { return paced() && c.Ended() == nil }
}

// Paced has a search let others have the processor now and then, and end after most, unless that
// is 0.
func Paced(h Host, most time.Duration) statemachine.GoOn {
	begun := h.Now()
	computes := begun
	return func() bool {
		now := h.Now()
		if now.Sub(computes) >= searchSlice {
			h.Yield()
			computes = h.Now()
		}
		return most == 0 || now.Sub(begun) < most
	}
}
