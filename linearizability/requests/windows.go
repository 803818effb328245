package requests

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability"
)

// window is a part of a group's history that can be checked independently.
type window struct {
	initial keys
	ops     []porcupine.Operation
	origin  []int // history indexes of ops
	newOps  int   // operations that are in no earlier window
	dropped int   // operations beyond maxPorcupineOps
}

// splitWindows splits a group's history at each read of all its keys that overlaps no other
// operation. That response is the group's state. A write that has not returned by then is repeated
// in later windows, where it may also take effect. So it could apply twice unnoticed, which
// CheckWitness detects.
func splitWindows(h linearizability.History, group []int) []window {
	group = slices.Clone(group)
	slices.SortStableFunc(group, func(a, b int) int { return cmp.Compare(h[a].Call, h[b].Call) })
	minKey, maxKey := writtenKeyBounds(h, group)
	var windows []window
	var pending, ops []int
	initial, carried := keys(nil), 0
	closeWindow := func(cut uint64) {
		w := window{initial: initial, newOps: len(ops) - carried}
		w.fill(h, ops, cut)
		windows = append(windows, w)
	}
	lastReturn := uint64(0)
	for n, i := range group {
		o := &h[i]
		ops = append(ops, i)
		if o.Return == linearizability.Never && mayWrite(o.Request) {
			pending = append(pending, i)
		}
		isolated := o.Call > lastReturn && (n+1 == len(group) || h[group[n+1]].Call > o.Return)
		if o.Return != linearizability.Never {
			lastReturn = max(lastReturn, o.Return)
		}
		if isolated && isFullRead(o, minKey, maxKey) {
			closeWindow(linearizability.Never)
			initial = stateFromRange(o.Response.(*pb.RangeResponse))
			ops, carried = slices.Clone(pending), len(pending)
		}
	}
	if len(ops) > carried {
		closeWindow(linearizability.Never)
	}
	return windows
}

// fill converts a window's first operations for porcupine. An operation that overlaps dropped ones
// may have seen their effects, so it loses its response.
func (w *window) fill(h linearizability.History, ops []int, cut uint64) {
	if len(ops) > maxPorcupineOps {
		cut = h[ops[maxPorcupineOps]].Call
		w.dropped = len(ops) - maxPorcupineOps
		w.newOps -= w.dropped
		ops = ops[:maxPorcupineOps]
	}
	for _, i := range ops {
		o := &h[i]
		// Porcupine treats a call without a return as a violation, so it returns at the end of
		// time.
		p := porcupine.Operation{ClientId: o.Client, Input: o, Call: int64(o.Call), Return: math.MaxInt64}
		switch {
		case o.Return >= cut || o.Return == linearizability.Never:
			if !mayWrite(o.Request) {
				w.newOps--
				continue
			}
		case o.Outcome == linearizability.Succeeded:
			p.Output = o.Response
			p.Return = int64(o.Return)
		default:
			p.Return = int64(o.Return) // see ResolveUnknown
		}
		w.ops, w.origin = append(w.ops, p), append(w.origin, i)
	}
}

// isFullRead reports whether a response shows all current keys and values in [minKey, maxKey].
func isFullRead(o *linearizability.Operation, minKey, maxKey []byte) bool {
	r, ok := o.Request.(*pb.RangeRequest)
	if !ok || o.Outcome != linearizability.Succeeded || r.GetRevision() > 0 || r.GetKeysOnly() || r.GetCountOnly() || hasRevisionFilter(r) {
		return false
	}
	complete := !o.Response.(*pb.RangeResponse).GetMore()
	return complete && linearizability.InRange(minKey, r.GetKey(), r.GetRangeEnd()) && linearizability.InRange(maxKey, r.GetKey(), r.GetRangeEnd())
}

// stateFromRange returns the state that a full read shows.
func stateFromRange(resp *pb.RangeResponse) (k keys) {
	for _, kv := range sortedByKey(resp.GetKvs()) {
		k = append(k, key{name: kv.GetKey(), value: kv.GetValue(), version: kv.GetVersion(), lease: kv.GetLease()})
	}
	return k
}

// writtenKeyBounds returns the lowest and highest key that a group may put.
func writtenKeyBounds(h linearizability.History, group []int) (minKey, maxKey []byte) {
	include := func(k []byte) {
		if minKey == nil || bytes.Compare(k, minKey) < 0 {
			minKey = k
		}
		if maxKey == nil || bytes.Compare(k, maxKey) > 0 {
			maxKey = k
		}
	}
	var visitTxn func(r *pb.TxnRequest)
	visitTxn = func(r *pb.TxnRequest) {
		for _, ops := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
			for _, op := range ops {
				if p := op.GetRequestPut(); p != nil {
					include(p.GetKey())
				}
				visitTxn(op.GetRequestTxn())
			}
		}
	}
	for _, i := range group {
		switch r := h[i].Request.(type) {
		case *pb.PutRequest:
			include(r.GetKey())
		case *pb.TxnRequest:
			visitTxn(r)
		}
	}
	return minKey, maxKey
}
