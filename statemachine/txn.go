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
	m      *Machine
	before decider
	want   bool
	// took says of each transaction whether its compares held, in the order in which a walk meets the nested ones. next is the walk's place.
	took []bool
	next int
	// unread is what the answer of a transaction on a view lacks, and weight how much memory that
	// takes. unread keeps nothing more once that is above room.
	unread       mvcc.PendingReads
	weight, room int64
}

// unaskedBytes is up to what weight a transaction keeps its lists of versions before it has asked
// for room. One that is heavier gathers them twice.
const unaskedBytes = 4 << 20

// txn applies a transaction: one revision for all its changes, none if it changes nothing.
func (m *Machine) txn(before decider, r *pb.TxnRequest, want bool) (*pb.TxnResponse, error) {
	t := txnRun{m: m, before: before, want: want, took: m.decisions[:0]}
	err := t.decide(r)
	if m.decisions = t.took; err != nil {
		return nil, err
	}
	if err := t.check(r); err != nil {
		return nil, err
	}
	if err := m.drawTxn(&t, r); err != nil {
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
func (v *View) txn(r *pb.TxnRequest, room func(bytes int64) error) (*pb.TxnResponse, error) {
	if !IsReadOnly(r) {
		panic("statemachine: a transaction that writes was asked of a view")
	}
	t := txnRun{before: decider{Reader: v.keys.Reader}, want: true, room: unaskedBytes}
	if err := t.decide(r); err != nil {
		return nil, err
	}
	if err := t.check(r); err != nil {
		return nil, err
	}
	t.next = 0
	resp := t.exec(r)
	if err := room(t.weight); err != nil {
		return nil, err
	}
	if t.weight > t.room {
		t.next, t.unread, t.weight, t.room = 0, mvcc.PendingReads{}, 0, t.weight
		resp = t.exec(r)
	}
	if _, err := t.unread.Load(math.MaxInt); err != nil {
		return nil, err
	}
	resp.Header.Revision = v.Revision()
	return resp, nil
}

// branch returns the operations that the next transaction of the walk chose.
func (t *txnRun) branch(r *pb.TxnRequest) []*pb.RequestOp {
	took := t.took[t.next]
	t.next++
	if took {
		return r.GetSuccess()
	}
	return r.GetFailure()
}

func (t *txnRun) decide(r *pb.TxnRequest) error {
	holds, err := t.before.holdAll(r.GetCompare())
	if err != nil {
		return err
	}
	t.took = append(t.took, holds)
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
	succeeded := t.took[t.next]
	ops := t.branch(r)
	if t.want {
		resp = &pb.TxnResponse{Header: &pb.ResponseHeader{}, Succeeded: succeeded}
		if len(ops) > 0 {
			resp.Responses = make([]*pb.ResponseOp, len(ops))
		}
	}
	for i, op := range ops {
		if answer := t.execOp(op); t.want {
			resp.Responses[i] = answer
		}
	}
	return resp
}

// execOp makes one operation; its answer is nil where none is wanted.
func (t *txnRun) execOp(op *pb.RequestOp) *pb.ResponseOp {
	answer := &pb.ResponseOp{}
	switch o := op.GetRequest().(type) {
	case *pb.RequestOp_RequestRange:
		if t.want {
			answer.Response = &pb.ResponseOp_ResponseRange{ResponseRange: t.execRange(o.RequestRange)}
		}
	case *pb.RequestOp_RequestPut:
		if put := t.m.execPut(&t.before, o.RequestPut, t.want); t.want {
			answer.Response = &pb.ResponseOp_ResponsePut{ResponsePut: put}
		}
	case *pb.RequestOp_RequestDeleteRange:
		if del := t.m.execDeleteRange(o.RequestDeleteRange, t.want); t.want {
			answer.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: del}
		}
	case *pb.RequestOp_RequestTxn:
		if nested := t.exec(o.RequestTxn); t.want {
			answer.Response = &pb.ResponseOp_ResponseTxn{ResponseTxn: nested}
		}
	}
	return answer
}

func (t *txnRun) execRange(r *pb.RangeRequest) *pb.RangeResponse {
	rd := t.before.Reader
	if t.m != nil {
		rd = t.m.keys.Reader() // sees the transaction's own changes
	}
	resp, part, err := rd.DeferRange(r)
	if err != nil {
		panic("statemachine: a range that was checked before the transaction failed in it: " + err.Error())
	}
	if t.m != nil {
		t.m.answerWith(part)
	} else if t.weight += part.ResponseBytes(); t.weight <= t.room {
		t.unread.Add(part)
	}
	return resp
}
