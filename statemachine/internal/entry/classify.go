package entry

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// IsReadOnly says that no branch of r, nested ones included, can change anything, so that a view can answer it.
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

// TxnHasPut says whether a branch of the transaction, or of one nested in it, has a put. When space is out etcd refuses such a transaction, also if the
// branch with the put would not run.
func TxnHasPut(r *pb.TxnRequest) bool {
	for _, ops := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			if op.GetRequestPut() != nil || op.GetRequestTxn() != nil && TxnHasPut(op.GetRequestTxn()) {
				return true
			}
		}
	}
	return false
}

// ComparesValues says whether a transaction, or one nested in it, compares values.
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

// IsAuth says that r is about users, roles or tokens.
func IsAuth(r *pb.InternalRaftRequest) bool {
	return r.AuthEnable != nil || r.AuthDisable != nil || r.AuthStatus != nil || r.Authenticate != nil ||
		r.AuthUserAdd != nil || r.AuthUserDelete != nil || r.AuthUserGet != nil || r.AuthUserChangePassword != nil ||
		r.AuthUserGrantRole != nil || r.AuthUserRevokeRole != nil || r.AuthUserList != nil || r.AuthRoleList != nil ||
		r.AuthRoleAdd != nil || r.AuthRoleDelete != nil || r.AuthRoleGet != nil ||
		r.AuthRoleGrantPermission != nil || r.AuthRoleRevokePermission != nil
}

// BelongsToSource says whether a request is one that a shadow refuses.
func BelongsToSource(r *pb.InternalRaftRequest) bool {
	return r.Put != nil || r.DeleteRange != nil || r.Txn != nil || r.Compaction != nil ||
		r.LeaseGrant != nil || r.LeaseRevoke != nil || r.LeaseCheckpoint != nil || IsAuth(r)
}
