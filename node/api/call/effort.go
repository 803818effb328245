package call

import (
	"cmp"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/inspect"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// Effort is the cost class of a piece of work. This package decides it for all calls and
// transports.
type Effort uint8

const (
	// Inline work takes microseconds, and never waits for the disk. It runs inline.
	Inline Effort = iota
	// Offloaded work is offloaded to its own goroutine, so it delays no other call.
	Offloaded
	// Long work is CPU-intensive. It needs a permit, which clients get round-robin.
	Long
	// Hashing is work on a password. It has its own permits, so that large reads delay no login.
	Hashing
	// Backup is work on a snapshot. It has its own permits, as each of its thousands of steps would
	// otherwise wait behind all large reads from the same address.
	Backup
)

// defaultLongWorkBytes is the default of Limits.LongWorkBytes.
const defaultLongWorkBytes = 256 << 10

// workNeed returns the Need for measuring a write or building a response.
func (p *Pending[Req, Resp]) workNeed() Need {
	n := Need{Kind: Work, Effort: p.step.Effort}
	if n.Effort == Inline && (p.step.Kind != Propose || p.step.loadsManyValues) {
		n.Effort = p.estimateEffort()
	}
	if n.Effort > Inline {
		p.startPacer()
	}
	// A small read may block a thread on the disk. A nonzero Bytes lets package serve bound the
	// number of such reads.
	if p.step.Kind != Propose && n.Effort == Offloaded && p.method.EstimateCost != nil {
		n.Bytes = defaultLargeResponseBytes
	}
	return n
}

// estimateEffort classifies the request by the view that it will read, or else the newest.
func (p *Pending[Req, Resp]) estimateEffort() Effort {
	if p.method.EstimateCost == nil && p.method.IsBrief == nil {
		return Offloaded
	}
	v := p.outcome.View
	if v == nil {
		v = p.member.AcquireView()
		defer v.Release()
	}
	if p.method.IsBrief != nil {
		if p.method.IsBrief(p.request, v) {
			return Inline
		}
		return Offloaded
	}
	switch bytes := p.method.EstimateCost(p.request, v); {
	case bytes >= cmp.Or(p.admitter.Limits.LongWorkBytes, defaultLongWorkBytes):
		return Long
	case bytes > 0:
		return Offloaded
	}
	return Inline
}

func alwaysBrief[Req any](Req, *statemachine.View) bool { return true }

func estimateRange(r *pb.RangeRequest, v *statemachine.View) int64 {
	if len(r.GetRangeEnd()) == 0 && !v.InFileAt(r.GetKey(), r.GetRevision()) {
		return 0
	}
	return 1 + v.RangeWeight(r)
}

func estimatePut(*pb.PutRequest, *statemachine.View) int64 { return 0 }

func estimateDelete(r *pb.DeleteRangeRequest, v *statemachine.View) int64 {
	if !r.GetPrevKv() {
		return 0
	}
	return 1 + v.RangeWeight(&pb.RangeRequest{Key: r.GetKey(), RangeEnd: r.GetRangeEnd()})
}

// estimateTxn counts the comparisons, and both branches.
func estimateTxn(r *pb.TxnRequest, v *statemachine.View) int64 {
	sum := int64(1)
	for _, c := range r.GetCompare() {
		sum += v.RangeWeight(&pb.RangeRequest{Key: c.GetKey(), RangeEnd: c.GetRangeEnd()})
	}
	for _, ops := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			switch op := op.GetRequest().(type) {
			case *pb.RequestOp_RequestRange:
				sum += v.RangeWeight(op.RequestRange)
			case *pb.RequestOp_RequestDeleteRange:
				sum += estimateDelete(op.RequestDeleteRange, v)
			case *pb.RequestOp_RequestTxn:
				sum += estimateTxn(op.RequestTxn, v)
			}
		}
	}
	return sum
}

func estimateSearch[Req interface{ GetPrefix() []byte }](r Req, v *statemachine.View) int64 {
	return 1 + v.SearchWeight(r.GetPrefix())
}

// Pace lets a read yield the CPU, and notice that its client has gone.
type Pace interface {
	// Poller can suspend or cancel any read other than a search.
	mvcc.Poller
	// ContinueFunc returns the function that a search polls for whether to continue. A timeout of 0
	// means none.
	ContinueFunc(timeout time.Duration) inspect.ContinueFunc
}

func (o *Outcome) continueFunc(timeout time.Duration) inspect.ContinueFunc {
	if o.pace == nil {
		return nil
	}
	return o.pace.ContinueFunc(timeout)
}

// startPacer makes the call's reads poll its Pace, each time they have done Limits.LongWorkBytes.
// That includes reads that are not Long, as the estimate ignores deleted keys and past revisions.
func (p *Pending[Req, Resp]) startPacer() {
	if p.caller.Pace != nil {
		p.pacer.Poller = p.caller.Pace
		p.pacer.Interval = cmp.Or(p.admitter.Limits.LongWorkBytes, defaultLongWorkBytes)
		p.outcome.pacer = &p.pacer
	}
}

var markReadCanceled = mark.Rare("a read is cancelled in the middle of its work")

// canceledRead returns the client's error for a read that its pacer has cancelled.
func (p *Pending[Req, Resp]) canceledRead() error {
	markReadCanceled.Hit()
	return CancellationError(cmp.Or(p.caller.canceledErr(), ErrClientGone), Work)
}

// paced returns the view's long reads.
func (o *Outcome) paced() statemachine.PacedView { return o.View.Paced(o.pacer) }
