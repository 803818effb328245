package serve

import (
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
)

// messagePtr is a pointer to a request.
type messagePtr[M any] interface {
	*M
	proto.Message
}

var errNoRequest = status.Error(codes.Internal, "detcd: the stream ended without a request")

// receiveOne returns a call's single request, or nil if the step must pause. hasPriority may be
// nil.
func receiveOne[M any, Req messagePtr[M]](c *Call, hasPriority func(Req) bool) (Req, error) {
	r := Req(new(M))
	received, err := c.link.Receive(r)
	if err == io.EOF {
		err = errNoRequest
	}
	if received {
		err = c.chargeRequest(hasPriority != nil && hasPriority(r))
	}
	if !received || err != nil {
		return nil, err
	}
	return r, nil
}

// Unary returns a method with one request and one response.
func Unary[M any, Req messagePtr[M], Resp any](u *call.Unary[Req, Resp]) *Method {
	return &Method{Path: u.Method, allocJob: func() job { return &unaryJob[M, Req, Resp]{admission[M, Req, Resp]{method: u}} }}
}

type unaryJob[M any, Req messagePtr[M], Resp any] struct{ admission[M, Req, Resp] }

func (u *unaryJob[M, Req, Resp]) step(c *Call) (stepResult, error) {
	resp, result, err := u.open(c)
	if result != stepDone || err != nil {
		return result, err
	}
	return c.send(resp, stepDone)
}

// release recycles the job, unless the member may still deliver a result to it.
func (u *unaryJob[M, Req, Resp]) release(c *Call) {
	pending := u.wait.pending()
	u.admission.release(c)
	if !pending && c.jobPool != nil {
		*u = unaryJob[M, Req, Resp]{admission[M, Req, Resp]{method: u.method}}
		c.jobPool.Put(u)
	}
}

// admission receives a call's single request, and drives it through the admitter to its result.
type admission[M any, Req messagePtr[M], Resp any] struct {
	method  *call.Unary[Req, Resp]
	pending call.Pending[Req, Resp]
	wait    memberWait
	// started is set once the request is received, and finished once it has its result.
	started, finished bool
}

// open takes a step. After stepDone the result is ready, and the call is still offloaded, or holds
// a permit, if the response's effort needs that.
func (a *admission[M, Req, Resp]) open(c *Call) (resp Resp, _ stepResult, _ error) {
	if !a.started {
		if err := a.begin(c); !a.started {
			return resp, stepPause, err
		}
	}
	for need := a.pending.Next(); need.Kind != call.Finished; need = a.pending.Next() {
		result, ok := a.satisfy(c, need)
		if !ok {
			return resp, stepPause, nil
		}
		if need.Kind == call.Work && need.Effort == call.Long {
			done, err := c.startRead(func() {
				a.pending.Resume(call.Result{})
				c.link.Resumed(0)
			})
			if !done {
				return resp, stepPause, err
			}
			continue
		}
		a.pending.Resume(result)
		if need.Kind == call.Work {
			c.link.Resumed(0)
		}
	}
	resp, err := a.finish(c)
	return resp, stepDone, err
}

func (a *admission[M, Req, Resp]) begin(c *Call) error {
	r, err := receiveOne(c, a.method.HasPriority)
	a.started = r != nil
	if a.started {
		if c.runtime.Budget != nil {
			a.pending.ReserveFrom((*callReserver)(c))
		}
		a.pending.Begin(c.runtime.Admitter, c.runtime.Member, c.caller, a.method, r)
	}
	return err
}

// satisfy fulfills a need. It returns false if the call must wait.
func (a *admission[M, Req, Resp]) satisfy(c *Call, need call.Need) (result call.Result, ok bool) {
	if !a.wait.pending() {
		c.client = need.Client
		c.isWrite = c.isWrite || need.Kind == call.Propose
		m := &c.memory
		c.hasEffect = c.hasEffect || c.isWrite || need.Kind == call.ChangeMembers
		if need.Kind == call.AwaitValue && !c.isWrite {
			m.response.Release() // the read starts over afterwards
		}
		sem := c.runtime.semaphoreFor(need.Effort)
		if sem == nil && need.Kind == call.Work && need.Bytes > 0 {
			sem = &c.runtime.reading
		}
		if m.response.Waits() || m.delayed.Load() || !c.tryStartWith(need.Effort, sem) {
			a.pending.Unpin()
			return result, false
		}
		c.link.Awaits(need)
	}
	if need.Kind == call.Work {
		return result, true
	}
	if result, ok = a.wait.await(c, need); ok {
		c.link.Resumed(result.Applied.Index)
	}
	return result, ok
}

// finish returns the result and releases the view, so none is pinned while a response is sent.
func (a *admission[M, Req, Resp]) finish(c *Call) (Resp, error) {
	resp, outcome, err := a.pending.Response()
	a.finished = true
	c.link.Decided(outcome, err)
	a.pending.Release()
	return resp, err
}

func (a *admission[M, Req, Resp]) interruptError(c *Call, cause error) error {
	if !a.started {
		_ = a.begin(c) // the admitter chooses the error, and stops the call there
	}
	if !a.started || a.finished {
		return call.CancellationError(cause, call.Work)
	}
	if a.wait.pending() {
		c.link.Resumed(0)
	}
	if a.pending.Next().Kind != call.Finished {
		a.pending.Resume(call.Result{Err: cause})
	}
	_, err := a.finish(c)
	return err
}

func (a *admission[M, Req, Resp]) release(*Call) {
	a.wait.drop()
	a.pending.Release()
}
