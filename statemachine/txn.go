package statemachine

import (
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// A transaction is a tree of requests, which is traversed three times:
//
//   - decide evaluates all compares, including nested ones, on the state before the transaction;
//   - check validates the operations of the branches taken, before anything changes;
//   - exec executes them.
//
// During a NOSPACE alarm, their puts are also charged before exec (nospacereserve.go).

// txnRun is a running transaction. before reads the state before it. m is nil on a view.
type txnRun struct {
	m            *Machine
	before       evaluator
	wantResponse bool
	// outcomes holds the result of each transaction's compares, in traversal order. next is the
	// traversal's index in it.
	outcomes []bool
	next     int
	// On a view, pendingReads complete the response, and responseBytes is their memory. Reads
	// beyond maxBytes are counted, but not queued.
	pendingReads            mvcc.PendingReads
	responseBytes, maxBytes int64
}

// maxUnreservedBytes is the largest response whose versions a transaction keeps before it has a
// reservation. A larger one collects them twice.
var maxUnreservedBytes = mark.NewThreshold("statemachine.maxUnreservedBytes", 1, 4<<20)

// txn applies a transaction. All its changes, if any, share one revision.
func (m *Machine) txn(before evaluator, r *pb.TxnRequest, wantResponse bool) (*pb.TxnResponse, error) {
	t := txnRun{m: m, before: before, wantResponse: wantResponse, outcomes: m.outcomesBuf[:0]}
	err := t.decide(r)
	m.outcomesBuf = t.outcomes
	if err != nil {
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

// txn serves a read-only transaction, and panics on any other. reserve is as for TxnWithReserve.
func (v *View) txn(
	r *pb.TxnRequest, reserve func(bytes int64) error, p *mvcc.Pacer,
) (*pb.TxnResponse, error) {
	if !logentry.IsReadOnly(r) {
		panic("statemachine: View.Txn called with a transaction that writes")
	}
	before := evaluator{Reader: v.keys.Paced(p)}
	t := txnRun{before: before, wantResponse: true, maxBytes: int64(maxUnreservedBytes.Get())}
	if err := t.decide(r); err != nil {
		return nil, err
	}
	if err := t.check(r); err != nil {
		return nil, err
	}
	t.next = 0
	resp := t.exec(r)
	if err := p.Err(); err != nil {
		return nil, err
	}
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
	return resp, p.Err()
}

// branch returns the operations that the next transaction of the traversal chose.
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

// check starts a new traversal. Callers must reset next before exec.
func (t *txnRun) check(r *pb.TxnRequest) error {
	t.next = 0
	return t.checkOps(r)
}

var markNestedRefused = mark.Rare("a transaction is rejected for an operation of a nested one")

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

// exec executes the branch taken, in order. A nested response's header stays empty, as in etcd. The
// caller fills in the outermost one.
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
		opResp := t.execOp(op)
		if t.wantResponse {
			resp.Responses[i] = opResp
		}
	}
	return resp
}

// execOp executes one operation. Its response is empty if none is wanted.
func (t *txnRun) execOp(op *pb.RequestOp) *pb.ResponseOp {
	resp := &pb.ResponseOp{}
	switch o := op.GetRequest().(type) {
	case *pb.RequestOp_RequestRange:
		if t.wantResponse {
			resp.Response = &pb.ResponseOp_ResponseRange{ResponseRange: t.execRange(o.RequestRange)}
		}
	case *pb.RequestOp_RequestPut:
		put := t.m.execPut(&t.before, o.RequestPut, t.wantResponse)
		if t.wantResponse {
			resp.Response = &pb.ResponseOp_ResponsePut{ResponsePut: put}
		}
	case *pb.RequestOp_RequestDeleteRange:
		del := t.m.execDeleteRange(o.RequestDeleteRange, t.wantResponse)
		if t.wantResponse {
			resp.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: del}
		}
	case *pb.RequestOp_RequestTxn:
		nested := t.exec(o.RequestTxn)
		if t.wantResponse {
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
	if rd.Err() != nil {
		return nil
	}
	if err != nil {
		panic("statemachine: a validated range failed in its transaction: " + err.Error())
	}
	if t.m != nil {
		t.m.loadOrDefer(pending)
		return resp
	}
	t.responseBytes += pending.ResponseBytes()
	if t.responseBytes <= t.maxBytes {
		t.pendingReads.Add(pending)
	}
	return resp
}
