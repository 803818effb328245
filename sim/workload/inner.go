package workload

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// Inner returns a transaction with a single random operation, at a random depth. Each operation is
// thus checked alone: among several, the first refusal would hide the others.
func (g *Generator) Inner(known Known) *pb.TxnRequest {
	g.known = known
	s := g.rng
	group := s.Intn(g.mix.Groups)
	if s.Permille(500) {
		group = g.mix.Groups - 1
	}
	op := &pb.RequestOp{}
	switch s.Weighted([]int{4, 5, 2}) {
	case 0:
		op.Request = &pb.RequestOp_RequestPut{RequestPut: g.put(group)}
	case 1:
		deletion := g.deleteRange(group)
		if s.Permille(500) {
			deletion.Key = g.regularKey(group)
			deletion.RangeEnd = nil
		}
		deletion.PrevKv = s.Permille(700) // PrevKv reveals the most
		op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: deletion}
	case 2:
		op.Request = &pb.RequestOp_RequestRange{RequestRange: g.rangeRequest(group, revisionsInTxn)}
	}
	txn := g.wrapInTxn(op)
	for range s.Intn(3) {
		txn = g.wrapInTxn(&pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}})
	}
	return txn
}

// wrapInTxn returns a transaction with one operation, sometimes in the branch that is not taken.
func (g *Generator) wrapInTxn(op *pb.RequestOp) *pb.TxnRequest {
	if g.rng.Permille(200) {
		return &pb.TxnRequest{Failure: []*pb.RequestOp{op}}
	}
	return &pb.TxnRequest{Success: []*pb.RequestOp{op}}
}
