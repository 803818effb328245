package entry

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
)

// MaxTxnDepth is how many transactions may lie one within the other, the outermost included. Each
// takes two levels of protobuf messages. The innermost operation takes one more, and so does the
// request in the log. All of that must stay within the default limit of protobuf's decoder, which
// members of older builds read the log with.
const MaxTxnDepth = (protowire.DefaultRecursionLimit - 2) / 2

// ErrTxnTooDeep is CheckTxn's answer to a transaction that is deeper than MaxTxnDepth.
var ErrTxnTooDeep = status.Errorf(codes.InvalidArgument,
	"detcd: transactions are nested too deeply: use at most %d levels", MaxTxnDepth)

// CheckRange says what is wrong with a range request, whatever the state: ErrGRPCEmptyKey or ErrGRPCInvalidSortOption.
func CheckRange(r *pb.RangeRequest) error {
	if len(r.GetKey()) == 0 {
		return rpctypes.ErrGRPCEmptyKey
	}
	if _, known := pb.RangeRequest_SortOrder_name[int32(r.GetSortOrder())]; !known {
		return rpctypes.ErrGRPCInvalidSortOption
	}
	if _, known := pb.RangeRequest_SortTarget_name[int32(r.GetSortTarget())]; !known {
		return rpctypes.ErrGRPCInvalidSortOption
	}
	return nil
}

// CheckPut says what is wrong with a put request, whatever the state: ErrGRPCEmptyKey, ErrGRPCValueProvided or ErrGRPCLeaseProvided.
func CheckPut(r *pb.PutRequest) error {
	switch {
	case len(r.GetKey()) == 0:
		return rpctypes.ErrGRPCEmptyKey
	case r.GetIgnoreValue() && len(r.GetValue()) != 0:
		return rpctypes.ErrGRPCValueProvided
	case r.GetIgnoreLease() && r.GetLease() != 0:
		return rpctypes.ErrGRPCLeaseProvided
	}
	return nil
}

// CheckDeleteRange says what is wrong with a delete request, whatever the state: ErrGRPCEmptyKey.
func CheckDeleteRange(r *pb.DeleteRangeRequest) error {
	if len(r.GetKey()) == 0 {
		return rpctypes.ErrGRPCEmptyKey
	}
	return nil
}

// CheckTxn says what is wrong with a transaction, whatever the state: it has too many operations (ErrGRPCTooManyOps), a part is wrong in itself, or
// one branch would write a key twice (ErrGRPCDuplicateKey). maxOps bounds the longest list of a transaction together with the longest of the
// transaction nested in it, and so on. Whatever maxOps is, the depth is bounded (ErrTxnTooDeep).
func CheckTxn(r *pb.TxnRequest, maxOps int) error {
	if err := checkTxnParts(r, maxOps, 1); err != nil {
		return err
	}
	if _, err := checkOverlap(r.GetSuccess()); err != nil {
		return err
	}
	_, err := checkOverlap(r.GetFailure())
	return err
}

func checkTxnParts(r *pb.TxnRequest, maxOps, depth int) error {
	if depth > MaxTxnDepth {
		return ErrTxnTooDeep
	}
	ops := max(len(r.GetCompare()), len(r.GetSuccess()), len(r.GetFailure()))
	if ops > maxOps {
		return rpctypes.ErrGRPCTooManyOps
	}
	for _, c := range r.GetCompare() {
		if len(c.GetKey()) == 0 {
			return rpctypes.ErrGRPCEmptyKey
		}
	}
	for _, branch := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range branch {
			if err := checkOp(op, maxOps-ops, depth); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkOp(op *pb.RequestOp, maxOps, depth int) error {
	switch op := op.GetRequest().(type) {
	case *pb.RequestOp_RequestRange:
		return CheckRange(op.RequestRange)
	case *pb.RequestOp_RequestPut:
		return CheckPut(op.RequestPut)
	case *pb.RequestOp_RequestDeleteRange:
		return CheckDeleteRange(op.RequestDeleteRange)
	case *pb.RequestOp_RequestTxn:
		return checkTxnParts(op.RequestTxn, maxOps, depth+1)
	}
	return rpctypes.ErrGRPCKeyNotFound // an operation that is none; etcd's answer
}
