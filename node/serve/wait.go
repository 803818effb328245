package serve

import (
	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
)

// memberWait is a call's question to its member. It may be used again once it is answered.
type memberWait struct {
	call   *Call
	state  atomic.Uint32
	result call.Result // written before the state becomes answered
}

// States of a wait.
const (
	waitIdle uint32 = iota
	waitPending
	waitCompleted
	waitDropped
)

// await asks the member for something, unless that was done, and returns the answer once it is
// there. Until then the step is to pause.
func (w *memberWait) await(c *Call, need call.Need) (result call.Result, ok bool) {
	switch w.state.Load() {
	case waitIdle:
		if need.Kind == call.Linearize {
			if result.View, ok = c.carrier.Member.TryLinearize(); ok {
				return result, true
			}
		}
		w.call = c
		w.state.Store(waitPending)
		if need.Kind == call.Backoff {
			delay, err := c.backoff(need)
			c.carrier.Host.After(delay, func() { w.Resumed(call.Result{Err: err}) })
		} else {
			c.waits = append(c.waits, call.Wait{Need: need, For: w})
		}
	case waitCompleted:
		result, w.result = w.result, result
		w.state.Store(waitIdle)
		return result, true
	}
	return result, false
}

// pending says that the member has been asked, and its answer not taken yet.
func (w *memberWait) pending() bool { return w.state.Load() != waitIdle }

var (
	markViewLate   = mark.New("a view comes for a call that has ended")
	markViewUnused = mark.New("a call ends before it has taken the view that has come for it")
)

// Resumed implements call.Waiter.
func (w *memberWait) Resumed(r call.Result) {
	c := w.call
	if w.result = r; w.state.CompareAndSwap(waitPending, waitCompleted) {
		c.Wake()
	} else if r.View != nil {
		markViewLate.Hit()
		r.View.Release()
	}
}

// drop ends the wait for good. A view that has come, or will, is released.
func (w *memberWait) drop() {
	if w.state.Swap(waitDropped) == waitCompleted && w.result.View != nil {
		markViewUnused.Hit()
		w.result.View.Release()
	}
}

// catchUp has the member's view hold all that was acknowledged so far. It waits only if there is a
// leader, or one is expected, and no longer than an election timeout. After that, what this member
// has is as good an answer as there is: etcd answers its watchers without a leader, too.
type catchUp struct {
	wait      *memberWait // nil: it has not begun
	timedOut  *atomic.Bool
	stopTimer func()
}

// step says whether the wait is over, and then whether the view holds all that.
func (u *catchUp) step(c *Call, rank node.Rank) (done, caughtUp bool) {
	carrier := c.carrier
	if u.wait == nil {
		if s := carrier.Member.Status(); s.Leader == 0 && !s.ExpectsLeader {
			return true, false
		}
		timedOut := new(atomic.Bool)
		u.wait, u.timedOut = new(memberWait), timedOut
		u.stopTimer = carrier.Host.After(carrier.ElectionTimeout, func() {
			timedOut.Store(true)
			c.Wake()
		})
	}
	result, ok := u.wait.await(c, call.Need{Kind: call.Linearize, Rank: rank})
	if result.View != nil {
		result.View.Release()
	}
	if done = ok || u.timedOut.Load(); done {
		u.release()
	}
	return done, ok && result.Err == nil
}

func (u *catchUp) release() {
	if u.wait != nil {
		u.wait.drop()
		u.stopTimer()
		*u = catchUp{}
	}
}

// authenticate finds whose the caller's token is, for what does not pass the gate by a call.Pending.
// False: the member has to catch up first, and the step is to pause.
func (u *catchUp) authenticate(c *Call, caller call.Caller) (call.Caller, bool) {
	carrier := c.carrier
	if u.wait == nil {
		if authenticated, behind := carrier.Gate.Prove(caller, carrier.Member, false); !behind {
			return authenticated, true
		}
	}
	done, caughtUp := u.step(c, node.Rank{})
	if done {
		caller, _ = carrier.Gate.Prove(caller, carrier.Member, caughtUp)
	}
	return caller, done
}
