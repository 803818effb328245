package live

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/port"
)

// detcd retries reads and proposals across leader changes, where etcd returns errors. A program
// that passes here should also pass on etcd, so this file brings those errors back.

// failure is an error that replaces the result of a call.
type failure struct {
	err error
	// timesOut delays the error until the request timeout, as etcd does.
	timesOut bool
}

// flakyPermille is the chance that a flaky host's call fails, both before and after its effect.
const flakyPermille = 250

var (
	// rejections are etcd's errors for a write that has no effect.
	rejections = []failure{
		{err: rpctypes.ErrGRPCRequestTooManyRequests},
		{err: rpctypes.ErrGRPCStopped},
		{err: status.Error(codes.Unknown, "raft proposal dropped")},
		{err: rpctypes.ErrGRPCTimeout, timesOut: true},
		// etcd returns this without a leader. clientv3 then repeats the write.
		{err: status.Error(codes.DeadlineExceeded, "context deadline exceeded"), timesOut: true},
	}
	// unknownOutcomes are etcd's errors for a write that may have had its effect.
	unknownOutcomes = []failure{
		{err: rpctypes.ErrGRPCStopped},
		{err: rpctypes.ErrGRPCTimeout, timesOut: true},
		{err: rpctypes.ErrGRPCTimeoutDueToLeaderFail, timesOut: true},
		{err: rpctypes.ErrGRPCTimeoutDueToConnectionLost, timesOut: true},
	}
	readFailures = []failure{
		{err: rpctypes.ErrGRPCLeaderChanged},
		{err: rpctypes.ErrGRPCTimeout, timesOut: true},
	}
	writeMethods = []string{
		pb.KV_Put_FullMethodName, pb.KV_DeleteRange_FullMethodName,
		pb.Lease_LeaseGrant_FullMethodName, pb.Lease_LeaseRevoke_FullMethodName,
	}
	// composedWrites write by calls of their own, which serve.Call.Writes does not see.
	composedWrites = []string{
		v3lockpb.Lock_Lock_FullMethodName, v3lockpb.Lock_Unlock_FullMethodName,
		v3electionpb.Election_Campaign_FullMethodName, v3electionpb.Election_Resign_FullMethodName,
		v3electionpb.Election_Proclaim_FullMethodName,
	}
)

// maybeReject decides whether a flaky host's call fails before it starts.
func (l *link) maybeReject(request proto.Message) bool {
	txn, _ := request.(*pb.TxnRequest)
	if slices.Contains(writeMethods, l.method.Path) || txnWrites(txn) {
		l.maybeFail(rejections)
	}
	return l.failure.err != nil
}

// txnWrites reports whether etcd would propose a transaction: one with more than ranges.
func txnWrites(txn *pb.TxnRequest) bool {
	return slices.ContainsFunc(slices.Concat(txn.GetSuccess(), txn.GetFailure()),
		func(op *pb.RequestOp) bool { return op.GetRequestRange() == nil })
}

// wrote reports whether a call that has its response went through the Raft log.
func (l *link) wrote() bool {
	return l.Call.Writes() || slices.Contains(composedWrites, l.method.Path)
}

// maybeFailResponse decides whether a flaky host's unary call loses its response.
func (l *link) maybeFailResponse() bool {
	switch {
	case l.wrote():
		l.maybeFail(unknownOutcomes)
	case l.linearized:
		l.maybeFail(readFailures)
	}
	return l.failure.err != nil
}

func (l *link) maybeFail(failures []failure) {
	if r := l.host.cluster.errorRand; l.host.flaky && r.Permille(flakyPermille) {
		l.failure = failures[r.Intn(len(failures))]
	}
}

// setLeader fails the calls that etcd would fail when a member's leader changes: writes that went
// to the old leader time out, and reads that wait for the new one are rejected.
func (se *server) setLeader(leader port.MemberID) {
	old := se.leader
	if leader == old {
		return
	}
	se.leader = leader
	for _, l := range se.links {
		switch {
		case !l.method.Unary:
			continue
		case l.awaiting == call.Propose && old != 0:
			l.failure = failure{err: rpctypes.ErrGRPCTimeoutDueToLeaderFail, timesOut: true}
		case l.awaiting == call.Linearize && leader != 0:
			l.failure = failure{err: rpctypes.ErrGRPCLeaderChanged}
		default:
			continue
		}
		l.Call.End(l.failure.err)
	}
}
