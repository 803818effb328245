package serve

import (
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/call"
)

// message is a pointer to a request.
type message[M any] interface {
	*M
	proto.Message
}

var errNoRequest = status.Error(codes.Internal, "detcd: the stream ended without a request")

// receiveOne returns the request of a call that has one; nil: the step is to pause. urgent, unless
// nil, says which requests have priority.
func receiveOne[M any, Req message[M]](c *Call, urgent func(Req) bool) (Req, error) {
	r := Req(new(M))
	came, err := c.link.Receive(r)
	if err == io.EOF {
		err = errNoRequest
	}
	if came {
		err = c.admit(urgent != nil && urgent(r))
	}
	if !came || err != nil {
		return nil, err
	}
	return r, nil
}

// Unary is a method with one request and one answer.
func Unary[M any, Req message[M], Resp any](u *call.Unary[Req, Resp]) *Method {
	return &Method{Path: u.Method, job: func() job { return &unary[M, Req, Resp]{opening[M, Req, Resp]{method: u}} }}
}

type unary[M any, Req message[M], Resp any] struct{ opening[M, Req, Resp] }

func (u *unary[M, Req, Resp]) step(c *Call) (next, error) {
	resp, n, err := u.open(c)
	if n != done || err != nil {
		return n, err
	}
	return c.send(resp, done)
}

// release keeps the job for another call, unless the member may still answer it.
func (u *unary[M, Req, Resp]) release(c *Call) {
	asked := u.wait.begun()
	if u.opening.release(c); !asked && c.spare != nil {
		*u = unary[M, Req, Resp]{opening[M, Req, Resp]{method: u.method}}
		c.spare.Put(u)
	}
}

// opening takes the one request of a call through the gate.
type opening[M any, Req message[M], Resp any] struct {
	method  *call.Unary[Req, Resp]
	pending call.Pending[Req, Resp]
	wait    wait
	// begun: the request has come. decided: it is through.
	begun, decided bool
}

// open is a step. With done the request is through, and the call may do work of the answer's effort.
func (o *opening[M, Req, Resp]) open(c *Call) (resp Resp, _ next, _ error) {
	if !o.begun {
		if err := o.begin(c); !o.begun {
			return resp, pause, err
		}
	}
	for need := o.pending.Next(); need.Kind != call.Nothing; need = o.pending.Next() {
		got, there := o.meet(c, need)
		if !there {
			return resp, pause, nil
		}
		o.pending.Resume(got)
		if need.Kind == call.Work {
			c.link.Resumed(0)
		}
	}
	resp, err := o.decide(c)
	return resp, done, err
}

func (o *opening[M, Req, Resp]) begin(c *Call) error {
	r, err := receiveOne(c, o.method.Mends)
	if o.begun = r != nil; o.begun {
		if c.carrier.Budget != nil {
			o.pending.ReserveFrom((*responder)(c))
		}
		o.pending.Begin(c.carrier.Gate, c.carrier.Member, c.who, o.method, r)
	}
	return err
}

// meet brings about what a call needs. False: it has to wait.
func (o *opening[M, Req, Resp]) meet(c *Call, need call.Need) (got call.Result, there bool) {
	if !o.wait.begun() {
		c.client, c.writes = need.Client, c.writes || need.Kind == call.Propose
		m := &c.memory
		c.effect = c.effect || c.writes || need.Kind == call.ChangeMembers
		if need.Kind == call.AwaitValue && !c.writes {
			m.response.Release() // the read starts over afterwards
		}
		at := c.carrier.placesFor(need.Effort)
		if at == nil && need.Kind == call.Work && need.Bytes > 0 {
			at = &c.carrier.reading
		}
		if m.response.Waits() || m.delayed.Load() || !c.mayAt(need.Effort, at) {
			o.pending.Unpin()
			return got, false
		}
		c.link.Awaits(need)
	}
	if need.Kind == call.Work {
		return got, true
	}
	if got, there = o.wait.await(c, need); there {
		c.link.Resumed(got.Applied.Index)
	}
	return got, there
}

// decide ends the way through the gate. No view is held while an answer is sent.
func (o *opening[M, Req, Resp]) decide(c *Call) (Resp, error) {
	resp, outcome, err := o.pending.Answer()
	o.decided = true
	c.link.Decided(outcome, err)
	o.pending.Release()
	return resp, err
}

func (o *opening[M, Req, Resp]) interrupted(c *Call, why error) error {
	if !o.begun {
		_ = o.begin(c) // the gate knows what such a call is told, and takes it no further
	}
	if !o.begun || o.decided {
		return call.Impatient(why, call.Work)
	}
	if o.wait.begun() {
		c.link.Resumed(0)
	}
	if o.pending.Next().Kind != call.Nothing {
		o.pending.Resume(call.Result{Err: why})
	}
	_, err := o.decide(c)
	return err
}

func (o *opening[M, Req, Resp]) release(*Call) {
	o.wait.drop()
	o.pending.End()
}
