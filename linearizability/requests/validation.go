package requests

import (
	"bytes"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/inspectpb"
)

// Limits are the members' request limits.
type Limits struct {
	TxnOps       int
	RequestBytes int
}

const invariantValidation = "a request is refused for what is wrong with it"

// CheckValidation checks stateless validation: exactly the invalid requests fail it, with a
// matching error, and none reaches the log.
func CheckValidation(log []observed.Applied, h observed.History, l Limits) *observed.Violation {
	for i := range h {
		o := &h[i]
		errs := l.validate(o.Request)
		switch {
		case o.Outcome == observed.Succeeded && len(errs) > 0:
			return observed.NewViolation(invariantValidation, []int{i}, "op %d succeeded, but is invalid: %s\n%s", i, rpctypes.ErrorDesc(errs[0]), describe(i, o))
		case o.Outcome == observed.Rejected && o.Index == 0 && isValidationError(o.Err) && !containsError(errs, o.Err):
			return observed.NewViolation(invariantValidation, []int{i}, "op %d failed with a validation error that does not apply to it\n%s", i, describe(i, o))
		}
	}
	for _, a := range log {
		if m := unwrapRequest(a.Request); m != nil {
			if errs := l.validate(m); len(errs) > 0 {
				return observed.NewViolation(invariantValidation, nil, "entry %d.%d is invalid, and should not have reached the log: %s: %s", a.Index, a.Position,
					rpctypes.ErrorDesc(errs[0]), observed.FormatMessage(m))
			}
		}
	}
	return nil
}

// isValidationError reports whether err is one that stateless validation returns.
func isValidationError(err error) bool {
	return err != nil && slices.Contains(validationMessages, rpctypes.ErrorDesc(err))
}

var (
	errNegativeLimit  = status.Error(codes.InvalidArgument, "detcd: a limit is negative")
	errUnknownCompare = status.Error(codes.InvalidArgument,
		"detcd: a compare has an unknown target or result")
	errCompareOperand = status.Error(codes.InvalidArgument, "detcd: a compare's operand is not "+
		"that of its target: use version for VERSION (the default), create_revision for CREATE, "+
		"mod_revision for MOD, value for VALUE, or lease for LEASE")
)

var validationMessages = func() (messages []string) {
	for _, err := range []error{
		rpctypes.ErrGRPCEmptyKey, rpctypes.ErrGRPCInvalidSortOption, rpctypes.ErrGRPCValueProvided,
		rpctypes.ErrGRPCLeaseProvided, rpctypes.ErrGRPCTooManyOps, rpctypes.ErrGRPCKeyNotFound,
		rpctypes.ErrGRPCDuplicateKey, rpctypes.ErrGRPCRequestTooLarge,
		rpctypes.ErrGRPCLeaseTTLTooLarge, errNegativeLimit, errUnknownCompare, errCompareOperand,
	} {
		messages = append(messages, rpctypes.ErrorDesc(err))
	}
	return messages
}()

func containsError(errs []error, err error) bool {
	return slices.ContainsFunc(errs, func(e error) bool { return err != nil && rpctypes.ErrorDesc(e) == rpctypes.ErrorDesc(err) })
}

// validate returns all validation errors of a request. A member reports one of them.
func (l Limits) validate(m proto.Message) (all []error) {
	addIf := func(invalid bool, err error) {
		if invalid {
			all = append(all, err)
		}
	}
	switch r := m.(type) {
	case *pb.RangeRequest:
		addIf(len(r.GetKey()) == 0, rpctypes.ErrGRPCEmptyKey)
		addIf(r.GetSortOrder() > pb.RangeRequest_DESCEND || r.GetSortTarget() > pb.RangeRequest_VALUE, rpctypes.ErrGRPCInvalidSortOption)
	case *pb.PutRequest:
		addIf(len(r.GetKey()) == 0, rpctypes.ErrGRPCEmptyKey)
		addIf(r.GetIgnoreValue() && len(r.GetValue()) > 0, rpctypes.ErrGRPCValueProvided)
		addIf(r.GetIgnoreLease() && r.GetLease() != 0, rpctypes.ErrGRPCLeaseProvided)
	case *pb.DeleteRangeRequest:
		addIf(len(r.GetKey()) == 0, rpctypes.ErrGRPCEmptyKey)
	case *inspectpb.HistoryRequest:
		addIf(len(r.GetKey()) == 0, rpctypes.ErrGRPCEmptyKey)
	case *inspectpb.UsageRequest:
		addIf(r.GetParts() < 0 || r.GetLargest() < 0, errNegativeLimit)
	case *inspectpb.FindRequest:
		addIf(r.GetLimit() < 0, errNegativeLimit)
	case *pb.LeaseGrantRequest:
		const maxLeaseTTL = 9_000_000_000 // seconds
		addIf(r.GetTTL() > maxLeaseTTL, rpctypes.ErrGRPCLeaseTTLTooLarge)
	case *pb.TxnRequest:
		all = l.validateTxn(r, l.TxnOps)
		addIf(writesTwice(r.GetSuccess()) || writesTwice(r.GetFailure()), rpctypes.ErrGRPCDuplicateKey)
	}
	if in := wrapRequest(m); in != nil {
		addIf(proto.Size(in) > l.RequestBytes, rpctypes.ErrGRPCRequestTooLarge)
	}
	return all
}

// validateTxn validates a transaction's parts. maxOps is the limit that the enclosing transactions
// leave.
func (l Limits) validateTxn(r *pb.TxnRequest, maxOps int) (all []error) {
	longest := max(len(r.GetCompare()), len(r.GetSuccess()), len(r.GetFailure()))
	if longest > maxOps {
		all = append(all, rpctypes.ErrGRPCTooManyOps)
	}
	for _, c := range r.GetCompare() {
		if len(c.GetKey()) == 0 {
			all = append(all, rpctypes.ErrGRPCEmptyKey)
		}
		if c.GetTarget() > pb.Compare_LEASE || c.GetResult() > pb.Compare_NOT_EQUAL {
			all = append(all, errUnknownCompare)
		}
		if ignoresOperand(c) {
			all = append(all, errCompareOperand)
		}
	}
	unlimited := Limits{RequestBytes: math.MaxInt} // the size limit applies to the whole request
	for _, op := range slices.Concat(r.GetSuccess(), r.GetFailure()) {
		switch {
		case op.GetRequestRange() != nil:
			all = append(all, unlimited.validate(op.GetRequestRange())...)
		case op.GetRequestPut() != nil:
			all = append(all, unlimited.validate(op.GetRequestPut())...)
		case op.GetRequestDeleteRange() != nil:
			all = append(all, unlimited.validate(op.GetRequestDeleteRange())...)
		case op.GetRequestTxn() != nil:
			all = append(all, l.validateTxn(op.GetRequestTxn(), maxOps-longest)...)
		default:
			all = append(all, rpctypes.ErrGRPCKeyNotFound) // etcd's error for an empty operation
		}
	}
	return all
}

// ignoresOperand reports whether a compare has a non-zero operand that its target does not read.
// The value "0" counts as zero.
func ignoresOperand(c *pb.Compare) bool {
	operands := []int64{
		pb.Compare_VERSION: c.GetVersion(), pb.Compare_CREATE: c.GetCreateRevision(),
		pb.Compare_MOD: c.GetModRevision(), pb.Compare_VALUE: int64(len(c.GetValue())),
		pb.Compare_LEASE: c.GetLease(),
	}
	given := slices.IndexFunc(operands, func(n int64) bool { return n != 0 })
	return given >= 0 && given != int(c.GetTarget()) && string(c.GetValue()) != "0"
}

// A change is a key that a list of operations may put, or a range that it may delete.
type change struct {
	key, end []byte
	deletes  bool
	// branch has a number for each enclosing nested transaction: twice its index in its list, plus
	// one in the failure branch.
	branch []int
}

// writesTwice reports whether etcd finds that ops may put a key twice, or put and delete it. etcd
// misses open-ended deletes, and the cases of missedByEtcd.
func writesTwice(ops []*pb.RequestOp) bool {
	all := changesOf(ops, nil)
	for i, a := range all {
		for j, b := range all {
			if i == j || a.deletes || mutuallyExclusive(a, b) {
				continue
			}
			if !b.deletes {
				if bytes.Equal(a.key, b.key) {
					return true
				}
				continue
			}
			covered := bytes.Equal(a.key, b.key) && len(b.end) == 0 || len(b.end) > 0 && bytes.Compare(b.key, a.key) <= 0 && bytes.Compare(a.key, b.end) < 0
			if covered && !missedByEtcd(a, b) {
				return true
			}
		}
	}
	return false
}

func changesOf(ops []*pb.RequestOp, branch []int) (all []change) {
	for i, op := range ops {
		switch {
		case op.GetRequestPut() != nil:
			all = append(all, change{key: op.GetRequestPut().GetKey(), branch: branch})
		case op.GetRequestDeleteRange() != nil:
			all = append(all, change{key: op.GetRequestDeleteRange().GetKey(), end: op.GetRequestDeleteRange().GetRangeEnd(), deletes: true, branch: branch})
		case op.GetRequestTxn() != nil:
			all = append(all, changesOf(op.GetRequestTxn().GetSuccess(), append(slices.Clone(branch), 2*i))...)
			all = append(all, changesOf(op.GetRequestTxn().GetFailure(), append(slices.Clone(branch), 2*i+1))...)
		}
	}
	return all
}

// divergence returns the first differing branch numbers of two changes, with -1 for a path that has
// ended. Both are -1 for equal paths.
func divergence(a, b change) (x, y int) {
	for i := range max(len(a.branch), len(b.branch)) {
		x, y = -1, -1
		if i < len(a.branch) {
			x = a.branch[i]
		}
		if i < len(b.branch) {
			y = b.branch[i]
		}
		if x != y {
			return x, y
		}
	}
	return -1, -1
}

// mutuallyExclusive reports whether two changes are in opposite branches of one nested transaction.
func mutuallyExclusive(a, b change) bool {
	x, y := divergence(a, b)
	return x >= 0 && y >= 0 && x != y && x/2 == y/2
}

// missedByEtcd reports whether etcd misses the conflict: the deletion is in a nested transaction,
// and the put in an earlier one.
func missedByEtcd(put, deletion change) bool {
	x, y := divergence(put, deletion)
	return x >= 0 && y >= 0 && x/2 < y/2
}
