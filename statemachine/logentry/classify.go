package logentry

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// IsReadOnly reports whether no branch of r, including nested ones, can write. A view can serve
// such a transaction.
func IsReadOnly(r *pb.TxnRequest) bool {
	for _, ops := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			switch o := op.GetRequest().(type) {
			case *pb.RequestOp_RequestRange:
			case *pb.RequestOp_RequestTxn:
				if !IsReadOnly(o.RequestTxn) {
					return false
				}
			default:
				return false
			}
		}
	}
	return true
}

// TxnHasPut reports whether any branch of r, including nested ones, has a put. etcd refuses such a
// transaction during a NOSPACE alarm, even if the branch with the put would not run.
func TxnHasPut(r *pb.TxnRequest) bool {
	for _, ops := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			nested := op.GetRequestTxn()
			if op.GetRequestPut() != nil || nested != nil && TxnHasPut(nested) {
				return true
			}
		}
	}
	return false
}

// ComparesValues reports whether r or a nested transaction has a value compare.
func ComparesValues(r *pb.TxnRequest) bool {
	for _, c := range r.GetCompare() {
		if c.GetTarget() == pb.Compare_VALUE {
			return true
		}
	}
	for _, ops := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			if t := op.GetRequestTxn(); t != nil && ComparesValues(t) {
				return true
			}
		}
	}
	return false
}

// IsAuth reports whether r concerns users, roles or tokens.
func IsAuth(r *pb.InternalRaftRequest) bool {
	return r.AuthEnable != nil || r.AuthDisable != nil || r.AuthStatus != nil ||
		r.Authenticate != nil || r.AuthUserAdd != nil || r.AuthUserDelete != nil ||
		r.AuthUserGet != nil || r.AuthUserChangePassword != nil || r.AuthUserGrantRole != nil ||
		r.AuthUserRevokeRole != nil || r.AuthUserList != nil || r.AuthRoleList != nil ||
		r.AuthRoleAdd != nil || r.AuthRoleDelete != nil || r.AuthRoleGet != nil ||
		r.AuthRoleGrantPermission != nil || r.AuthRoleRevokePermission != nil
}

// BelongsToSource reports whether a shadow refuses r, as only its source may execute it.
func BelongsToSource(r *pb.InternalRaftRequest) bool {
	return r.Put != nil || r.DeleteRange != nil || r.Txn != nil || r.Compaction != nil ||
		r.LeaseGrant != nil || r.LeaseRevoke != nil || r.LeaseCheckpoint != nil || IsAuth(r)
}
