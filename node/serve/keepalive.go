package serve

import (
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/call"
)

// KeepAlive renews leases. It takes the next request without waiting for the answer to the one
// before, so those that come together go to the leader together. Answers keep their order.
var KeepAlive = &Method{Path: call.KeepAliveStream.Method, job: func() job { return new(keepAlive) }}

// RenewalsMax is how many renewals of one stream may wait for their answers. Beyond that the
// client's sending waits.
const RenewalsMax = 1024

// renewalsSpare is how many that are over a stream keeps for later ones.
const renewalsSpare = 16

type keepAlive struct {
	endless
	queue []*renewal // in the order of the requests
	spare []*renewal // for those that come next
	// ended: no more requests come. failed is why, unless the client just has no more.
	ended  bool
	failed error
}

// renewal is one request on its way through the gate.
type renewal struct {
	request pb.LeaseKeepAliveRequest
	pending call.Pending[*pb.LeaseKeepAliveRequest, *pb.LeaseKeepAliveResponse]
	wait    wait
}

func (k *keepAlive) step(c *Call) (next, error) {
	if err := k.open(c, &call.KeepAliveStream); err != nil {
		return done, err
	}
	if len(k.queue) > 0 && k.queue[0].advance(c) {
		r := k.queue[0]
		k.queue[0], k.queue = nil, k.queue[1:]
		resp, _, err := r.pending.Answer()
		r.pending.Release()
		if len(k.spare) < renewalsSpare {
			*r = renewal{}
			k.spare = append(k.spare, r)
		}
		if err != nil {
			return done, err
		}
		return c.send(resp, goOn)
	}
	if k.ended && len(k.queue) == 0 {
		return done, k.failed
	}
	if k.ended || len(k.queue) == RenewalsMax {
		return pause, nil
	}
	return k.receive(c), nil
}

func (k *keepAlive) receive(c *Call) next {
	if len(k.spare) == 0 {
		k.spare = append(k.spare, new(renewal))
	}
	r := k.spare[len(k.spare)-1]
	came, err := c.link.Receive(&r.request)
	switch {
	case err == io.EOF:
		k.ended = true
	case err != nil:
		k.ended, k.failed = true, err
	case !came:
		return pause
	default:
		k.queue, k.spare = append(k.queue, r), k.spare[:len(k.spare)-1]
		r.pending.Begin(c.carrier.Gate, c.carrier.Member, c.who, &call.LeaseKeepAlive, &r.request)
		r.advance(c)
	}
	return goOn
}

// advance says whether the renewal is through the gate.
func (r *renewal) advance(c *Call) bool {
	for need := r.pending.Next(); need.Kind != call.Nothing; need = r.pending.Next() {
		got, there := r.wait.await(c, need)
		if !there {
			return false
		}
		r.pending.Resume(got)
	}
	return true
}

func (k *keepAlive) release(*Call) {
	for _, r := range k.queue {
		r.wait.drop()
		r.pending.Release()
	}
}

// endless is a stream that goes on for as long as its client likes.
type endless struct{ opened bool }

// open takes the stream through the gate, unless that was done.
func (e *endless) open(c *Call, s *call.Stream) (err error) {
	if !e.opened {
		e.opened = true
		c.who, err = c.carrier.Gate.Open(c.who, c.carrier.Member, s)
	}
	return err
}

func (*endless) interrupted(_ *Call, why error) error { return call.Impatient(why, call.Work) }
