package logentry

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
)

// MaxTxnDepth is the maximum nesting depth of transactions, including the outermost one. Each
// transaction takes two levels of protobuf messages. The innermost operation takes one more, and so
// does the request in the log. The total must stay within the default recursion limit of protobuf's
// decoder, because members of older builds read the log with that limit.
const MaxTxnDepth = (protowire.DefaultRecursionLimit - 2) / 2

// ErrTxnTooDeep is returned by CheckTxn for a transaction that exceeds MaxTxnDepth.
var ErrTxnTooDeep = status.Errorf(codes.InvalidArgument,
	"detcd: transactions are nested too deeply: use at most %d levels", MaxTxnDepth)

// CheckRange validates a range request. Its errors are ErrGRPCEmptyKey and
// ErrGRPCInvalidSortOption.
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

// CheckPut validates a put request. Its errors are ErrGRPCEmptyKey, ErrGRPCValueProvided and
// ErrGRPCLeaseProvided.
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

// CheckDeleteRange validates a delete request. Its only error is ErrGRPCEmptyKey.
func CheckDeleteRange(r *pb.DeleteRangeRequest) error {
	if len(r.GetKey()) == 0 {
		return rpctypes.ErrGRPCEmptyKey
	}
	return nil
}

// CheckTxn validates a transaction. It fails if there are too many operations (ErrGRPCTooManyOps),
// if a compare or operation is invalid, or if a branch writes a key twice (ErrGRPCDuplicateKey).
//
// maxOps limits the sum, along each path of nested transactions, of each transaction's longest
// list. The depth is limited independently of maxOps (ErrTxnTooDeep).
func CheckTxn(r *pb.TxnRequest, maxOps int) error {
	if err := checkTxnParts(r, maxOps, 1); err != nil {
		return err
	}
	return checkOverlap(r)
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
		if err := checkCompare(c); err != nil {
			return err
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

var (
	errUnknownCompare = status.Error(codes.InvalidArgument,
		"detcd: a compare has an unknown target or result")
	errCompareOperand = status.Error(codes.InvalidArgument, "detcd: a compare's operand is not "+
		"that of its target: use version for VERSION (the default), create_revision for CREATE, "+
		"mod_revision for MOD, value for VALUE, or lease for LEASE")
)

// checkCompare refuses a compare that would ignore a part of its input, and so could let a write
// through. A zero operand of any kind is accepted, as it means the same as none. So is the
// value "0", with which PHP's aternos/etcd compares a version.
func checkCompare(c *pb.Compare) error {
	_, knownTarget := pb.Compare_CompareTarget_name[int32(c.GetTarget())]
	_, knownResult := pb.Compare_CompareResult_name[int32(c.GetResult())]
	switch target := c.GetTarget(); {
	case len(c.GetKey()) == 0:
		return rpctypes.ErrGRPCEmptyKey
	case !knownTarget || !knownResult:
		return errUnknownCompare
	case c.GetVersion() != 0 && target != pb.Compare_VERSION,
		c.GetCreateRevision() != 0 && target != pb.Compare_CREATE,
		c.GetModRevision() != 0 && target != pb.Compare_MOD,
		len(c.GetValue()) != 0 && string(c.GetValue()) != "0" && target != pb.Compare_VALUE,
		c.GetLease() != 0 && target != pb.Compare_LEASE:
		return errCompareOperand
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
	return rpctypes.ErrGRPCKeyNotFound // etcd's error for an empty operation
}
