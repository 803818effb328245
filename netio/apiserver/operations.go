package apiserver

import (
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// operations counts the successful key-value operations of this member's clients. etcd counts an
// operation on every member that applies it; detcd counts it only on the member that responds.
type operations struct {
	ranges, puts, deletes, txns atomic.Uint64
}

// countTxn counts a transaction as etcd does: each operation, and the transaction itself if it ran
// more than one.
func (o *operations) countTxn(r *pb.TxnResponse) {
	if o.countOps(r) > 1 {
		o.txns.Add(1)
	}
}

func (o *operations) countOps(r *pb.TxnResponse) (sum int) {
	for _, op := range r.GetResponses() {
		switch op := op.GetResponse().(type) {
		case *pb.ResponseOp_ResponseRange:
			o.ranges.Add(1)
		case *pb.ResponseOp_ResponsePut:
			o.puts.Add(1)
		case *pb.ResponseOp_ResponseDeleteRange:
			o.deletes.Add(1)
		case *pb.ResponseOp_ResponseTxn:
			sum += o.countOps(op.ResponseTxn) - 1
		}
		sum++
	}
	return sum
}
