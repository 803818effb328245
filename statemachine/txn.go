package statemachine

import (
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
)

// A transaction is a tree of requests. It is walked three times:
//   - decide evaluates all compares, also nested ones, on the store as it was before the transaction;
//   - check looks for an operation of the chosen branches that must be refused. Nothing has changed yet, and every member finds the same;
//   - exec makes the changes and the reads.
//
// While an alarm for space is up, what the chosen branches store is counted before exec (reserve.go).

// txnRun is one transaction under way. before is the store before it. m is nil if it only reads, on a view.
type txnRun struct {
	m            *Machine
	before       evaluator
	wantResponse bool
	// outcomes says of each transaction whether its compares held, in the order in which a walk meets the nested ones. next is the walk's place.
	outcomes []bool
	next     int
	// pendingReads is what the answer of a transaction on a view lacks, and weight how much memory that
	// takes. unread keeps nothing more once that is above room.
	pendingReads            mvcc.PendingReads
	responseBytes, maxBytes int64
}

// maxUnreservedBytes is up to what weight a transaction keeps its lists of versions before it has asked
// for room. One that is heavier gathers them twice.
const maxUnreservedBytes = 4 << 20

// txn applies a transaction: one revision for all its changes, none if it changes nothing.
func (m *Machine) txn(before evaluator, r *pb.TxnRequest, wantResponse bool) (*pb.TxnResponse, error) {
	t := txnRun{m: m, before: before, wantResponse: wantResponse, outcomes: m.outcomesBuf[:0]}
	err := t.decide(r)
	if m.outcomesBuf = t.outcomes; err != nil {
		return nil, err
	}
	if err := t.check(r); err != nil {
		return nil, err
	}
	if err := m.chargeTxn(&t, r); err != nil {
		return nil, err
	}
	t.next = 0
	resp := t.exec(r)
	m.commit()
	if resp != nil {
		resp.Header.Revision = m.Revision()
	}
	return resp, nil
}

// txn answers a transaction that only reads; see IsReadOnly. It panics on one that writes. room is
// told how many bytes the answer takes at most, before any of it is read, and may refuse it.
func (v *View) txn(r *pb.TxnRequest, reserve func(bytes int64) error) (*pb.TxnResponse, error) {
	if !IsReadOnly(r) {
		panic("statemachine: a transaction that writes was asked of a view")
	}
	t := txnRun{before: evaluator{Reader: v.keys.Reader}, wantResponse: true, maxBytes: maxUnreservedBytes}
	if err := t.decide(r); err != nil {
		return nil, err
	}
	if err := t.check(r); err != nil {
		return nil, err
	}
	t.next = 0
	resp := t.exec(r)
	if err := reserve(t.responseBytes); err != nil {
		return nil, err
	}
	if t.responseBytes > t.maxBytes {
		t.next, t.pendingReads, t.responseBytes, t.maxBytes = 0, mvcc.PendingReads{}, 0, t.responseBytes
		resp = t.exec(r)
	}
	if _, err := t.pendingReads.Load(math.MaxInt); err != nil {
		return nil, err
	}
	resp.Header.Revision = v.Revision()
	return resp, nil
}

// branch returns the operations that the next transaction of the walk chose.
func (t *txnRun) branch(r *pb.TxnRequest) []*pb.RequestOp {
	succeeded := t.outcomes[t.next]
	t.next++
	if succeeded {
		return r.GetSuccess()
	}
	return r.GetFailure()
}

func (t *txnRun) decide(r *pb.TxnRequest) error {
	holds, err := t.before.evalCompares(r.GetCompare())
	if err != nil {
		return err
	}
	t.outcomes = append(t.outcomes, holds)
	for _, op := range t.branch(r) {
		if nested, ok := op.GetRequest().(*pb.RequestOp_RequestTxn); ok {
			if err := t.decide(nested.RequestTxn); err != nil {
				return err
			}
		}
	}
	return nil
}

// check walks from the beginning, like exec: callers reset next between the two.
func (t *txnRun) check(r *pb.TxnRequest) error {
	t.next = 0
	return t.checkOps(r)
}

var markNestedRefused = mark.Rare("a transaction is refused for what a nested one asks for")

func (t *txnRun) checkOps(r *pb.TxnRequest) (err error) {
	for _, op := range t.branch(r) {
		switch o := op.GetRequest().(type) {
		case *pb.RequestOp_RequestRange:
			err = t.before.CheckRevision(o.RequestRange.GetRevision())
		case *pb.RequestOp_RequestPut:
			err = t.m.checkPut(&t.before, o.RequestPut)
		case *pb.RequestOp_RequestTxn:
			err = t.checkOps(o.RequestTxn)
			markNestedRefused.HitIf(err != nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// exec makes the operations of the chosen branch, in order. The header of a nested answer stays empty, as in etcd. The caller fills in that of the
// outermost.
func (t *txnRun) exec(r *pb.TxnRequest) (resp *pb.TxnResponse) {
	succeeded := t.outcomes[t.next]
	ops := t.branch(r)
	if t.wantResponse {
		resp = &pb.TxnResponse{Header: &pb.ResponseHeader{}, Succeeded: succeeded}
		if len(ops) > 0 {
			resp.Responses = make([]*pb.ResponseOp, len(ops))
		}
	}
	for i, op := range ops {
		if opResp := t.execOp(op); t.wantResponse {
			resp.Responses[i] = opResp
		}
	}
	return resp
}

// execOp makes one operation; its answer is nil where none is wanted.
func (t *txnRun) execOp(op *pb.RequestOp) *pb.ResponseOp {
	resp := &pb.ResponseOp{}
	switch o := op.GetRequest().(type) {
	case *pb.RequestOp_RequestRange:
		if t.wantResponse {
			resp.Response = &pb.ResponseOp_ResponseRange{ResponseRange: t.execRange(o.RequestRange)}
		}
	case *pb.RequestOp_RequestPut:
		if put := t.m.execPut(&t.before, o.RequestPut, t.wantResponse); t.wantResponse {
			resp.Response = &pb.ResponseOp_ResponsePut{ResponsePut: put}
		}
	case *pb.RequestOp_RequestDeleteRange:
		if del := t.m.execDeleteRange(o.RequestDeleteRange, t.wantResponse); t.wantResponse {
			resp.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: del}
		}
	case *pb.RequestOp_RequestTxn:
		if nested := t.exec(o.RequestTxn); t.wantResponse {
			resp.Response = &pb.ResponseOp_ResponseTxn{ResponseTxn: nested}
		}
	}
	return resp
}

func (t *txnRun) execRange(r *pb.RangeRequest) *pb.RangeResponse {
	rd := t.before.Reader
	if t.m != nil {
		rd = t.m.keys.Reader() // sees the transaction's own changes
	}
	resp, pending, err := rd.DeferRange(r)
	if err != nil {
		panic("statemachine: a range that was checked before the transaction failed in it: " + err.Error())
	}
	if t.m != nil {
		t.m.loadOrDefer(pending)
	} else if t.responseBytes += pending.ResponseBytes(); t.responseBytes <= t.maxBytes {
		t.pendingReads.Add(pending)
	}
	return resp
}
