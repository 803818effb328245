package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/statemachine/inspect"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// This file has the queries on keys. Packages mvcc and inspect implement and document them.

// Range serves a request that passed CheckRange. Its errors are ErrGRPCCompacted and
// ErrGRPCFutureRev.
func (v *View) Range(r *pb.RangeRequest) (*mvcc.RangeResult, error) { return v.keys.Range(r) }

// Txn serves a read-only transaction, and panics on any other. Its errors are those of Range.
func (v *View) Txn(r *pb.TxnRequest) (*pb.TxnResponse, error) {
	return v.txn(r, func(int64) error { return nil }, nil)
}

// TxnWithReserve is like Txn, but calls reserve with an upper bound of the response's size before
// it loads the response. It returns reserve's error.
func (v *View) TxnWithReserve(r *pb.TxnRequest, reserve func(bytes int64) error) (*pb.TxnResponse, error) {
	return v.txn(r, reserve, nil)
}

// Keys returns the number of live keys.
func (v *View) Keys() int { return v.keys.Len(mvcc.Live) }

// EventCount returns the number of events from the compact revision on.
func (v *View) EventCount() int64 { return v.keys.EventCount() }

// EachKey calls f with each live key, in order.
func (v *View) EachKey(f func(key []byte)) {
	v.keys.Scan(mvcc.AllKeys(), func(ver *store.Version) bool {
		f(ver.Key())
		return true
	})
}

// RangePart returns the beginning of a range in key order, for a caller that reads a large range in
// parts. It stops at r's limit or at maxBytes, and does not count. Errors are those of Range.
func (v *View) RangePart(r *pb.RangeRequest, maxBytes int) (*mvcc.RangeResult, error) {
	return v.keys.RangePart(r, maxBytes)
}

// QueueHead returns the key that holds a lock or leads an election at an uncompacted revision,
// without its value, or nil. prefix is the name and a slash.
func (v *View) QueueHead(prefix []byte, rev int64) *mvccpb.KeyValue {
	return v.keys.QueueHead(prefix, rev)
}

// QueuePredecessor returns the key for which the one with a create revision waits, or nil.
func (v *View) QueuePredecessor(prefix []byte, createRev int64) *mvccpb.KeyValue {
	return v.keys.QueuePredecessor(prefix, createRev)
}

// Events iterates over the changes from a revision on, which may be in the future. It returns
// ErrGRPCCompacted if from is below the compact revision.
func (v *View) Events(from int64) (mvcc.EventIterator, error) { return v.keys.Events(from) }

// EventsIn is like Events, for a caller that needs only the changes of a key range up to the
// revision until. The iterator may return other events too, so the caller must filter them.
func (v *View) EventsIn(
	key, rangeEnd []byte, from, until int64, l mvcc.SeekLimits,
) (mvcc.EventIterator, error) {
	return v.keys.EventsIn(key, rangeEnd, from, until, l)
}

// Changes is like View.Events, but includes unpublished changes. The iterator is valid until the
// machine changes, and only on the goroutine that calls the machine.
func (m *Machine) Changes(from int64) (mvcc.EventIterator, error) { return m.keys.Events(from) }

// HashKV returns etcd's hash of the keys and their history up to rev; 0 means the current revision.
// Its errors are ErrGRPCCompacted and ErrGRPCFutureRev. It visits all keys and changes, so do not
// call it in the event loop.
func (v *View) HashKV(rev int64) (hash uint32, compactRevision int64, err error) {
	return v.HashKVBumped(rev, 0)
}

// HashKVBumped returns the HashKV of an etcd cluster whose restore bumped the revision to bumped.
// 0 means no bump. See mvcc.View.HashKV.
func (v *View) HashKVBumped(rev, bumped int64) (hash uint32, compactRevision int64, err error) {
	return v.keys.HashKV(rev, bumped)
}

// KeyHistory returns the revision history of a key, newest first, and whether there are older
// versions. It omits compacted versions. It may wait for the disk; its error is a ValueError.
func (v *View) KeyHistory(
	q inspect.HistoryQuery,
) (found []inspect.HistoryEntry, more bool, err error) {
	return inspect.History(&v.keys, q)
}

// Find searches the keys that the caller may read. It visits at least one key.
func (v *View) Find(
	a Access, q *inspect.FindQuery, proceed inspect.ContinueFunc,
) inspect.FindResult {
	return inspect.Find(&v.keys, a.permittedRanges, q, proceed)
}

// Usage sums the sizes of the keys under a prefix that the caller may read. It returns false if
// proceed cancelled it. The first call visits all versions, and later calls only the changes.
func (v *View) Usage(
	a Access, q *inspect.UsageQuery, proceed inspect.ContinueFunc,
) (inspect.Usage, bool) {
	return v.usage.Usage(&v.keys, a.permittedRanges, q, proceed)
}

// UsageOutdated reports whether the next Usage with this UsageQuery.Since would be slow. A member
// then calls Usage in the background, so that no client has to wait.
func (v *View) UsageOutdated(since int64) bool { return v.usage.Outdated(&v.keys, since) }

// CountUsage computes Usage.Total of all keys without the cache, for the simulator.
func (v *View) CountUsage(since int64) inspect.Amount { return inspect.CountUsage(&v.keys, since) }

// SearchWeight estimates the bytes of memory that Find or Usage reads under a prefix.
func (v *View) SearchWeight(prefix []byte) int64 { return inspect.SearchCost(&v.keys, prefix) }
