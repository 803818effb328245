package serve

import (
	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
)

// memberWait is a call's wait for its member. It is reusable once its result is taken.
type memberWait struct {
	call   *Call
	state  atomic.Uint32
	result call.Result // written before state becomes waitCompleted
}

// States of a memberWait.
const (
	waitIdle uint32 = iota
	waitPending
	waitCompleted
	waitDropped
)

// await submits need, unless that was already done, and returns the result once it is available.
// Until then the step must pause.
func (w *memberWait) await(c *Call, need call.Need) (result call.Result, ok bool) {
	switch w.state.Load() {
	case waitIdle:
		if need.Kind == call.Linearize {
			result.View, ok = c.runtime.Member.TryLinearize()
			if ok {
				return result, true
			}
		}
		w.call = c
		w.state.Store(waitPending)
		if need.Kind == call.Backoff {
			delay, err := c.backoff(need)
			c.runtime.Host.After(delay, func() { w.Resumed(call.Result{Err: err}) })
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

// pending reports whether a need was submitted, and its result not taken yet.
func (w *memberWait) pending() bool { return w.state.Load() != waitIdle }

var (
	markViewLate   = mark.New("a view arrives for a call that has ended")
	markViewUnused = mark.New("a call ends without using the view that it received")
)

// Resumed implements call.Waiter.
func (w *memberWait) Resumed(r call.Result) {
	c := w.call
	w.result = r
	if w.state.CompareAndSwap(waitPending, waitCompleted) {
		c.Wake()
	} else if r.View != nil {
		markViewLate.Hit()
		r.View.Release()
	}
}

// drop abandons the wait. A view is released, even if it arrives later.
func (w *memberWait) drop() {
	if w.state.Swap(waitDropped) == waitCompleted && w.result.View != nil {
		markViewUnused.Hit()
		w.result.View.Release()
	}
}

// catchUp waits until the member's view has all acknowledged writes. It waits only if there is a
// leader, or one is expected, and for at most an election timeout. After that the local state is
// used: etcd also serves watchers without a leader.
type catchUp struct {
	wait      *memberWait // nil until started
	timedOut  *atomic.Bool
	stopTimer func()
}

// step reports whether the wait is over, and if so, whether the member has caught up.
func (u *catchUp) step(c *Call, rank core.Priority) (done, caughtUp bool) {
	runtime := c.runtime
	if u.wait == nil {
		if s := runtime.Member.Status(); s.Leader == 0 && !s.ExpectsLeader {
			return true, false
		}
		timedOut := new(atomic.Bool)
		u.wait = new(memberWait)
		u.timedOut = timedOut
		u.stopTimer = runtime.Host.After(runtime.ElectionTimeout, func() {
			timedOut.Store(true)
			c.Wake()
		})
	}
	result, ok := u.wait.await(c, call.Need{Kind: call.Linearize, Priority: rank})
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

// authenticate verifies the token of a call that does not use a call.Pending. It returns false if
// the member must catch up first, and the step must pause.
func (u *catchUp) authenticate(c *Call, caller call.Caller) (call.Caller, bool) {
	runtime := c.runtime
	if u.wait == nil {
		if authenticated, behind := runtime.Admitter.Preauthenticate(caller, runtime.Member,
			false); !behind {
			return authenticated, true
		}
	}
	done, caughtUp := u.step(c, core.Priority{})
	if done {
		caller, _ = runtime.Admitter.Preauthenticate(caller, runtime.Member, caughtUp)
	}
	return caller, done
}
