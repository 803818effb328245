// Package call is what each call of the API means, and the gate that all of them pass (Gate): how a request is validated, whether it goes through the
// log, reads a linearizable view, asks the leader or is answered at once, and what is made of the outcome. It is written once, and
// never waits: package serve carries each call through it (Pending).
//
// Concurrency: a Gate and the kinds of calls may be used by any goroutine. A call that is under way belongs to one caller at a time; those that begin in a turn of
// the member belong to its turns.
package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/lessor"
	"github.com/detcd/detcd/statemachine"
)

// Limits are the bounds on a request that a member is configured with.
type Limits struct {
	MaxTxnOps       int   // operations in one transaction (etcd's --max-txn-ops)
	MaxRequestBytes int   // encoded size of one request (etcd's --max-request-bytes)
	QuotaBytes      int64 // reported size limit of the stored data (etcd's --quota-backend-bytes)
	MinLeaseTTL     int64 // seconds; a lease that is to be shorter gets this (see MinLeaseTTL)
	// StreamKeys is how many keys the first chunk of a RangeStream has at most, 10 if 0; from there the chunks grow. StreamBytes is about how large they get,
	// MaxRequestBytes if 0. The defaults are etcd's.
	StreamKeys, StreamBytes int
	// SnapshotBytes is how much of a backup an answer holds at most, nearly 32 KiB if 0. It is also what waits for a client that is slow.
	SnapshotBytes int
	// MaxLearners is how many learners a cluster may have for one more to be let in (etcd's --max-learners counts that one, too). StrictReconfig refuses changes of the
	// members that may cost the cluster its majority (etcd's --strict-reconfig-check).
	MaxLearners    int
	StrictReconfig bool
	// LargeAnswer is the size from which a list stays compressed until it is sent, 1 MiB if 0.
	LargeAnswer int
	// LongWork is from how many bytes on work takes turns with that of others, 256 KiB if 0.
	LongWork int64
}

// DefaultLimits are etcd's.
func DefaultLimits() Limits {
	return Limits{MaxTxnOps: 128, MaxRequestBytes: 1536 << 10, QuotaBytes: 2 << 30, MinLeaseTTL: 2, MaxLearners: 1, StrictReconfig: true}
}

// Step is which way a call goes.
type Step struct {
	// Need is the way: Work where the newest view at hand will do, which may be old.
	Need
	// View, with TimeToLive, asks for a linearized view, too, of after the leader's answer.
	// With Propose it asks for the newest view at hand, once the request is applied.
	View bool
	// Ends, with Linearize, asks for when leases end, too, as far as the member knows.
	Ends bool
	// Judged has the caller judged before the way, by a linearized view: where the way shows nothing to judge by, or where Prepare is work that not everybody may cause.
	Judged bool
	// Look, unless nil, is shown a linearized view before the way, and may refuse the call by it. It must not keep the view.
	Look func(*statemachine.View) error
	// Prepare, unless nil, is work before the way, such as to complete what is proposed. It may take its time: no view is held meanwhile.
	Prepare func(Secrets) error
	// Known, unless nil, says that Prepare takes no time, as the password is known to be right.
	Known func(Secrets) bool
	// loadsValues has a write weighed before it is proposed, as it brings stored values into memory: see
	// Pending.weigh. heavy: more than a few. ranged: it is weighed by a linearized view, as a member
	// that lags knows nothing of how much a range holds.
	loadsValues, loadsManyValues, ranged bool
}

// Outcome is what came of the way.
type Outcome struct {
	// View is pinned while Finish runs (with Work and Linearize, and where Step.View has asked for
	// it).
	View    *statemachine.View
	Applied node.Applied // with Propose
	// Revision, with Renew and TimeToLive, is that of the newest view before the leader was asked: what the answer's header says, so that it is
	// not ahead of what the lease was seen alive at.
	Revision    int64
	Lease       node.LeaseTTL // with TimeToLive; with Renew only its Granted, 0 if there is no such lease
	Ends        []lessor.End  // with Linearize where it was asked for: Replica.LeaseEnds, as of after the view
	Status      node.Status   // the answering member's, as of the answer; zero where the gate has refused the call
	Limits      Limits
	Tokens      Tokens
	Secrets     Secrets
	Memory      Memory // Gate.Memory
	Recorder    Recorder
	pace        Pace
	reservation *reservation
}

// Unary is one call of the API: a request, and an answer.
type Unary[Req, Resp any] struct {
	// Method is its full name in gRPC.
	Method string
	// Learners says whether learners serve a request, as etcd's do. Nil: they refuse all.
	Learners func(r Req) bool
	// Anonymous says that it does not matter who the caller is, or says it is: its token is not looked at.
	Anonymous bool
	// Mends says which requests go before others': those with which a cluster is mended that has too
	// much to do, or no room, and those that ask how it is. Nil: none.
	Mends func(r Req) bool
	// Begin validates the request. Its errors are the API's (rpctypes), and certain: nothing has happened.
	Begin func(l Limits, r Req) (Step, error)
	// Weigh is about how many bytes the call looks at by a view, and so its Effort. It takes no time.
	// 0: none but a few that are in memory. Nil: it may take a while, and takes no turns.
	Weigh func(r Req, v *statemachine.View) int64
	// May refuses who may not make the call, by the view that it is answered from. Nil: the log judges, or everybody may.
	May func(a statemachine.Access, r Req) error
	// Finish makes the answer, with its header. It may take as long as the answer is large.
	Finish func(r Req, o Outcome) (Resp, error)
	// Tell, unless nil, is there in place of Finish where the answer depends on who asks: a is what the
	// caller may do by Outcome.View, which there must be.
	Tell func(a statemachine.Access, r Req, o Outcome) (Resp, error)
	// scope says what a request touches. Nil: scopeData.
	scope func(r Req) scope
	// libraryErrors says that its errors are told toClientLibraryError.
	libraryErrors bool
}

func headRevision(member Local) int64 {
	v := member.AcquireView()
	defer v.Release()
	return v.Revision()
}

// newHeader is an answer's header; revision is that of the state it speaks of.
func newHeader(s node.Status, revision int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: s.ClusterID, MemberId: uint64(s.ID), RaftTerm: s.ShownTerm(),
		Revision: revision}
}

// fillHeader fills in the header of an applied request's answer, of which the state machine knows the revision only.
func fillHeader(h *pb.ResponseHeader, s node.Status) {
	h.ClusterId, h.MemberId, h.RaftTerm = s.ClusterID, uint64(s.ID), s.ShownTerm()
}
