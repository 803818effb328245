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
	g *call.Gate, m call.Replica, who call.Caller, r Req, done func(Resp, error),
) (cancel func())

// Waiting is a method that may wait for other clients. However it ends before its answer, what it
// has put down is taken away again.
func Waiting[M any, Req message[M], Resp any](path string, start Starter[Req, Resp]) *Method {
	return &Method{Path: path, job: func() job { return &waiting[M, Req, Resp]{start: start} }}
}

// AtOnce is a method of the same services that waits for nobody, and so has nothing to cancel.
func AtOnce[M any, Req message[M], Resp any](
	path string, start func(*call.Gate, call.Replica, call.Caller, Req, func(Resp, error)),
) *Method {
	return Waiting(path, func(g *call.Gate, m call.Replica, who call.Caller, r Req, done func(Resp, error)) func() {
		start(g, m, who, r, done)
		return nil
	})
}

// inTurns is the beginning and the end of such a call.
type inTurns[M any, Req message[M]] struct {
	request Req
	proof   catchUp
	proved  bool
	wait    wait
	// These belong to the member's turns. cancel is nil once the call is over there.
	cancel   func()
	finished bool
}

// prepare says whether the request has come, and its token is read: a turn has no time for that.
func (t *inTurns[M, Req]) prepare(c *Call) (ready bool, err error) {
	if t.request == nil {
		if t.request, err = receiveOne[M, Req](c, nil); t.request == nil {
			return false, err
		}
		if b, r := c.carrier.Budget, &c.memory.request; r.stage == upload &&
			b.heldIn(parked) > b.part(parkedMax)/2 {
			b.Refuse(c.client, r.bytes)
			return false, node.ErrElsewhere
		}
		c.memory.parkUpload()
	}
	if !t.proved {
		c.who, t.proved = t.proof.prove(c, c.who)
	}
	return t.proved, nil
}

func (t *inTurns[M, Req]) interrupted(_ *Call, why error) error {
	return call.ImpatientForOthers(why)
}

// giveUp cancels what may go on in the member's turns.
func (t *inTurns[M, Req]) giveUp(c *Call) {
	c.carrier.Member.Turn(func(call.Replica) {
		if t.cancel != nil && !t.finished {
			t.cancel()
		}
		t.finished = true
	})
}

type waiting[M any, Req message[M], Resp any] struct {
	inTurns[M, Req]
	start Starter[Req, Resp]
	// These are written in a turn, before the wait ends.
	resp Resp
	err  error
}

func (w *waiting[M, Req, Resp]) step(c *Call) (next, error) {
	if ready, err := w.prepare(c); !ready {
		return pause, err
	}
	got, there := w.wait.await(c, call.Need{Kind: call.InTurns, Begin: func(m call.Replica, done func()) {
		if w.finished { // it was given up before it began
			done()
			return
		}
		w.cancel = w.start(c.carrier.Gate, m, c.who, w.request, func(resp Resp, err error) {
			w.resp, w.err, w.finished = resp, err, true
			done()
		})
	}})
	switch {
	case !there || got.Err != nil:
		return pause, got.Err
	case w.err != nil:
		return done, w.err
	}
	c.effect = true
	return c.send(w.resp, done)
}

func (w *waiting[M, Req, Resp]) release(c *Call) {
	if w.proof.release(); w.wait.begun() {
		w.giveUp(c)
	}
	w.wait.drop()
}

// Observe tells who leads an election, and again each time that changes.
var Observe = &Method{Path: v3electionpb.Election_Observe_FullMethodName, job: func() job { return new(observing) }}

// leadersMax is how many changes of an election wait for a client that reads slowly. Beyond that
// it misses the oldest: what it wants to know is who leads now.
const leadersMax = 1000

type observing struct {
	inTurns[v3electionpb.LeaderRequest, *v3electionpb.LeaderRequest]
	// These are written in a turn, before the wait ends. failed is why no more will come.
	told   []*call.Leading
	failed error
	// These belong to the member's turns. asker waits for news.
	seen  []*call.Leading
	end   error
	asker func()
}

func (o *observing) step(c *Call) (next, error) {
	if ready, err := o.prepare(c); !ready {
		return pause, err
	}
	if m := &c.memory; !m.stream && m.copies == 0 { // a large request stays charged
		m.request.Release()
		if err := c.admitStream(); err != nil {
			return done, err
		}
	}
	if !o.wait.begun() && len(o.told) > 0 {
		return o.tell(c)
	}
	if !o.wait.begun() && o.failed != nil {
		return done, o.failed
	}
	got, there := o.wait.await(c, call.Need{Kind: call.InTurns, Begin: func(m call.Replica, done func()) {
		if o.asker = done; o.cancel == nil && !o.finished {
			o.cancel = call.Observe(c.carrier.Gate, m, c.who, o.request, o.see, o.ended)
		}
		o.answer()
	}})
	if !there {
		return pause, nil
	}
	return goOn, got.Err
}

// tell sends the oldest change. Its value may be on the disk.
func (o *observing) tell(c *Call) (next, error) {
	if !c.may(call.Aside) {
		return pause, nil
	}
	resp, err := o.told[0].Response(c.carrier.Member)
	if o.told = o.told[1:]; resp == nil {
		return goOn, err
	}
	return c.send(resp, goOn)
}

func (o *observing) see(l *call.Leading) {
	if len(o.seen) == leadersMax {
		o.seen = slices.Delete(o.seen, 0, 1)
	}
	o.seen = append(o.seen, l)
	o.answer()
}

func (o *observing) ended(err error) {
	o.end, o.finished = err, true
	o.answer()
}

// answer hands over what there is to tell, if somebody asks.
func (o *observing) answer() {
	if done := o.asker; done != nil && (len(o.seen) > 0 || o.finished) {
		o.told, o.failed, o.seen, o.asker = o.seen, o.end, nil, nil
		done()
	}
}

func (o *observing) interrupted(_ *Call, why error) error { return call.Impatient(why, call.Work) }

func (o *observing) release(c *Call) {
	if o.proof.release(); o.proved {
		o.giveUp(c)
	}
	o.wait.drop()
}
