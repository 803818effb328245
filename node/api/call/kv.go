package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// RangeResponse is a range response that is not yet a message, so a transport can write the stored
// bytes directly. It stays valid after its view is released. The values of a large range may still
// be compressed (RangeResult.Packed).
type RangeResponse struct {
	Header *pb.ResponseHeader
	Result *mvcc.RangeResult
}

// Response returns the protobuf message. A packed result needs RangeResult.Unpack first.
func (a RangeResponse) Response() *pb.RangeResponse {
	r := a.Result.Response()
	r.Header = a.Header
	return r
}

// Range reads keys (KV.Range): linearized, unless it is serializable.
var Range = Unary[*pb.RangeRequest, RangeResponse]{
	Method: pb.KV_Range_FullMethodName, ServedByLearners: (*pb.RangeRequest).GetSerializable, HasPriority: isHealthCheck,
	Begin: func(_ Limits, r *pb.RangeRequest) (Step, error) {
		if err := logentry.CheckRange(r); err != nil {
			return Step{}, err
		}
		return Step{Need: Need{Kind: readKind(r.GetSerializable())}}, nil
	},
	Authorize: authorizeRange, EstimateCost: estimateRange,
	Finish: func(r *pb.RangeRequest, o Outcome) (RangeResponse, error) {
		result, err := o.paced().Range(r)
		if err == nil {
			err = o.loadValues(result)
		}
		if err != nil {
			return RangeResponse{}, err
		}
		return RangeResponse{Header: newHeader(o.Status, o.View.Revision()), Result: result}, nil
	},
}

// loadValues loads a result's values. Those of a large range stay compressed until they are sent.
func (o *Outcome) loadValues(result *mvcc.RangeResult) error {
	packed := result.Len() > 1 && result.Size() >= o.Limits.largeResponseBytes()
	if err := o.reservation.reserveRange(result, true, packed); err != nil {
		return err
	}
	if packed {
		return result.LoadPacked()
	}
	return result.Load()
}

func authorizeRange(a statemachine.Access, r *pb.RangeRequest) error {
	return a.Read(r.GetKey(), r.GetRangeEnd())
}

// Put stores one key (KV.Put).
var Put = Unary[*pb.PutRequest, *pb.PutResponse]{
	Method: pb.KV_Put_FullMethodName, EstimateCost: estimatePut,
	Begin: func(l Limits, r *pb.PutRequest) (Step, error) {
		if err := logentry.CheckPut(r); err != nil {
			return Step{}, err
		}
		return propose(l, &pb.InternalRaftRequest{Put: r})
	},
	Finish: func(_ *pb.PutRequest, o Outcome) (*pb.PutResponse, error) {
		resp := o.Applied.Response.(*pb.PutResponse)
		fillHeader(resp.GetHeader(), o.Status)
		return resp, nil
	},
}

// DeleteRange removes keys (KV.DeleteRange).
var DeleteRange = Unary[*pb.DeleteRangeRequest, *pb.DeleteRangeResponse]{
	Method: pb.KV_DeleteRange_FullMethodName, EstimateCost: estimateDelete,
	Begin: func(l Limits, r *pb.DeleteRangeRequest) (Step, error) {
		if err := logentry.CheckDeleteRange(r); err != nil {
			return Step{}, err
		}
		return propose(l, &pb.InternalRaftRequest{DeleteRange: r})
	},
	Finish: func(_ *pb.DeleteRangeRequest, o Outcome) (*pb.DeleteRangeResponse, error) {
		resp := o.Applied.Response.(*pb.DeleteRangeResponse)
		fillHeader(resp.GetHeader(), o.Status)
		return resp, nil
	},
}

// Txn atomically compares, and then reads or writes (KV.Txn). A read-only transaction reads a view.
var Txn = Unary[*pb.TxnRequest, *pb.TxnResponse]{
	Method: pb.KV_Txn_FullMethodName, EstimateCost: estimateTxn,
	Begin: func(l Limits, r *pb.TxnRequest) (Step, error) {
		if err := logentry.CheckTxn(r, l.MaxTxnOps); err != nil {
			return Step{}, err
		}
		if logentry.IsReadOnly(r) {
			return Step{Need: Need{Kind: readKind(isTxnSerializable(r))}}, nil
		}
		return propose(l, &pb.InternalRaftRequest{Txn: r})
	},
	Authorize: func(a statemachine.Access, r *pb.TxnRequest) error { return a.Txn(r) },
	Finish: func(r *pb.TxnRequest, o Outcome) (*pb.TxnResponse, error) {
		if o.View == nil {
			resp := o.Applied.Response.(*pb.TxnResponse)
			fillHeader(resp.GetHeader(), o.Status)
			return resp, nil
		}
		resp, err := o.paced().Txn(r, o.reservation.reserveMessage)
		if err != nil {
			return nil, err
		}
		fillHeader(resp.GetHeader(), o.Status)
		return resp, nil
	},
}

// Compact discards revision history (KV.Compact). Compacted revisions are unreadable once the entry
// is applied. Their memory is freed later, in small steps. A physical compaction responds only
// after that.
var Compact = Unary[*pb.CompactionRequest, *pb.CompactionResponse]{
	Method: pb.KV_Compact_FullMethodName, HasPriority: alwaysPriority[*pb.CompactionRequest],
	Begin: func(l Limits, r *pb.CompactionRequest) (Step, error) {
		return propose(l, &pb.InternalRaftRequest{Compaction: r})
	},
	Finish: func(_ *pb.CompactionRequest, o Outcome) (*pb.CompactionResponse, error) {
		resp := o.Applied.Response.(*pb.CompactionResponse)
		fillHeader(resp.GetHeader(), o.Status)
		return resp, nil
	},
}

// readKind returns the route of a read.
func readKind(serializable bool) Kind {
	if serializable {
		return Work
	}
	return Linearize
}

func propose(l Limits, r *pb.InternalRaftRequest) (Step, error) {
	if logentry.RequestSize(r) > l.MaxRequestBytes {
		return Step{}, rpctypes.ErrGRPCRequestTooLarge
	}
	values, ranged := statemachine.MaxValueLoads(r)
	return Step{Need: Need{Kind: Propose, Request: r}, loadsValues: values > 0, loadsManyValues: ranged || values > maxBriefValues, ranged: ranged}, nil
}

// isTxnSerializable reports whether a read-only transaction may read a stale view. One with a
// nested transaction may not: etcd proposes those, so clients expect no stale response.
func isTxnSerializable(r *pb.TxnRequest) bool {
	for _, ops := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			if !op.GetRequestRange().GetSerializable() {
				return false
			}
		}
	}
	return true
}
