package serve

import (
	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
)

// wait is a call's question to its member. It may be used again once it is answered.
type wait struct {
	call  *Call
	state atomic.Uint32
	got   call.Result // written before the state becomes answered
}

// States of a wait.
const (
	unasked uint32 = iota
	asked
	answered
	dropped
)

// await asks the member for something, unless that was done, and returns the answer once it is
// there. Until then the step is to pause.
func (w *wait) await(c *Call, need call.Need) (got call.Result, there bool) {
	switch w.state.Load() {
	case unasked:
		if need.Kind == call.Linearize {
			if got.View, there = c.carrier.Member.TryLinearize(); there {
				return got, true
			}
		}
		w.call = c
		w.state.Store(asked)
		if need.Kind == call.Backoff {
			delay, err := c.backoff(need)
			c.carrier.Host.After(delay, func() { w.Resumed(call.Result{Err: err}) })
		} else {
			c.asks = append(c.asks, call.Wait{Need: need, For: w})
		}
	case answered:
		got, w.got = w.got, got
		w.state.Store(unasked)
		return got, true
	}
	return got, false
}

// begun says that the member has been asked, and its answer not taken yet.
func (w *wait) begun() bool { return w.state.Load() != unasked }

var (
	markViewLate   = mark.New("a view comes for a call that has ended")
	markViewUnseen = mark.New("a call ends before it has taken the view that has come for it")
)

// Resumed implements call.Waiter.
func (w *wait) Resumed(r call.Result) {
	c := w.call
	if w.got = r; w.state.CompareAndSwap(asked, answered) {
		c.Wake()
	} else if r.View != nil {
		markViewLate.Hit()
		r.View.Release()
	}
}

// drop ends the wait for good. A view that has come, or will, is released.
func (w *wait) drop() {
	if w.state.Swap(dropped) == answered && w.got.View != nil {
		markViewUnseen.Hit()
		w.got.View.Release()
	}
}

// catchUp has the member's view hold all that was acknowledged so far. It waits only if there is a
// leader, or one is expected, and no longer than an election timeout. After that, what this member
// has is as good an answer as there is: etcd answers its watchers without a leader, too.
type catchUp struct {
	wait *wait // nil: it has not begun
	late *atomic.Bool
	stop func()
}

// step says whether the wait is over, and then whether the view holds all that.
func (u *catchUp) step(c *Call, rank node.Rank) (over, level bool) {
	k := c.carrier
	if u.wait == nil {
		if s := k.Member.Status(); s.Leader == 0 && !s.ExpectsLeader {
			return true, false
		}
		late := new(atomic.Bool)
		u.wait, u.late = new(wait), late
		u.stop = k.Host.After(k.ElectionTimeout, func() {
			late.Store(true)
			c.Wake()
		})
	}
	got, there := u.wait.await(c, call.Need{Kind: call.Linearize, Rank: rank})
	if got.View != nil {
		got.View.Release()
	}
	if over = there || u.late.Load(); over {
		u.release()
	}
	return over, there && got.Err == nil
}

func (u *catchUp) release() {
	if u.wait != nil {
		u.wait.drop()
		u.stop()
		*u = catchUp{}
	}
}

// prove finds whose the caller's token is, for what does not pass the gate by a call.Pending.
// False: the member has to catch up first, and the step is to pause.
func (u *catchUp) prove(c *Call, who call.Caller) (call.Caller, bool) {
	k := c.carrier
	if u.wait == nil {
		if proved, behind := k.Gate.Prove(who, k.Member, false); !behind {
			return proved, true
		}
	}
	over, level := u.step(c, node.Rank{})
	if over {
		who, _ = k.Gate.Prove(who, k.Member, level)
	}
	return who, over
}
