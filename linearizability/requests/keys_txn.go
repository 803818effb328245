package requests

import (
	"bytes"
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// txn returns the states that a transaction may lead to from k. Its compares see before, the state
// at the outermost transaction's start.
func txn(before, k keys, r *pb.TxnRequest, resp *pb.TxnResponse) []keys {
	verdict := evalCompares(before, r.GetCompare())
	var next []keys
	for _, succeeded := range []bool{true, false} {
		if verdict != maybe && (verdict == yes) != succeeded || resp != nil && resp.GetSucceeded() != succeeded {
			continue
		}
		ops := r.GetFailure()
		if succeeded {
			ops = r.GetSuccess()
		}
		if resp != nil && len(resp.GetResponses()) != len(ops) {
			continue
		}
		states := []keys{k}
		for i, op := range ops {
			var opResp *pb.ResponseOp
			if resp != nil {
				opResp = resp.GetResponses()[i]
			}
			var after []keys
			for _, s := range states {
				after = append(after, txnOp(before, s, op, opResp)...)
			}
			states = after
		}
		next = append(next, states...)
	}
	return next
}

func txnOp(before, k keys, op *pb.RequestOp, opResp *pb.ResponseOp) []keys {
	switch {
	case op.GetRequestRange() != nil:
		r := op.GetRequestRange()
		if opResp == nil || r.GetRevision() > 0 || rangeMatches(k, r, opResp.GetResponseRange()) {
			return []keys{k}
		}
	case op.GetRequestPut() != nil:
		if to, ok := put(before, k, op.GetRequestPut(), opResp.GetResponsePut()); ok {
			return []keys{to}
		}
	case op.GetRequestDeleteRange() != nil:
		if to, ok := deleteRange(k, op.GetRequestDeleteRange(), opResp.GetResponseDeleteRange()); ok {
			return []keys{to}
		}
	case op.GetRequestTxn() != nil:
		return txn(before, k, op.GetRequestTxn(), opResp.GetResponseTxn())
	}
	return nil
}

type tristate uint8

const (
	no tristate = iota
	yes
	maybe // depends on a revision
)

func evalCompares(k keys, compares []*pb.Compare) tristate {
	all := yes
	for _, c := range compares {
		in := k.within(c.GetKey(), c.GetRangeEnd())
		if len(in) == 0 {
			if c.GetTarget() == pb.Compare_VALUE {
				return no
			}
			in = keys{{}}
		}
		for _, kv := range in {
			switch evalCompare(kv, c) {
			case no:
				return no
			case maybe:
				all = maybe
			}
		}
	}
	return all
}

func evalCompare(kv key, c *pb.Compare) tristate {
	var order int
	revision := func(operand int64) (known bool) {
		switch {
		case kv.version == 0:
			order = cmp.Compare(0, operand)
		case operand <= 1: // the first revision that a write can have is 2
			order = 1
		default:
			return false
		}
		return true
	}
	switch c.GetTarget() {
	case pb.Compare_VALUE:
		order = bytes.Compare(kv.value, c.GetValue())
	case pb.Compare_VERSION:
		order = cmp.Compare(kv.version, c.GetVersion())
	case pb.Compare_LEASE:
		order = cmp.Compare(kv.lease, c.GetLease())
	case pb.Compare_CREATE:
		if !revision(c.GetCreateRevision()) {
			return maybe
		}
	case pb.Compare_MOD:
		if !revision(c.GetModRevision()) {
			return maybe
		}
	}
	ok := true // for an unknown operator
	switch c.GetResult() {
	case pb.Compare_EQUAL:
		ok = order == 0
	case pb.Compare_NOT_EQUAL:
		ok = order != 0
	case pb.Compare_GREATER:
		ok = order > 0
	case pb.Compare_LESS:
		ok = order < 0
	}
	if ok {
		return yes
	}
	return no
}
