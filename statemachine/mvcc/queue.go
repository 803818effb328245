package mvcc

import (
	"bytes"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/store"
)

// A queue is the keys of a lock or an election, in the order of their creation. They share a prefix
// that ends in a slash. A key with a further slash belongs to another queue, such as that of the
// lock "db/users" beside "db".

var markNestedQueue = mark.Rare("a lock or election skips the key of one with a longer name")

// QueueHead returns the oldest key of a queue at an uncompacted revision, without its value, or
// nil.
func (rd *Reader) QueueHead(prefix []byte, rev int64) *mvccpb.KeyValue {
	return rd.pickInQueue(prefix, rev, func(create, best int64) bool {
		return best == 0 || create < best
	})
}

// QueuePredecessor returns the newest key of a queue that was created before a revision, without
// its value, or nil.
func (rd *Reader) QueuePredecessor(prefix []byte, before int64) *mvccpb.KeyValue {
	return rd.pickInQueue(prefix, rd.rev, func(create, best int64) bool {
		return best < create && create < before
	})
}

// pickInQueue returns the key whose create revision is better than all others. best begins as 0.
func (rd *Reader) pickInQueue(
	prefix []byte, rev int64, isBetter func(create, best int64) bool,
) *mvccpb.KeyValue {
	end := bytes.Clone(prefix)
	end[len(end)-1]++
	var best store.KeyValue
	rd.scanAt(NewSpan(prefix, end), rev, func(v *store.Version) bool {
		kv := keysOnlyFields(v)
		if bytes.IndexByte(kv.Key[len(prefix):], '/') >= 0 {
			markNestedQueue.Hit()
		} else if isBetter(kv.Create, best.Create) {
			best = kv
		}
		return true
	})
	if best.Create == 0 {
		return nil
	}
	return best.Message()
}
