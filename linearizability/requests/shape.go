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

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/node/inspectpb"
)

// Limits are those that members have for requests.
type Limits struct {
	TxnOps       int
	RequestBytes int
}

const invariantValidation = "a request is refused for what is wrong with it"

// CheckShapes holds the promise that what is wrong with a request by itself, whatever the state, has it refused, and nothing else has. So none of it is ever in the log.
func CheckShapes(log []linearizability.Applied, h linearizability.History, l Limits) *linearizability.Violation {
	for i := range h {
		o := &h[i]
		errs := l.validate(o.Request)
		switch {
		case o.Outcome == linearizability.Answered && len(errs) > 0:
			return linearizability.Broken(invariantValidation, []int{i}, "op %d was carried out, and had to be refused: %s\n%s", i, rpctypes.ErrorDesc(errs[0]), describe(i, o))
		case o.Outcome == linearizability.Refused && o.Index == 0 && isValidationError(o.Err) && !containsError(errs, o.Err):
			return linearizability.Broken(invariantValidation, []int{i}, "op %d was refused, and that is not what is wrong with it\n%s", i, describe(i, o))
		}
	}
	for _, a := range log {
		if m := unwrapRequest(a.Request); m != nil {
			if errs := l.validate(m); len(errs) > 0 {
				return linearizability.Broken(invariantValidation, nil, "entry %d.%d had to be refused before it came into the log: %s: %s", a.Index, a.Position,
					rpctypes.ErrorDesc(errs[0]), linearizability.Text(m))
			}
		}
	}
	return nil
}

// isValidationError says whether an error tells of a fault of the request's shape, where the state was not asked.
func isValidationError(err error) bool {
	return err != nil && slices.Contains(validationMessages, rpctypes.ErrorDesc(err))
}

var errNegativeLimit = status.Error(codes.InvalidArgument, "detcd: a limit is negative")

var validationMessages = func() (messages []string) {
	for _, err := range []error{
		rpctypes.ErrGRPCEmptyKey, rpctypes.ErrGRPCInvalidSortOption, rpctypes.ErrGRPCValueProvided,
		rpctypes.ErrGRPCLeaseProvided, rpctypes.ErrGRPCTooManyOps, rpctypes.ErrGRPCKeyNotFound,
		rpctypes.ErrGRPCDuplicateKey, rpctypes.ErrGRPCRequestTooLarge,
		rpctypes.ErrGRPCLeaseTTLTooLarge, errNegativeLimit,
	} {
		messages = append(messages, rpctypes.ErrorDesc(err))
	}
	return messages
}()

func containsError(errs []error, err error) bool {
	return slices.ContainsFunc(errs, func(e error) bool { return err != nil && rpctypes.ErrorDesc(e) == rpctypes.ErrorDesc(err) })
}

// validate are all that is wrong with a request. Members name one of them.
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

// validateTxn looks at the parts of a transaction. room is how many operations it may have: what the transactions around it leave.
func (l Limits) validateTxn(r *pb.TxnRequest, maxOps int) (all []error) {
	longest := max(len(r.GetCompare()), len(r.GetSuccess()), len(r.GetFailure()))
	if longest > maxOps {
		all = append(all, rpctypes.ErrGRPCTooManyOps)
	}
	for _, c := range r.GetCompare() {
		if len(c.GetKey()) == 0 {
			all = append(all, rpctypes.ErrGRPCEmptyKey)
		}
	}
	unlimited := Limits{RequestBytes: math.MaxInt} // the size is that of the whole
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
			all = append(all, rpctypes.ErrGRPCKeyNotFound) // etcd's word for no operation at all
		}
	}
	return all
}

// A change is a key that a list of operations may put, or a range that it may delete.
type change struct {
	key, end []byte
	deletes  bool
	// branch has a number for each nested transaction around it: twice the place of that transaction in its list, and one more in the branch for failed compares.
	branch []int
}

// writesTwice says whether a list of operations may put a key twice, or put one and delete it, as etcd judges it. It overlooks some: a deletion of all keys from one on, and a deletion
// in a nested transaction together with a put in one that stands before it.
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

// divergence returns the first numbers in which the branches of two changes differ. -1 stands for a branch that has ended there, and both are -1 where the branches are the same.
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

// mutuallyExclusive says whether two changes never happen both: they are in the two branches of one nested transaction.
func mutuallyExclusive(a, b change) bool {
	x, y := divergence(a, b)
	return x >= 0 && y >= 0 && x != y && x/2 == y/2
}

// missedByEtcd says whether etcd does not see that a key is put and deleted: the deletion is in a nested transaction, and the put is in one before it.
func missedByEtcd(put, deletion change) bool {
	x, y := divergence(put, deletion)
	return x >= 0 && y >= 0 && x/2 < y/2
}
