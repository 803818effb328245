// Package call defines the semantics of each API call, and the admission checks that all calls pass
// (Admitter). A call validates its request, chooses a route (the Raft log, a linearizable read, the
// leader or local state) and builds its response. It is the only implementation, and never blocks:
// package serve drives each call (Pending).
//
// Concurrency: any goroutine may use an Admitter and the call definitions. A call in progress
// belongs to one goroutine at a time. A call that starts on the event loop stays there.
package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// Limits are a member's configured limits on requests.
type Limits struct {
	MaxTxnOps       int   // operations in one transaction (etcd's --max-txn-ops)
	MaxRequestBytes int   // encoded size of one request (etcd's --max-request-bytes)
	QuotaBytes      int64 // reported size limit of the stored data (etcd's --quota-backend-bytes)
	MinLeaseTTL     int64 // seconds; shorter TTLs are raised to this (see MinLeaseTTL)
	// StreamKeys limits the keys in the first chunk of a RangeStream, 10 if 0. Later chunks grow to
	// about StreamBytes, MaxRequestBytes if 0. The defaults are etcd's.
	StreamKeys, StreamBytes int
	// SnapshotBytes limits a snapshot chunk, and so the data buffered for a slow client. It is
	// nearly 32 KiB if 0.
	SnapshotBytes int
	// MaxLearners limits the number of learners (etcd's --max-learners). StrictReconfig refuses
	// membership changes that risk quorum loss (etcd's --strict-reconfig-check).
	MaxLearners    int
	StrictReconfig bool
	// LargeResponseBytes is the size from which a range response stays compressed until it is sent,
	// 1 MiB if 0.
	LargeResponseBytes int
	// LongWorkBytes is the size in bytes from which work needs a permit, 256 KiB if 0.
	LongWorkBytes int64
}

// DefaultLimits returns etcd's defaults.
func DefaultLimits() Limits {
	return Limits{MaxTxnOps: 128, MaxRequestBytes: 1536 << 10, QuotaBytes: 2 << 30, MinLeaseTTL: 2, MaxLearners: 1, StrictReconfig: true}
}

// Step is a call's route, with its preconditions.
type Step struct {
	// Need is the route: the first operation that the call waits for after admission. With Work,
	// the call reads the newest local view, which may be stale.
	Need
	// View, with TimeToLive, also requests a linearized view after the leader's response. With
	// Propose, it requests the newest local view after the apply.
	View bool
	// WithLeaseEnds, with Linearize, also requests the lease deadlines that the member knows.
	WithLeaseEnds bool
	// AuthorizeEarly requests early authorization: by a linearized view, before routing. It is for
	// routes that yield no view, and for an expensive Prepare.
	AuthorizeEarly bool
	// Precheck, unless nil, inspects a linearized view before routing, and may refuse the call. It
	// must not keep the view.
	Precheck func(*statemachine.View) error
	// Prepare, unless nil, runs before routing, for example to complete the proposal. It may be
	// slow, as no view is held.
	Prepare func(Secrets) error
	// PrepareIsCheap, unless nil, reports that Prepare is cheap, as the password was verified
	// before.
	PrepareIsCheap func(Secrets) bool
	// prefersCurrent, with Work, first waits for all acknowledged writes if the member has a leader.
	prefersCurrent bool
	// loadsValues marks a write that loads stored values (see Pending.reserveForValues), and
	// loadsManyValues one that may load more than a few. A ranged write is measured by a linearized
	// view, as a lagging member does not know a range's size.
	loadsValues, loadsManyValues, ranged bool
}

// Outcome is the result of a call's route.
type Outcome struct {
	// View is pinned while Finish runs. It is set with Work, Linearize and Step.View.
	View    *statemachine.View
	Applied core.Applied // with Propose
	// Revision, with Renew and TimeToLive, is the newest view's revision before the request to the
	// leader. The header uses it, so it is never later than when the lease was seen alive.
	Revision int64
	Lease    lease.TTL // with TimeToLive; Renew sets only Granted, 0 for an unknown lease
	// with Step.WithLeaseEnds: Replica.LeaseDeadlines, read after the view
	LeaseEnds   []lease.Deadline
	Status      node.Status // the member's when it responds; zero if admission failed
	Limits      Limits
	Tokens      Tokens
	Secrets     Secrets
	Recorder    Recorder
	pace        Pace
	pacer       *mvcc.Pacer // nil for Inline work
	reservation *reservation
}

// Unary defines an API call with one request and one response.
type Unary[Req, Resp any] struct {
	// Method is the full gRPC method name.
	Method string
	// ServedByLearners reports whether learners serve a request, as in etcd. If nil, they refuse
	// all.
	ServedByLearners func(r Req) bool
	// Anonymous skips authentication: the caller's token is ignored.
	Anonymous bool
	// HasPriority reports whether a request has priority: it repairs an overloaded or full cluster,
	// or queries its health. If nil, none has.
	HasPriority func(r Req) bool
	// Begin validates the request, and chooses its route. It returns API errors (rpctypes), after
	// which the call has had no effect.
	Begin func(l Limits, r Req) (Step, error)
	// EstimateCost estimates the request's cost: the bytes that it reads from v. That decides its
	// Effort. It must be cheap. 0 means a few bytes in memory, which is Inline. If EstimateCost is
	// nil, a read's effort is Offloaded, unless it IsBrief.
	EstimateCost func(r Req, v *statemachine.View) int64
	// IsBrief replaces EstimateCost in a read that never loads a value. It reports whether the
	// response is small, which makes the read Inline: a goroutine and a socket write of its own
	// would cost more than the read itself.
	IsBrief func(r Req, v *statemachine.View) bool
	// Authorize authorizes the call by the view that it reads. If nil, the call is authorized on
	// apply, or needs no permission.
	Authorize func(a statemachine.Access, r Req) error
	// Finish builds the response and its header. It may take time proportional to the size.
	Finish func(r Req, o Outcome) (Resp, error)
	// FinishForCaller, unless nil, replaces Finish if the response depends on the caller. a holds
	// the caller's permissions in Outcome.View, which must be set.
	FinishForCaller func(a statemachine.Access, r Req, o Outcome) (Resp, error)
	// scope returns a request's scope. Nil means scopeData.
	scope func(r Req) scope
	// libraryErrors converts the call's errors with toClientLibraryError.
	libraryErrors bool
}

func headRevision(member Local) int64 {
	v := member.AcquireView()
	defer v.Release()
	return v.Revision()
}

// newHeader returns a response header for the state at revision.
func newHeader(s node.Status, revision int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: s.ClusterID, MemberId: uint64(s.ID), RaftTerm: s.ShownTerm(),
		Revision: revision}
}

// fillHeader completes an applied request's header, in which the state machine sets only the
// revision.
func fillHeader(h *pb.ResponseHeader, s node.Status) {
	h.ClusterId, h.MemberId, h.RaftTerm = s.ClusterID, uint64(s.ID), s.ShownTerm()
}
