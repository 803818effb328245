package logentry

import (
	"fmt"
	"math/rand/v2"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// allWrites returns the puts and deletes of an operation, in all branches.
func allWrites(op *pb.RequestOp) (all ops) {
	r := op.GetRequestTxn()
	if r == nil {
		return ops{op}
	}
	for _, branch := range []ops{r.Success, r.Failure} {
		for _, op := range branch {
			all = append(all, allWrites(op)...)
		}
	}
	return all
}

// overlapsByPairs compares each put with each write of the other operations.
func overlapsByPairs(list ops) bool {
	for i, a := range list {
		r := a.GetRequestTxn()
		if overlapsByPairs(r.GetSuccess()) || overlapsByPairs(r.GetFailure()) {
			return true
		}
		for j, b := range list {
			ignoresDeletes := i < j && a.GetRequestTxn() != nil && b.GetRequestTxn() != nil
			for _, put := range allWrites(a) {
				key := string(put.GetRequestPut().GetKey())
				for _, w := range allWrites(b) {
					d := w.GetRequestDeleteRange()
					from, to := string(d.GetKey()), string(d.GetRangeEnd())
					deleted := key >= from && (key < to || to == "" && key == from)
					putTwice := key == string(w.GetRequestPut().GetKey())
					if i != j && key != "" && (deleted && !ignoresDeletes || putTwice) {
						return true
					}
				}
			}
		}
	}
	return false
}

func TestCheckOverlap_AgreesWithComparingAllPairs(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var draw func(depth int) ops
	draw = func(depth int) (list ops) {
		for range rng.IntN(4) {
			n := 10 + rng.IntN(30)
			key := fmt.Sprint(n)
			switch kind := rng.IntN(6); {
			case kind == 0:
				above := fmt.Sprint(n + 1 + rng.IntN(5))
				ends := []string{"", "\x00", key, fmt.Sprint(n - 1), above}
				list = append(list, deleteOp(key, ends[rng.IntN(len(ends))]))
			case kind < 3 && depth > 0:
				list = append(list, txnOp(draw(depth-1), draw(depth-1)))
			default:
				list = append(list, putOp(key))
			}
		}
		return list
	}
	const txns = 20_000
	refused := 0
	for range txns {
		r := &pb.TxnRequest{Success: draw(4), Failure: draw(4)}
		want := overlapsByPairs(r.Success) || overlapsByPairs(r.Failure)
		if err := checkOverlap(r); (err != nil) != want {
			t.Fatalf("%v: error %v, but an overlap: %v", r, err, want)
		}
		if want {
			refused++
		}
	}
	if refused < txns/10 || refused > txns*9/10 {
		t.Errorf("%d of %d transactions overlap", refused, txns)
	}
}

// The sets of nested transactions are not built one by one, and copied to their parents.
func TestCheckOverlap_AllocatesLittleForNesting(t *testing.T) {
	var wide, deep ops
	for i := range 1000 {
		writes := ops{putOp(fmt.Sprint("put", i)), deleteOp(fmt.Sprint(i, "/"), fmt.Sprint(i, "0"))}
		wide = append(wide, txnOp(writes, writes))
		deep = append(ops{txnOp(deep, writes)}, putOp(fmt.Sprint("outer", i)))
	}
	for _, list := range []ops{wide, deep} {
		r := &pb.TxnRequest{Success: list}
		allocs := testing.AllocsPerRun(2, func() {
			if err := checkOverlap(r); err != nil {
				t.Fatal(err)
			}
		})
		if allocs > 50 {
			t.Errorf("%v allocations", allocs)
		}
	}
}
