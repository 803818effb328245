package model

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Txn executes one branch of a transaction atomically. All compares and checks, also of nested
// transactions, see the store before the transaction. Each operation sees the earlier ones' writes.
// All writes share one revision. The error is that of the first failing operation: see Put and
// Range. rpctypes.ErrGRPCNoSpace is checked last.
func (s *State) Txn(r *pb.TxnRequest) (*pb.TxnResponse, error) {
	chosen := s.chooseBranch(r)
	if err := s.checkBranch(chosen); err != nil {
		return nil, err
	}
	if err := s.chargeReserves(chosen.puts(), 0); err != nil {
		return nil, err
	}
	w := s.begin()
	defer w.end()
	resp := w.txn(chosen)
	resp.Header.Revision = w.revision()
	return resp, nil
}

// branch is a transaction whose compares have been decided.
type branch struct {
	succeeded bool
	ops       []*pb.RequestOp
	nested    map[int]*branch // by index in ops
}

// puts returns the branch's puts, including nested ones.
func (b *branch) puts() (all []*pb.PutRequest) {
	for i, op := range b.ops {
		if p := op.GetRequestPut(); p != nil {
			all = append(all, p)
		} else if b.nested[i] != nil {
			all = append(all, b.nested[i].puts()...)
		}
	}
	return all
}

func (s *State) chooseBranch(r *pb.TxnRequest) *branch {
	b := &branch{succeeded: true, ops: r.GetSuccess(), nested: map[int]*branch{}}
	for _, c := range r.GetCompare() {
		if !s.evalCompare(c) {
			b.succeeded, b.ops = false, r.GetFailure()
		}
	}
	for i, op := range b.ops {
		if t := op.GetRequestTxn(); t != nil {
			b.nested[i] = s.chooseBranch(t)
		}
	}
	return b
}

func (s *State) checkBranch(b *branch) error {
	for i, op := range b.ops {
		var err error
		switch {
		case op.GetRequestRange() != nil:
			err = s.checkRange(op.GetRequestRange())
		case op.GetRequestPut() != nil:
			err = s.checkPut(op.GetRequestPut())
		case op.GetRequestTxn() != nil:
			err = s.checkBranch(b.nested[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRange is stricter than Range: it also rejects a negative revision below the compact
// revision, which Range treats as the latest.
func (s *State) checkRange(r *pb.RangeRequest) error {
	switch {
	case r.GetRevision() == 0:
		return nil
	case r.GetRevision() > s.revision:
		return rpctypes.ErrGRPCFutureRev
	case s.unreadable(r.GetRevision()):
		return rpctypes.ErrGRPCCompacted
	}
	return nil
}

func (w *writeTxn) txn(b *branch) *pb.TxnResponse {
	resp := &pb.TxnResponse{Header: &pb.ResponseHeader{}, Succeeded: b.succeeded}
	for i, op := range b.ops {
		resp.Responses = append(resp.Responses, w.applyOp(op, b.nested[i]))
	}
	return resp
}

func (w *writeTxn) applyOp(op *pb.RequestOp, nested *branch) *pb.ResponseOp {
	switch {
	case op.GetRequestRange() != nil:
		resp, err := w.s.rangeAt(op.GetRequestRange(), w.revision())
		if err != nil {
			panic("model: a range that passed its check was refused: " + err.Error())
		}
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: resp}}
	case op.GetRequestPut() != nil:
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: w.put(op.GetRequestPut())}}
	case op.GetRequestDeleteRange() != nil:
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseDeleteRange{
			ResponseDeleteRange: w.deleteRange(op.GetRequestDeleteRange()),
		}}
	case op.GetRequestTxn() != nil:
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: w.txn(nested)}}
	}
	// An empty operation never passes validation.
	return &pb.ResponseOp{}
}

// evalCompare evaluates a compare, which every key in its range must satisfy. A missing key
// compares with all numbers 0, and fails any value compare.
func (s *State) evalCompare(c *pb.Compare) bool {
	versions := within(s.current, c.GetKey(), c.GetRangeEnd())
	if len(versions) == 0 {
		return c.GetTarget() != pb.Compare_VALUE && new(Content).Satisfies(c)
	}
	for _, v := range versions {
		if !v.Satisfies(c) {
			return false
		}
	}
	return true
}
