package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/statemachine/mvcc"
)

// PacedView has the reads of a View whose time depends on the data. They, and the loading of their
// results, fail with Pacer.Err once they are cancelled.
type PacedView struct {
	view  *View
	pacer *mvcc.Pacer
}

// Paced returns the view's reads under p, which may be nil.
func (v *View) Paced(p *mvcc.Pacer) PacedView { return PacedView{v, p} }

func (v PacedView) reader() mvcc.Reader { return v.view.keys.Paced(v.pacer) }

// Range is like View.Range.
func (v PacedView) Range(r *pb.RangeRequest) (*mvcc.RangeResult, error) {
	if v.pacer == nil { // a get is too frequent to copy the reader
		return v.view.keys.Range(r)
	}
	rd := v.reader()
	return rd.Range(r)
}

// RangePart is like View.RangePart.
func (v PacedView) RangePart(r *pb.RangeRequest, maxBytes int) (*mvcc.RangeResult, error) {
	rd := v.reader()
	return rd.RangePart(r, maxBytes)
}

// QueueHead is like View.QueueHead, at the view's revision.
func (v PacedView) QueueHead(prefix []byte) (*mvccpb.KeyValue, error) {
	rd := v.reader()
	head := rd.QueueHead(prefix, v.view.Revision())
	return head, rd.Err()
}

// Txn is like View.TxnWithReserve.
func (v PacedView) Txn(r *pb.TxnRequest, reserve func(bytes int64) error) (*pb.TxnResponse, error) {
	return v.view.txn(r, reserve, v.pacer)
}

// HashKV is like View.HashKV.
func (v PacedView) HashKV(rev int64) (hash uint32, compactRevision int64, err error) {
	keys := v.view.keys
	keys.Reader = v.reader()
	return keys.HashKV(rev, 0)
}

// EstimateMemory is like View.EstimateMemory.
func (v PacedView) EstimateMemory(r *pb.InternalRaftRequest) (int64, error) {
	rd := v.reader()
	bytes := weigh(&rd, r)
	return bytes, rd.Err()
}
