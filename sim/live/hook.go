package live

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Call is a hook's argument. Package detcdtest documents the fields.
type Call struct {
	Method                 string
	Request                proto.Message
	Unary, Executed, Wrote bool
}

// ErrDrop, returned by a hook, breaks the call's connection.
var ErrDrop = errors.New("drop the call and break its connection")

// hook decides about the calls of a host. It runs outside the cluster's lock, so it may block.
type hook struct {
	decide func(Call) error
	// fault names the fault that this hook injects into one call. It is empty for a user's hook.
	fault string
}

// Intercept passes the host's calls to decide, until remove is called. Its result is nil, ErrDrop,
// or an error from ServerError.
func (h *Host) Intercept(decide func(Call) error) (remove func()) {
	c := h.cluster
	k := &hook{decide: func(call Call) error {
		start := time.Now()
		err := decide(call)
		delay := time.Since(start).Truncate(time.Millisecond)
		subject := "request"
		if call.Executed {
			subject = "response"
		}
		subject = fmt.Sprintf("the %s %s of %s", call.Method, subject, h.name)
		c.do(func() {
			if delay > 0 {
				c.emit(FaultEvent, "a hook has delayed %s by %v", subject, delay)
			}
			if errors.Is(err, ErrDrop) {
				c.emit(FaultEvent, "a hook drops %s", subject)
			} else if err != nil {
				c.emit(FaultEvent, "a hook fails %s", subject)
			}
		})
		return err
	}}
	c.do(func() { h.hooks = append(h.hooks, k) })
	return func() { c.do(func() { h.removeHook(k) }) }
}

func (h *Host) removeHook(k *hook) (found bool) {
	i := slices.Index(h.hooks, k)
	if i >= 0 {
		h.hooks = slices.Delete(h.hooks, i, i+1)
	}
	return i >= 0
}

// failNext adds a hook that returns err for the first call that matches. It replaces a pending hook
// for the same fault.
func (h *Host) failNext(fault string, matches func(Call) bool, err error) {
	k := &hook{fault: fault}
	k.decide = func(call Call) (result error) {
		h.cluster.do(func() {
			if matches(call) && h.removeHook(k) {
				result = err
			}
		})
		return result
	}
	h.hooks = slices.DeleteFunc(h.hooks, func(o *hook) bool { return o.fault == fault })
	h.hooks = append(h.hooks, k)
}

func isUnaryRequest(call Call) bool  { return call.Unary && !call.Executed }
func isWriteResponse(call Call) bool { return call.Wrote }

func (h *Host) dropResponse() {
	h.cluster.emit(FaultEvent, "drop the response to the next write of %s", h.name)
	h.failNext(string(DropResponse), isWriteResponse, ErrDrop)
}

// FailRequest makes the host's next unary call fail without effect. err is from ServerError.
func (h *Host) FailRequest(err error) {
	h.cluster.do(func() {
		h.cluster.emit(FaultEvent, "the next request of %s fails: %s",
			h.name, status.Convert(err).Message())
		h.failNext("fail-request", isUnaryRequest, err)
	})
}

// FailResponse makes the host's next write take effect, and then fail. err is from ServerError.
func (h *Host) FailResponse(err error) {
	h.cluster.do(func() {
		h.cluster.emit(FaultEvent, "the next write of %s takes effect and fails: %s",
			h.name, status.Convert(err).Message())
		h.failNext("fail-response", isWriteResponse, err)
	})
}

// ServerError converts a user's error to the gRPC status that a member sends for it.
func ServerError(err error) (*status.Status, error) {
	// clientv3 returns EtcdErrors, so users know those better than their gRPC counterparts.
	if e, ok := err.(rpctypes.EtcdError); ok {
		return status.New(e.Code(), e.Error()), nil
	}
	s, ok := status.FromError(err)
	if !ok || err == nil {
		return nil, fmt.Errorf("%v is not an error that a server can send: use one of package "+
			"rpctypes, or status.Error", err)
	}
	return s, nil
}

// hold is a request or a response that waits for the host's hooks.
type hold struct {
	decided bool
	err     error
}

// runHooks runs the host's hooks in a goroutine, and wakes the call when they have decided.
func (l *link) runHooks(executed bool) *hold {
	hooks := slices.Clone(l.host.hooks)
	if len(hooks) == 0 {
		return &hold{decided: true}
	}
	call := Call{Method: path.Base(l.method.Path), Request: proto.Clone(l.request),
		Unary: l.method.Unary, Executed: executed, Wrote: executed && l.wrote()}
	held := &hold{}
	go func() {
		var err error
		// This is deferred because t.Fatal in a hook exits the goroutine.
		defer l.host.cluster.do(func() {
			l.session.conn.atMember(func(*session) {
				*held = hold{decided: true, err: err}
				l.Call.Wake()
			})
		})
		for i := 0; i < len(hooks) && err == nil; i++ {
			err = hooks[i].decide(call)
		}
	}()
	return held
}

// applyDecision applies the hooks' decision about a request or a response. It reports whether the
// call fails.
func (l *link) applyDecision(held *hold, kind string) bool {
	switch {
	case errors.Is(held.err, ErrDrop):
		l.failure.err = status.Errorf(codes.Unavailable, "the %s is dropped", kind)
		l.session.Flush() // other calls have their responses already
		l.session.conn.reset()
	case held.err != nil:
		l.failure.err = held.err
	}
	return held.err != nil
}
