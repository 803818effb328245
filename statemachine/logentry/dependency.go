package logentry

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// Dependency is a part of a request that depends on stored values: a value compare, or a put with
// ignore_value.
type Dependency struct {
	Key, End []byte      // as key and range_end in the API
	Compare  *pb.Compare // nil for a put
}

// MayReadLarge reports whether the dependency may require reading a value of largeSize bytes or
// more. An equality compare with a small value does not, because the sizes already differ.
func (d Dependency) MayReadLarge(largeSize int) bool {
	return d.Compare == nil || !IsEquality(d.Compare) || len(d.Compare.GetValue()) >= largeSize
}

// IsEquality reports whether c tests for equality or inequality, and not for order.
func IsEquality(c *pb.Compare) bool {
	return c.GetResult() == pb.Compare_EQUAL || c.GetResult() == pb.Compare_NOT_EQUAL
}

// VisitDependencies calls f with each dependency of r, in all branches.
func VisitDependencies(r *pb.InternalRaftRequest, f func(Dependency)) {
	if r.GetPut().GetIgnoreValue() {
		f(Dependency{Key: r.Put.Key})
	} else if r.GetPut() == nil && r.GetTxn() != nil {
		visitTxnDependencies(r.Txn, f)
	}
}

func visitTxnDependencies(r *pb.TxnRequest, f func(Dependency)) {
	for _, c := range r.GetCompare() {
		if c.GetTarget() == pb.Compare_VALUE {
			f(Dependency{Key: c.Key, End: c.RangeEnd, Compare: c})
		}
	}
	for _, ops := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			if put := op.GetRequestPut(); put.GetIgnoreValue() {
				f(Dependency{Key: put.Key})
			} else if nested := op.GetRequestTxn(); nested != nil {
				visitTxnDependencies(nested, f)
			}
		}
	}
}
