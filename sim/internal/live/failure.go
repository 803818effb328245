package live

import (
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/call"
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

// injected are the failures that await a host's calls.
type injected struct {
	request, response error // for the next call, and for the next write
	drop              bool  // the next write loses its response
	flaky             bool  // any call may fail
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

// FailRequest makes the host's next unary call fail without effect. err must be a gRPC status.
func (h *Host) FailRequest(err error) error {
	return h.arm("the next request of %s fails: %s", &h.injected.request, err)
}

// FailResponse makes the host's next write take effect, and then fail. err must be a gRPC status.
func (h *Host) FailResponse(err error) error {
	return h.arm("the next write of %s takes effect and fails: %s", &h.injected.response, err)
}

func (h *Host) arm(format string, slot *error, err error) error {
	// clientv3 returns EtcdErrors, so users know those better than their gRPC counterparts.
	if e, ok := err.(rpctypes.EtcdError); ok {
		err = status.Error(e.Code(), e.Error())
	}
	s, ok := status.FromError(err)
	if !ok || err == nil {
		return fmt.Errorf("%v is not an error that a server can send: use one of package "+
			"rpctypes, or status.Error", err)
	}
	h.cluster.do(func() {
		h.cluster.emit(FaultEvent, format, h.name, s.Message())
		*slot = err
	})
	return nil
}

// rejects decides whether a call fails before it starts.
func (l *link) rejects(request proto.Message) bool {
	txn, _ := request.(*pb.TxnRequest)
	writes := slices.Contains(writeMethods, l.method.Path) || txnWrites(txn)
	switch in := &l.host.injected; {
	case !l.method.Unary:
	case in.request != nil:
		l.failure.err = in.request
		in.request = nil
	case writes && l.hasToken: // a restarted etcd member has forgotten its tokens
		l.maybeFail(append([]failure{{err: rpctypes.ErrGRPCInvalidAuthToken}}, rejections...))
	case writes:
		l.maybeFail(rejections)
	}
	return l.failure.err != nil
}

// txnWrites reports whether etcd would propose a transaction: unless it has only ranges.
func txnWrites(txn *pb.TxnRequest) bool {
	return slices.ContainsFunc(slices.Concat(txn.GetSuccess(), txn.GetFailure()),
		func(op *pb.RequestOp) bool { return op.GetRequestRange() == nil })
}

// wrote reports whether a call that has its response went through the Raft log.
func (l *link) wrote() bool {
	return l.Call.Writes() || slices.Contains(composedWrites, l.method.Path)
}

// withholds decides whether a unary call loses its response.
func (l *link) withholds() bool {
	switch in := &l.host.injected; {
	case l.wrote() && in.drop:
		in.drop = false
		l.failure.err = status.Error(codes.Unavailable, "the response is dropped")
		l.session.Flush() // other calls have their responses already
		l.session.conn.reset()
	case l.wrote() && in.response != nil:
		l.failure.err = in.response
		in.response = nil
	case l.wrote():
		l.maybeFail(unknownOutcomes)
	case l.linearized:
		l.maybeFail(readFailures)
	}
	return l.failure.err != nil
}

func (l *link) maybeFail(failures []failure) {
	if r := l.host.cluster.errorRand; l.host.injected.flaky && r.Permille(flakyPermille) {
		l.failure = failures[r.Intn(len(failures))]
	}
}

// setLeader fails the calls that etcd would fail when a member's leader changes: writes that went
// to the old leader time out, and reads that wait for the new one are rejected.
func (f *server) setLeader(leader port.MemberID) {
	old := f.leader
	if leader == old {
		return
	}
	f.leader = leader
	for _, l := range f.links {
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
