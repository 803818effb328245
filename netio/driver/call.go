package driver

import (
	"context"

	"github.com/detcd/detcd/internal/interleave"
	"github.com/detcd/detcd/internal/interleave/atomic"
	calls "github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
)

// States of a call. It leaves callWaiting once, by compare-and-swap: either the member delivers the
// result, or the caller gives up.
const (
	callWaiting uint32 = iota
	callCompleted
	callAbandoned
)

// call is one caller's wait for the member. Calls are pooled. The caller recycles a completed call.
// An abandoned call is recycled by its late result, which therefore never reaches another caller.
type call struct {
	state   atomic.Uint32
	driver  *Driver
	need    calls.Need
	request *calls.Submitter // submits need, and passes the result to complete
	// result is written before the state becomes callCompleted.
	result calls.Result
	done   chan struct{} // capacity 1
	// waiter, if not nil, receives the result instead of done. nextInGroup links the calls of one
	// Ask.
	waiter      calls.Waiter
	nextInGroup *call
	// prev and next link the calls in Driver.pending.
	prev, next *call
	linked     bool
}

func newCall(d *Driver, need calls.Need) *call {
	c, ok := d.callPool.Get().(*call)
	if !ok {
		c = &call{driver: d, done: make(chan struct{}, 1)}
		c.request = calls.NewSubmitter(c.complete)
	}
	c.state.Store(callWaiting)
	c.need = need
	return c
}

// wait submits the call, and waits for its result or until ctx is done.
func (c *call) wait(ctx context.Context) calls.Result {
	if !c.driver.submit(item{kind: itemCall, call: c}, neverIdle) {
		err := c.rejectionError()
		c.recycle()
		return calls.Result{Err: err}
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		if c.state.CompareAndSwap(callWaiting, callAbandoned) {
			return calls.Result{Err: ctx.Err()}
		}
		// The result won the race, and is still valid.
		<-c.done
	}
	interleave.Point()
	result := c.result
	c.recycle()
	return result
}

// complete delivers the member's result, if the caller still waits. It is called once, in a turn.
func (c *call) complete(result calls.Result) {
	c.driver.pending.remove(c)
	c.result = result
	c.deliver()
}

// reject fails a call that never reached the member, and the rest of its group.
func (c *call) reject() {
	for c != nil {
		next := c.nextInGroup
		c.nextInGroup = nil
		c.result.Err = c.rejectionError()
		c.deliver()
		c = next
	}
}

// rejectionError returns the error for a call that never reached the member. Such a write certainly
// had no effect.
func (c *call) rejectionError() error {
	if c.need.Kind == calls.Propose || c.need.Kind == calls.ChangeMembers {
		return core.ErrNotProposable
	}
	return ErrStopped
}

func (c *call) deliver() {
	if w := c.waiter; w != nil {
		result := c.result
		c.recycle()
		w.Resumed(result)
		return
	}
	if c.state.CompareAndSwap(callWaiting, callCompleted) {
		c.done <- struct{}{}
		return
	}
	if v := c.result.View; v != nil {
		v.Release()
	}
	c.recycle()
}

func (c *call) recycle() {
	c.need = calls.Need{}
	c.result = calls.Result{}
	c.waiter = nil
	c.driver.callPool.Put(c)
}

// callList holds the calls that the member has not completed yet. Only the event loop uses it.
type callList struct{ head *call }

func (l *callList) first() *call { return l.head }

func (l *callList) add(c *call) {
	c.prev = nil
	c.next = l.head
	c.linked = true
	if l.head != nil {
		l.head.prev = c
	}
	l.head = c
}

func (l *callList) remove(c *call) {
	if !c.linked {
		panic("driver: the member answered a call twice")
	}
	if c.prev != nil {
		c.prev.next = c.next
	} else {
		l.head = c.next
	}
	if c.next != nil {
		c.next.prev = c.prev
	}
	c.prev = nil
	c.next = nil
	c.linked = false
}
