package logentry

import (
	"bytes"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// checkOverlap fails if two operations of r put the same key, or if one puts a key that another
// deletes. The two branches of a transaction may overlap.
//
// As in etcd, the deletes of a nested transaction are checked against the puts of its own level and
// of later nested transactions, but not of earlier ones. So each branch is listed as its deletes,
// its nested transactions and its puts, and a put is checked against the writes before it.
func checkOverlap(r *pb.TxnRequest) error {
	if !mayWriteTwice(r) {
		return nil
	}
	ops := len(r.GetSuccess()) + len(r.GetFailure())
	l := writeList{writes: make([]write, 0, ops+1), puts: make([]listedPut, 0, ops)}
	l.addTxn(r)
	l.rankKeys()
	if make(writeCounts, len(l.puts)).addAll(l.writes) {
		return nil
	}
	return rpctypes.ErrGRPCDuplicateKey
}

// mayWriteTwice is false if each branch has at most one operation, which is not nested.
func mayWriteTwice(r *pb.TxnRequest) bool {
	for _, ops := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		if len(ops) > 1 || len(ops) == 1 && ops[0].GetRequestTxn() != nil {
			return true
		}
	}
	return false
}

// write is a put, a delete, or the start of a transaction.
type write struct {
	isPut  bool
	delete *pb.DeleteRangeRequest
	// from and to bound the keys that it writes, as indexes in writeList.puts.
	from, to int
	// success and failure are the lengths of a transaction's branches, which follow it in the list.
	success, failure int
}

// writeList is the writes of a transaction, in the order of the check.
type writeList struct {
	writes []write
	puts   []listedPut // sorted by rankKeys
}

type listedPut struct {
	key   []byte
	write int // index in writeList.writes
}

func (l *writeList) addTxn(r *pb.TxnRequest) {
	start := len(l.writes)
	l.writes = append(l.writes, write{})
	success := l.addBranch(r.GetSuccess())
	failure := l.addBranch(r.GetFailure())
	l.writes[start] = write{success: success, failure: failure}
}

func (l *writeList) addBranch(ops []*pb.RequestOp) (added int) {
	start := len(l.writes)
	for _, op := range ops {
		if r := op.GetRequestDeleteRange(); r != nil {
			l.writes = append(l.writes, write{delete: r})
		}
	}
	for _, op := range ops {
		if r := op.GetRequestTxn(); r != nil {
			l.addTxn(r)
		}
	}
	for _, op := range ops {
		if r := op.GetRequestPut(); r != nil {
			l.puts = append(l.puts, listedPut{r.GetKey(), len(l.writes)})
			l.writes = append(l.writes, write{isPut: true})
		}
	}
	return len(l.writes) - start
}

// rankKeys sets the bounds of all writes. The first of equal keys stands for all of them.
//
// Elsewhere, a range_end of one zero byte means all keys from key on. Here it is the literal key
// "\x00", so the range is empty. A transaction that deletes all keys from key on, and puts one of
// them, is therefore accepted. etcd's check does the same.
func (l *writeList) rankKeys() {
	slices.SortFunc(l.puts, func(a, b listedPut) int { return bytes.Compare(a.key, b.key) })
	rank := 0
	for i, p := range l.puts {
		if !bytes.Equal(p.key, l.puts[rank].key) {
			rank = i
		}
		l.writes[p.write].from = rank
		l.writes[p.write].to = rank + 1
	}
	compare := func(p listedPut, key []byte) int { return bytes.Compare(p.key, key) }
	for i := range l.writes {
		w := &l.writes[i]
		if w.delete == nil {
			continue
		}
		from, found := slices.BinarySearchFunc(l.puts, w.delete.GetKey(), compare)
		keys := 0
		if end := w.delete.GetRangeEnd(); len(end) > 0 {
			keys, _ = slices.BinarySearchFunc(l.puts[from:], end, compare)
		} else if found {
			keys = 1
		}
		w.from = from
		w.to = from + keys
	}
}

// writeCounts counts the writes of each key. It is a Fenwick tree of the differences between
// neighbouring keys, so that adding a range takes logarithmic time.
type writeCounts []int32

// addAll adds writes in order. It returns false at a put whose key is already written.
func (c writeCounts) addAll(writes []write) (ok bool) {
	for len(writes) > 0 {
		w := &writes[0]
		if w.isPut && c.at(w.from) > 0 {
			return false
		}
		c.add(writes[:1], 1)
		writes = writes[1:]
		if w.success > 0 && w.failure > 0 {
			if !c.addBranches(writes[:w.success], writes[w.success:][:w.failure]) {
				return false
			}
			writes = writes[w.success+w.failure:]
		}
	}
	return true
}

// addBranches is addAll for two lists that may overlap each other. It takes the shorter one out
// while it checks the other, so a write is visited at most a logarithmic number of times.
func (c writeCounts) addBranches(short, long []write) (ok bool) {
	if len(short) > len(long) {
		short, long = long, short
	}
	if !c.addAll(short) {
		return false
	}
	c.add(short, -1)
	ok = c.addAll(long)
	c.add(short, 1)
	return ok
}

func (c writeCounts) add(writes []write, n int32) {
	for i := range writes {
		if w := &writes[i]; w.from < w.to {
			c.addFrom(w.from, n)
			c.addFrom(w.to, -n)
		}
	}
}

// addFrom adds n to the counts of a key and of all later ones.
func (c writeCounts) addFrom(key int, n int32) {
	for ; key < len(c); key |= key + 1 {
		c[key] += n
	}
}

func (c writeCounts) at(key int) (n int32) {
	for ; key >= 0; key = key&(key+1) - 1 {
		n += c[key]
	}
	return n
}
