package serve

import (
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
)

// KeepAlive renews leases. It pipelines requests, so those that arrive together go to the leader
// together. Responses keep their order.
var KeepAlive = &Method{Path: call.KeepAliveStream.Method, allocJob: func() job { return new(keepAliveJob) }}

// MaxPendingRenewals limits the pending renewals of one stream. Beyond that, flow control blocks
// the client.
const MaxPendingRenewals = 1024

type keepAliveJob struct {
	streamBase
	queue []*renewal // in request order
	// request receives the next request, so that an idle stream holds no renewal.
	request pb.LeaseKeepAliveRequest
	// recvDone is set when no more requests will come. recvErr is the cause, or nil for io.EOF.
	recvDone bool
	recvErr  error
}

// renewal is one keep-alive request in progress.
type renewal struct {
	request pb.LeaseKeepAliveRequest
	pending call.Pending[*pb.LeaseKeepAliveRequest, *pb.LeaseKeepAliveResponse]
	wait    memberWait
}

func newRenewal(pool Pool) *renewal {
	if pool != nil {
		if r, ok := pool.Get().(*renewal); ok {
			return r
		}
	}
	return new(renewal)
}

func (k *keepAliveJob) step(c *Call) (stepResult, error) {
	if err := k.open(c, &call.KeepAliveStream); err != nil {
		return stepDone, err
	}
	if len(k.queue) > 0 && k.queue[0].advance(c) {
		r := k.queue[0]
		k.queue[0], k.queue = nil, k.queue[1:]
		resp, _, err := r.pending.Response()
		r.pending.Release()
		if pool := c.runtime.RenewalPool; pool != nil {
			*r = renewal{}
			pool.Put(r)
		}
		if err != nil {
			return stepDone, err
		}
		return c.send(resp, stepContinue)
	}
	if k.recvDone && len(k.queue) == 0 {
		return stepDone, k.recvErr
	}
	if k.recvDone || len(k.queue) == MaxPendingRenewals {
		return stepPause, nil
	}
	return k.receive(c), nil
}

func (k *keepAliveJob) receive(c *Call) stepResult {
	k.request.Reset()
	received, err := c.link.Receive(&k.request)
	switch {
	case err == io.EOF:
		k.recvDone = true
	case err != nil:
		k.recvDone = true
		k.recvErr = err
	case !received:
		return stepPause
	default:
		c.memory.releaseDecoded()
		r := newRenewal(c.runtime.RenewalPool)
		r.request.ID = k.request.GetID()
		k.queue = append(k.queue, r)
		r.pending.Begin(c.runtime.Admitter, c.runtime.Member, c.caller, &call.LeaseKeepAlive, &r.request)
		r.advance(c)
	}
	return stepContinue
}

// advance runs the renewal until it must wait, and reports whether it has finished.
func (r *renewal) advance(c *Call) bool {
	for need := r.pending.Next(); need.Kind != call.Finished; need = r.pending.Next() {
		result, ok := r.wait.await(c, need)
		if !ok {
			return false
		}
		r.pending.Resume(result)
	}
	return true
}

func (k *keepAliveJob) release(*Call) {
	for _, r := range k.queue {
		r.wait.drop()
		r.pending.Release()
	}
}

// streamBase is embedded in the jobs of long-lived streams.
type streamBase struct{ opened bool }

// open admits the stream, unless that was already done.
func (b *streamBase) open(c *Call, s *call.Stream) (err error) {
	if !b.opened {
		b.opened = true
		c.caller, err = c.runtime.Admitter.Open(c.caller, c.runtime.Member, s)
		if err == nil {
			err = c.admitStream()
		}
	}
	return err
}

func (*streamBase) interruptError(_ *Call, cause error) error {
	return call.CancellationError(cause, call.Work)
}
