package logentry

import (
	"maps"
	"slices"
	"sort"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// writeSet is every key that a list of operations may write, in any branch of its nested
// transactions.
type writeSet struct {
	puts    map[string]bool
	deletes deleteSet
}

// checkOverlap returns the write set of ops. It fails if two operations put the same key, or if one
// puts a key that another deletes. The two branches of a nested transaction may overlap.
//
// As in etcd, the deletes of a nested transaction are checked against the puts of its own level and
// of later nested transactions, but not of earlier ones.
func checkOverlap(ops []*pb.RequestOp) (writeSet, error) {
	w := writeSet{puts: map[string]bool{}, deletes: deleteSet{keys: map[string]bool{}}}
	for _, op := range ops {
		if r := op.GetRequestDeleteRange(); r != nil {
			w.deletes.add(r)
		}
	}
	for _, op := range ops {
		if r := op.GetRequestTxn(); r != nil {
			err := w.addNested(r)
			if err != nil {
				return w, err
			}
		}
	}
	for _, op := range ops {
		r := op.GetRequestPut()
		if r == nil {
			continue
		}
		if key := string(r.GetKey()); w.puts[key] || w.deletes.contains(key) {
			return w, rpctypes.ErrGRPCDuplicateKey
		}
		w.puts[string(r.GetKey())] = true
	}
	return w, nil
}

func (w *writeSet) addNested(r *pb.TxnRequest) error {
	success, err := checkOverlap(r.GetSuccess())
	if err != nil {
		return err
	}
	failure, err := checkOverlap(r.GetFailure())
	if err != nil {
		return err
	}
	// The two branches may put the same key, so both are checked before either is added.
	for _, branch := range []writeSet{success, failure} {
		for key := range branch.puts { // any overlap gives the same error, so order does not matter
			if w.puts[key] || w.deletes.contains(key) {
				return rpctypes.ErrGRPCDuplicateKey
			}
		}
	}
	for _, branch := range []writeSet{success, failure} {
		maps.Copy(w.puts, branch.puts)
		w.deletes.union(branch.deletes)
	}
	return nil
}

// deleteSet is a set of deleted keys and ranges.
type deleteSet struct {
	keys   map[string]bool
	ranges []keyRange
	merged bool // the ranges are sorted and disjoint
}

// keyRange is the range [start, end).
//
// Elsewhere, a range_end of one zero byte means all keys from start on. Here it is the literal key
// "\x00", so the range is empty. A transaction that deletes all keys from start on, and puts one of
// them, is therefore accepted. etcd's check does the same.
type keyRange struct{ start, end string }

func (d *deleteSet) add(r *pb.DeleteRangeRequest) {
	if len(r.GetRangeEnd()) == 0 {
		d.keys[string(r.GetKey())] = true
		return
	}
	k := keyRange{start: string(r.GetKey()), end: string(r.GetRangeEnd())}
	if k.start < k.end {
		d.ranges = append(d.ranges, k)
		d.merged = false
	}
}

func (d *deleteSet) union(other deleteSet) {
	maps.Copy(d.keys, other.keys)
	if len(other.ranges) > 0 {
		d.ranges = append(d.ranges, other.ranges...)
		d.merged = false
	}
}

func (d *deleteSet) contains(key string) bool {
	if d.keys[key] {
		return true
	}
	d.merge()
	i := sort.Search(len(d.ranges), func(i int) bool { return d.ranges[i].end > key })
	return i < len(d.ranges) && d.ranges[i].start <= key
}

func (d *deleteSet) merge() {
	if d.merged {
		return
	}
	slices.SortFunc(d.ranges, func(a, b keyRange) int { return strings.Compare(a.start, b.start) })
	disjoint := d.ranges[:0]
	for _, r := range d.ranges {
		if last := len(disjoint) - 1; last >= 0 && r.start <= disjoint[last].end {
			disjoint[last].end = max(disjoint[last].end, r.end)
			continue
		}
		disjoint = append(disjoint, r)
	}
	d.ranges = disjoint
	d.merged = true
}
