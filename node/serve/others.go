package serve

import (
	"slices"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
)

// Locks and elections wait for other clients, within the member's turns. Here they are begun,
// heard, and cancelled.

// Starter begins such a call in a turn, and returns how to cancel it in a turn.
type Starter[Req, Resp any] func(
	g *call.Gate, m call.Replica, caller call.Caller, r Req, done func(Resp, error),
) (cancel func())

// Waiting is a method that may wait for other clients. However it ends before its answer, what it
// has put down is taken away again.
func Waiting[M any, Req messagePtr[M], Resp any](path string, start Starter[Req, Resp]) *Method {
	return &Method{Path: path, allocJob: func() job { return &blockingJob[M, Req, Resp]{start: start} }}
}

// AtOnce is a method of the same services that waits for nobody, and so has nothing to cancel.
func AtOnce[M any, Req messagePtr[M], Resp any](
	path string, start func(*call.Gate, call.Replica, call.Caller, Req, func(Resp, error)),
) *Method {
	return Waiting(path, func(g *call.Gate, m call.Replica, caller call.Caller, r Req, done func(Resp, error)) func() {
		start(g, m, caller, r, done)
		return nil
	})
}

// loopCall is the beginning and the end of such a call.
type loopCall[M any, Req messagePtr[M]] struct {
	request       Req
	authWait      catchUp
	authenticated bool
	wait          memberWait
	// These belong to the member's turns. cancel is nil once the call is over there.
	cancel   func()
	finished bool
}

// prepare says whether the request has come, and its token is read: a turn has no time for that.
func (l *loopCall[M, Req]) prepare(c *Call) (ready bool, err error) {
	if l.request == nil {
		if l.request, err = receiveOne[M, Req](c, nil); l.request == nil {
			return false, err
		}
		if b, r := c.carrier.Budget, &c.memory.request; r.stage == upload &&
			b.heldIn(parked) > b.sixteenths(maxParkedFraction)/2 {
			b.Refuse(c.client, r.bytes)
			return false, node.ErrElsewhere
		}
		c.memory.parkUpload()
	}
	if !l.authenticated {
		c.caller, l.authenticated = l.authWait.authenticate(c, c.caller)
	}
	return l.authenticated, nil
}

func (l *loopCall[M, Req]) interruptError(_ *Call, cause error) error {
	return call.ImpatientForOthers(cause)
}

// abort cancels what may go on in the member's turns.
func (l *loopCall[M, Req]) abort(c *Call) {
	c.carrier.Member.Turn(func(call.Replica) {
		if l.cancel != nil && !l.finished {
			l.cancel()
		}
		l.finished = true
	})
}

type blockingJob[M any, Req messagePtr[M], Resp any] struct {
	loopCall[M, Req]
	start Starter[Req, Resp]
	// These are written in a turn, before the wait ends.
	resp Resp
	err  error
}

func (w *blockingJob[M, Req, Resp]) step(c *Call) (stepResult, error) {
	if ready, err := w.prepare(c); !ready {
		return stepPause, err
	}
	result, ok := w.wait.await(c, call.Need{Kind: call.InTurns, Begin: func(m call.Replica, done func()) {
		if w.finished { // it was given up before it began
			done()
			return
		}
		w.cancel = w.start(c.carrier.Gate, m, c.caller, w.request, func(resp Resp, err error) {
			w.resp, w.err, w.finished = resp, err, true
			done()
		})
	}})
	switch {
	case !ok || result.Err != nil:
		return stepPause, result.Err
	case w.err != nil:
		return stepDone, w.err
	}
	c.hasEffect = true
	return c.send(w.resp, stepDone)
}

func (w *blockingJob[M, Req, Resp]) release(c *Call) {
	if w.authWait.release(); w.wait.pending() {
		w.abort(c)
	}
	w.wait.drop()
}

// Observe tells who leads an election, and again each time that changes.
var Observe = &Method{Path: v3electionpb.Election_Observe_FullMethodName, allocJob: func() job { return new(observeJob) }}

// maxBufferedChanges is how many changes of an election wait for a client that reads slowly. Beyond that
// it misses the oldest: what it wants to know is who leads now.
const maxBufferedChanges = 1000

type observeJob struct {
	loopCall[v3electionpb.LeaderRequest, *v3electionpb.LeaderRequest]
	// These are written in a turn, before the wait ends. failed is why no more will come.
	delivered    []*call.Leading
	deliveredErr error
	// These belong to the member's turns. asker waits for news.
	buffered []*call.Leading
	endErr   error
	waiter   func()
}

func (o *observeJob) step(c *Call) (stepResult, error) {
	if ready, err := o.prepare(c); !ready {
		return stepPause, err
	}
	if m := &c.memory; !m.isStream && m.copyBytes == 0 { // a large request stays charged
		m.request.Release()
		if err := c.admitStream(); err != nil {
			return stepDone, err
		}
	}
	if !o.wait.pending() && len(o.delivered) > 0 {
		return o.sendNext(c)
	}
	if !o.wait.pending() && o.deliveredErr != nil {
		return stepDone, o.deliveredErr
	}
	result, ok := o.wait.await(c, call.Need{Kind: call.InTurns, Begin: func(m call.Replica, done func()) {
		if o.waiter = done; o.cancel == nil && !o.finished {
			o.cancel = call.Observe(c.carrier.Gate, m, c.caller, o.request, o.onChange, o.onEnd)
		}
		o.deliver()
	}})
	if !ok {
		return stepPause, nil
	}
	return stepContinue, result.Err
}

// sendNext sends the oldest change. Its value may be on the disk.
func (o *observeJob) sendNext(c *Call) (stepResult, error) {
	if !c.tryStart(call.Aside) {
		return stepPause, nil
	}
	resp, err := o.delivered[0].Response(c.carrier.Member)
	if o.delivered = o.delivered[1:]; resp == nil {
		return stepContinue, err
	}
	return c.send(resp, stepContinue)
}

func (o *observeJob) onChange(change *call.Leading) {
	if len(o.buffered) == maxBufferedChanges {
		o.buffered = slices.Delete(o.buffered, 0, 1)
	}
	o.buffered = append(o.buffered, change)
	o.deliver()
}

func (o *observeJob) onEnd(err error) {
	o.endErr, o.finished = err, true
	o.deliver()
}

// deliver hands over what there is to tell, if somebody asks.
func (o *observeJob) deliver() {
	if done := o.waiter; done != nil && (len(o.buffered) > 0 || o.finished) {
		o.delivered, o.deliveredErr, o.buffered, o.waiter = o.buffered, o.endErr, nil, nil
		done()
	}
}

func (o *observeJob) interruptError(_ *Call, cause error) error {
	return call.Impatient(cause, call.Work)
}

func (o *observeJob) release(c *Call) {
	if o.authWait.release(); o.authenticated {
		o.abort(c)
	}
	o.wait.drop()
}
