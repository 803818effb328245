// Package requests checks reads and writes: linearizability, by the committed log and by search,
// and revisions.
//
// CheckWitness uses the log positions that members report, and checks whole responses.
// CheckPorcupine instead searches for an order that explains the responses; WithMemberWrites
// gives it the members' own writes from the log. CheckRevisions reads only headers.
package requests

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/inspectpb"
)

// wrapRequest returns a write in its logged form, or nil for a read.
func wrapRequest(m proto.Message) *pb.InternalRaftRequest {
	if !mayWrite(m) {
		return nil
	}
	switch r := m.(type) {
	case *pb.PutRequest:
		return &pb.InternalRaftRequest{Put: r}
	case *pb.DeleteRangeRequest:
		return &pb.InternalRaftRequest{DeleteRange: r}
	case *pb.CompactionRequest:
		return &pb.InternalRaftRequest{Compaction: r}
	case *pb.LeaseGrantRequest:
		return &pb.InternalRaftRequest{LeaseGrant: r}
	case *pb.LeaseRevokeRequest:
		return &pb.InternalRaftRequest{LeaseRevoke: r}
	case *pb.AlarmRequest:
		return &pb.InternalRaftRequest{Alarm: r}
	case *pb.TxnRequest:
		return &pb.InternalRaftRequest{Txn: r}
	}
	return wrapAuthWrite(m)
}

func mayWrite(m proto.Message) bool {
	switch r := m.(type) {
	case *pb.PutRequest, *pb.DeleteRangeRequest, *pb.CompactionRequest, *pb.LeaseGrantRequest, *pb.LeaseRevokeRequest, *pb.AlarmRequest:
		return true
	case *pb.TxnRequest:
		return !isReadOnly(r)
	}
	return isAuthWrite(m)
}

// MayWrite reports whether a request may write. Only such requests are logged.
func MayWrite(m proto.Message) bool { return mayWrite(m) }

// isReadOnly reports whether a transaction has no write in any branch.
func isReadOnly(r *pb.TxnRequest) bool {
	for _, ops := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			if op.GetRequestRange() == nil && (op.GetRequestTxn() == nil || !isReadOnly(op.GetRequestTxn())) {
				return false
			}
		}
	}
	return true
}

// mayBeStale reports whether a request may be served from an older state. In etcd, that includes a
// transaction that is empty or has only serializable ranges. A nested transaction always makes it
// linearizable.
func mayBeStale(m proto.Message) bool {
	switch r := m.(type) {
	case *pb.RangeRequest:
		return r.GetSerializable()
	case *pb.StatusRequest, *pb.HashRequest, *pb.HashKVRequest,
		*inspectpb.UsageRequest, *inspectpb.FindRequest, *inspectpb.ActivityRequest, *inspectpb.ReportRequest:
		return true // served locally
	case *pb.MemberListRequest:
		return !r.GetLinearizable()
	case *pb.TxnRequest:
		for _, ops := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
			for _, op := range ops {
				if !op.GetRequestRange().GetSerializable() {
					return false
				}
			}
		}
		return true
	}
	return false
}

// headerOf returns a response's header, or nil.
func headerOf(m proto.Message) *pb.ResponseHeader {
	if h, ok := m.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		return h.GetHeader()
	}
	return nil
}

// describe formats an operation as one line.
func describe(i int, o *observed.Operation) string {
	result := o.Outcome.String()
	switch {
	case o.Outcome == observed.Succeeded:
		result = observed.FormatMessage(o.Response)
	case o.Err != nil:
		result += ": " + rpctypes.ErrorDesc(o.Err)
	}
	if o.Return != observed.Never {
		result += ", at " + observed.FormatTime(o.Return)
	}
	position := ""
	switch {
	case o.Index > 0 && mayWrite(o.Request):
		position = fmt.Sprintf(" (entry %d.%d)", o.Index, o.Position)
	case o.Index > 0:
		position = fmt.Sprintf(" (from the state after entry %d)", o.Index)
	}
	return fmt.Sprintf("  op %d: client %d calls member %x at %s: %s → %s%s",
		i, o.Client, o.Member, observed.FormatTime(o.Call), observed.FormatMessage(o.Request), result, position)
}

// unwrapRequest returns the client request inside a logged one, or nil.
func unwrapRequest(r *pb.InternalRaftRequest) proto.Message {
	if m := model.ClientRequest(r); m != nil {
		return m
	}
	return unwrapAuthWrite(r)
}

// isClientOnly reports whether only a client can have made a request. Members also revoke expired
// leases and raise NOSPACE alarms.
func isClientOnly(r *pb.InternalRaftRequest) bool {
	return unwrapRequest(r) != nil && r.GetLeaseRevoke() == nil && r.GetAlarm().GetAction() != pb.AlarmRequest_ACTIVATE
}

// leaseIDs are the lease ids that clients chose.
type leaseIDs map[int64]bool

func clientLeaseIDs(h observed.History) leaseIDs {
	clientIDs := make(leaseIDs)
	for i := range h {
		if r, ok := h[i].Request.(*pb.LeaseGrantRequest); ok && r.GetID() != 0 {
			clientIDs[r.GetID()] = true
		}
	}
	return clientIDs
}

// loggedRequestKey returns the requestKey of the client request behind a logged one. They differ if
// a member chose the lease id.
func (clientIDs leaseIDs) loggedRequestKey(r *pb.InternalRaftRequest) string {
	if g := r.GetLeaseGrant(); g != nil && !clientIDs[g.GetID()] {
		r = &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{}}
	}
	return requestKey(r)
}

// requestKey returns a string that only equal requests share. Lease grants are compared by id, as
// members may raise the TTL.
func requestKey(r *pb.InternalRaftRequest) string {
	if r = withoutSecrets(r); r.Header != nil || r.ID != 0 || r.LeaseGrant != nil {
		r = proto.CloneOf(r)
		r.Header = nil
		r.ID = 0
		if g := r.GetLeaseGrant(); g != nil {
			g.TTL = 0
		}
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(r)
	if err != nil {
		panic("linearizability: a request can't be encoded: " + err.Error())
	}
	return string(b)
}
