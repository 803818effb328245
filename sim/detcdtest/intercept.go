//go:build !wasm || detcd_replay

package detcdtest

import (
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/live"
)

// Call is a gRPC call as a hook of [Host.Intercept] sees it.
type Call struct {
	// Method is the name in etcd's API, such as "Range", "Put", "Txn", "Watch" or "LeaseKeepAlive".
	Method string
	// Request is a copy of the request, such as a *etcdserverpb.PutRequest.
	Request proto.Message
	// Executed is false when the request arrives, and true when the response is about to be sent.
	Executed bool
	// Wrote reports that an executed call went through the Raft log.
	Wrote bool
}

// ErrDrop, returned by a hook of [Host.Intercept], loses the request or the response, and breaks
// its connection.
var ErrDrop error = live.ErrDrop

// Intercept passes the host's calls to a hook, until remove is called. The hook sees each request
// before the member executes it, including each request of a stream. It sees a successful unary
// call again before the member responds.
//
// The call waits for the hook, which may sleep, use other hosts' clients, or inject faults. It
// returns nil to let the call proceed, [ErrDrop], or an error as for [Host.FailRequest]. An error
// ends a stream. clientv3 retries some calls by itself, and the hook sees each attempt.
//
// Each invocation has its own goroutine, so guard the hook's state, for example with an atomic.
// Several hooks run in the order in which they were added, until one returns an error.
func (h *Host) Intercept(hook func(Call) error) (remove func()) {
	c := h.cluster
	ctx := c.t.Context()
	return h.live.Intercept(func(call live.Call) error {
		defer c.reportPanic(ctx, "a hook of "+h.name)
		err := hook(Call{
			Method: call.Method, Request: call.Request, Executed: call.Executed, Wrote: call.Wrote,
		})
		if err == nil || errors.Is(err, ErrDrop) {
			return err
		}
		s, err := live.ServerError(err)
		if err != nil {
			c.failWhile(ctx, "the result of a hook: "+err.Error())
		}
		return s.Err()
	})
}
