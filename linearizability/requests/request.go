// Package requests holds the promises of reads and writes: linearizability, by the committed log and by search, and revisions.
//
// CheckWitness uses what members say of where in the log a request took effect, and judges answers in full. CheckPorcupine does not use that: it
// searches for an order that explains the answers. Settle and WithServed tell it what else the log knows. CheckRevisions looks at
// headers only.
package requests

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/node/inspectpb"
)

// wrapRequest is a write as it stands in the log, nil for a request that only reads.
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

// mayWrite says whether a request may write, so that it stands in the log.
func mayWrite(m proto.Message) bool {
	switch r := m.(type) {
	case *pb.PutRequest, *pb.DeleteRangeRequest, *pb.CompactionRequest, *pb.LeaseGrantRequest, *pb.LeaseRevokeRequest, *pb.AlarmRequest:
		return true
	case *pb.TxnRequest:
		return !isReadOnly(r)
	}
	return isAuthWrite(m)
}

// Writes says whether a request may write. Only then it stands in the log.
func Writes(m proto.Message) bool { return mayWrite(m) }

// isReadOnly says whether a transaction can write nothing.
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

// mayBeStale says whether some older state is good enough for a request. By etcd's rule that is so for a transaction that has nothing but serializable
// ranges, or nothing at all. A transaction with another one inside must be up to date, whatever the inner one holds.
func mayBeStale(m proto.Message) bool {
	switch r := m.(type) {
	case *pb.RangeRequest:
		return r.GetSerializable()
	case *pb.StatusRequest, *pb.HashRequest, *pb.HashKVRequest,
		*inspectpb.UsageRequest, *inspectpb.FindRequest, *inspectpb.ActivityRequest, *inspectpb.ReportRequest:
		return true // one member's own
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

// headerOf returns an answer's header, nil if it has none.
func headerOf(m proto.Message) *pb.ResponseHeader {
	if h, ok := m.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		return h.GetHeader()
	}
	return nil
}

// describe tells an operation in one line.
func describe(i int, o *linearizability.Operation) string {
	result := o.Outcome.String()
	switch {
	case o.Outcome == linearizability.Answered:
		result = linearizability.Text(o.Response)
	case o.Err != nil:
		result += ": " + rpctypes.ErrorDesc(o.Err)
	}
	if o.Return != linearizability.Never {
		result += ", at " + linearizability.Clock(o.Return)
	}
	at := ""
	switch {
	case o.Index > 0 && mayWrite(o.Request):
		at = fmt.Sprintf(" (entry %d.%d)", o.Index, o.Position)
	case o.Index > 0:
		at = fmt.Sprintf(" (from the state after entry %d)", o.Index)
	}
	return fmt.Sprintf("  op %d: client %d asks member %x at %s: %s → %s%s",
		i, o.Client, o.Member, linearizability.Clock(o.Call), linearizability.Text(o.Request), result, at)
}

// unwrapRequest is the client's request inside one of the log's; nil if it is none that a client makes.
func unwrapRequest(r *pb.InternalRaftRequest) proto.Message {
	if m := model.InLog(r); m != nil {
		return m
	}
	return unwrapAuthWrite(r)
}

// isClientOnly says whether only a client can have made a request. Leases are revoked by members too, when they expire, and alarms are raised by them, when
// there is no space.
func isClientOnly(r *pb.InternalRaftRequest) bool {
	return unwrapRequest(r) != nil && r.GetLeaseRevoke() == nil && r.GetAlarm().GetAction() != pb.AlarmRequest_ACTIVATE
}

// leaseIDs are those that clients chose for their leases.
type leaseIDs map[int64]bool

func clientLeaseIDs(h linearizability.History) leaseIDs {
	clientIDs := make(leaseIDs)
	for i := range h {
		if r, ok := h[i].Request.(*pb.LeaseGrantRequest); ok && r.GetID() != 0 {
			clientIDs[r.GetID()] = true
		}
	}
	return clientIDs
}

// loggedRequestKey is the requestKey of the request that a client may have made to get this into the log. The two can differ: a member gives a lease its id.
func (clientIDs leaseIDs) loggedRequestKey(r *pb.InternalRaftRequest) string {
	if g := r.GetLeaseGrant(); g != nil && !clientIDs[g.GetID()] {
		r = &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{}}
	}
	return requestKey(r)
}

// requestKey is a text that equal requests share, and no others. Grants of leases are equal if their ids are: members may grant a longer TTL than was
// asked for.
func requestKey(r *pb.InternalRaftRequest) string {
	if r = withoutSecrets(r); r.Header != nil || r.ID != 0 || r.LeaseGrant != nil {
		r = proto.CloneOf(r)
		r.Header, r.ID = nil, 0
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
