package serve

import (
	"slices"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
)

// Locks and elections wait for other clients on the event loop. The jobs in this file start them,
// send their results and cancel them.

// Starter starts a lock or election call. It and cancel run on the event loop.
type Starter[Req, Resp any] func(
	g *call.Admitter, m call.Replica, caller call.Caller, r Req, done func(Resp, error),
) (cancel func())

// Waiting returns a method that may wait for other clients. If the call ends before its result, it
// is cancelled, which removes its key.
func Waiting[M any, Req messagePtr[M], Resp any](path string, start Starter[Req, Resp]) *Method {
	return &Method{Path: path, allocJob: func() job { return &blockingJob[M, Req, Resp]{start: start} }}
}

// NonBlocking returns a lock or election method that waits for no other client, and so needs no
// cancellation.
func NonBlocking[M any, Req messagePtr[M], Resp any](
	path string, start func(*call.Admitter, call.Replica, call.Caller, Req, func(Resp, error)),
) *Method {
	return Waiting(path, func(g *call.Admitter, m call.Replica, caller call.Caller, r Req, done func(Resp, error)) func() {
		start(g, m, caller, r, done)
		return nil
	})
}

// loopCall prepares and cancels a call that runs on the event loop.
type loopCall[M any, Req messagePtr[M]] struct {
	request       Req
	authWait      catchUp
	authenticated bool
	wait          memberWait
	// These belong to the event loop.
	cancel   func()
	finished bool
}

// prepare reports whether the request is received and authenticated, which is too slow for the
// event loop.
func (l *loopCall[M, Req]) prepare(c *Call) (ready bool, err error) {
	if l.request == nil {
		l.request, err = receiveOne[M, Req](c, nil)
		if l.request == nil {
			return false, err
		}
		if c.memory.decodedBytes() > 0 { // no request may wait for memory that a lock waiter holds
			c.memory.releaseDecoded()
			if err := c.chargeRequest(false); err != nil {
				return false, err
			}
		}
		if b, r := c.runtime.Budget, &c.memory.request; r.stage == upload &&
			b.heldIn(parked) > b.sixteenths(maxParkedFraction)/2 {
			b.Refuse(c.client, r.bytes)
			return false, core.ErrNotProposable
		}
		c.memory.parkUpload()
	}
	if !l.authenticated {
		c.caller, l.authenticated = l.authWait.authenticate(c, c.caller)
	}
	return l.authenticated, nil
}

func (l *loopCall[M, Req]) interruptError(_ *Call, cause error) error {
	return call.CancellationErrorForOthers(cause)
}

// abort cancels the call on the event loop, if it still runs.
func (l *loopCall[M, Req]) abort(c *Call) {
	c.runtime.Member.Turn(func(call.Replica) {
		if l.cancel != nil && !l.finished {
			l.cancel()
		}
		l.finished = true
	})
}

type blockingJob[M any, Req messagePtr[M], Resp any] struct {
	loopCall[M, Req]
	start Starter[Req, Resp]
	// draining is set once the event loop was told of Call.Drain.
	draining bool
	// The event loop writes these before the wait ends.
	resp Resp
	err  error
}

func (j *blockingJob[M, Req, Resp]) step(c *Call) (stepResult, error) {
	if ready, err := j.prepare(c); !ready {
		return stepPause, err
	}
	if !j.draining && j.wait.pending() && c.Draining() != nil {
		j.draining = true
		c.runtime.Member.Turn(func(call.Replica) {
			if j.cancel != nil { // otherwise it finds out when it has to wait
				j.cancel()
			}
		})
	}
	result, ok := j.wait.await(c, call.Need{Kind: call.OnEventLoop, Begin: func(m call.Replica, done func()) {
		if j.finished { // aborted before it started
			done()
			return
		}
		j.cancel = j.start(c.runtime.Admitter, m, c.caller, j.request, func(resp Resp, err error) {
			j.resp = resp
			j.err = err
			j.finished = true
			done()
		})
	}})
	switch {
	case !ok || result.Err != nil:
		return stepPause, result.Err
	case j.err != nil:
		return stepDone, j.err
	}
	c.hasEffect = true
	return c.send(j.resp, stepDone)
}

func (j *blockingJob[M, Req, Resp]) release(c *Call) {
	j.authWait.release()
	if j.wait.pending() {
		j.abort(c)
	}
	j.wait.drop()
}

// Observe streams an election's current leader, and each change.
var Observe = &Method{Path: v3electionpb.Election_Observe_FullMethodName, allocJob: func() job { return new(observeJob) }}

// maxBufferedChanges limits the changes buffered for a slow client. Beyond that the oldest are
// dropped, as the current leader matters most.
const maxBufferedChanges = 1000

// An observeJob has one wait for its member, which lasts as long as the stream. Changes arrive
// beside it, as a new wait after each would cost a turn for each observer.
type observeJob struct {
	loopCall[v3electionpb.LeaderRequest, *v3electionpb.LeaderRequest]
	// buffered has the changes that the call has not taken yet. The host's lock guards it.
	buffered []*call.LeaderChange
	// delivered has those that it has taken, and not sent yet.
	delivered []*call.LeaderChange
	// sent is set if the last step sent a response, or skipped one.
	sent bool
	// observeErr is written by the event loop, before the wait ends.
	observeErr error
	// ended is set once the wait has ended. endErr then ends the stream, after the last change.
	ended  bool
	endErr error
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
	if o.sent {
		o.sent = false
		c.memory.response.Release()
	}
	if len(o.delivered) == 0 {
		o.awaitEnd(c) // first, so that no change before the end is missed
		c.runtime.Host.Lock()
		o.delivered = o.buffered
		o.buffered = nil
		c.runtime.Host.Unlock()
	}
	switch {
	case len(o.delivered) > 0:
		return o.sendNext(c)
	case o.ended:
		return stepDone, o.endErr
	}
	return stepPause, nil
}

// awaitEnd starts the observation, unless that was done, and checks whether it has ended.
func (o *observeJob) awaitEnd(c *Call) {
	if o.ended {
		return
	}
	begin := func(m call.Replica, done func()) {
		if o.finished { // aborted before it started
			done()
			return
		}
		onChange := func(change *call.LeaderChange) { o.onChange(c, change) }
		onEnd := func(err error) {
			o.observeErr = err
			o.finished = true
			done()
		}
		o.cancel = call.Observe(c.runtime.Admitter, m, c.caller, o.request, onChange, onEnd)
	}
	result, ok := o.wait.await(c, call.Need{Kind: call.OnEventLoop, Begin: begin})
	if !ok {
		return
	}
	o.ended = true
	o.endErr = result.Err
	if result.Err == nil {
		o.endErr = o.observeErr
	}
}

// sendNext sends the oldest change. Its value may be on the disk.
func (o *observeJob) sendNext(c *Call) (stepResult, error) {
	if c.memory.response.Waits() || !c.tryStart(o.delivered[0].Effort(c.runtime.Member)) {
		return stepPause, nil
	}
	var reserver call.Reserver
	if c.runtime.Budget != nil {
		reserver = (*callReserver)(c)
	}
	resp, err := o.delivered[0].ReservedResponse(c.runtime.Member, reserver, c.caller.Copies)
	if err == call.ErrMemoryWait {
		return stepContinue, nil
	}
	o.sent = true
	o.delivered = o.delivered[1:]
	if resp == nil {
		return stepContinue, err
	}
	return c.send(resp, stepContinue)
}

// onChange is called on the event loop.
func (o *observeJob) onChange(c *Call, change *call.LeaderChange) {
	c.runtime.Host.Lock()
	if len(o.buffered) == maxBufferedChanges {
		o.buffered = slices.Delete(o.buffered, 0, 1)
	}
	o.buffered = append(o.buffered, change)
	c.runtime.Host.Unlock()
	c.Wake()
}

func (o *observeJob) interruptError(_ *Call, cause error) error {
	return call.CancellationError(cause, call.Work)
}

func (o *observeJob) release(c *Call) {
	o.authWait.release()
	if o.authenticated {
		o.abort(c)
	}
	o.wait.drop()
}
