package mvcc

import (
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/keytree"
	"github.com/detcd/detcd/statemachine/store"
)

var (
	markReadDeleted  = mark.Rare("a key is read at a revision before its deletion")
	markTxnCompacted = mark.Rare(
		"a transaction is refused, as it reads a revision that is compacted")
)

// Reader answers queries as of one revision, its current revision. A Keyspace's reader uses the
// mutable trees, and a View's reader uses frozen ones.
type Reader struct {
	store      *store.Store
	live, dead *keytree.Tree
	log        store.Log
	rev        int64 // the current revision, which revision 0 in a request stands for
	compacted  int64 // the oldest readable revision; -1 before the first compaction
	gaps       Gaps
	pacer      *Pacer
}

// KeySet selects the live or the deleted keys.
type KeySet uint8

const (
	// Live selects the keys that exist.
	Live KeySet = iota
	// Deleted selects the deleted keys whose versions are not removed yet.
	Deleted
)

// Revision returns the reader's current revision.
func (rd *Reader) Revision() int64 { return rd.rev }

// CompactRevision returns the oldest readable revision, or -1 before the first compaction.
func (rd *Reader) CompactRevision() int64 { return rd.compacted }

// CheckRevision validates the revision of a range in a transaction. Its errors are ErrGRPCFutureRev
// and ErrGRPCCompacted.
//
// A negative revision is compared like any other, so it is refused if it is below the compact
// revision, which starts at -1. Range instead takes a negative revision as the current one. etcd
// has the same difference.
func (rd *Reader) CheckRevision(rev int64) error {
	switch {
	case rev == 0:
		return nil
	case rev > rd.rev:
		return rpctypes.ErrGRPCFutureRev
	case rev < rd.compacted, rd.skipped(rev):
		markTxnCompacted.Hit()
		return rpctypes.ErrGRPCCompacted
	}
	return nil
}

// Get returns the current version of a key, or nil if the key does not exist.
func (rd *Reader) Get(key []byte) *store.Version { return rd.GetAt(key, rd.rev) }

// GetAt returns the version of a key at a readable revision, or nil if the key did not exist.
func (rd *Reader) GetAt(key []byte, rev int64) *store.Version {
	if chain, ok := rd.live.Get(key); ok {
		return rd.store.At(chain, rev)
	}
	if rev == rd.rev {
		return nil
	}
	if chain, ok := rd.dead.Get(key); ok {
		markReadDeleted.Hit()
		return rd.store.At(chain, rev)
	}
	return nil
}

// LastBefore returns the newest readable version or tombstone of a key that was written before a
// revision, or nil. Revision 0 means no bound.
func (rd *Reader) LastBefore(key []byte, before int64) *store.Version {
	chain, ok := rd.live.Get(key)
	if !ok {
		chain, ok = rd.dead.Get(key)
	}
	if !ok {
		return nil
	}
	if before <= 0 || before > rd.rev {
		before = rd.rev + 1 // the chain may have versions that are newer than the reader
	}
	// Versions older than the one visible at the compact revision are unreachable.
	target := max(before-1, rd.compacted)
	v := rd.store.Newest(chain)
	for v != nil && v.Main() > target {
		v = rd.store.Towards(v, target)
	}
	if v == nil || v.Main() >= before {
		return nil
	}
	return v
}

// Visible returns the version or tombstone that is current for the reader, and its main revision.
// newest is the newest version of a key in one of the reader's trees, as KeyScanner returns it.
func (rd *Reader) Visible(newest *store.Version) (v *store.Version, rev int64, tombstone bool) {
	return rd.store.AsOf(newest, rd.rev)
}

// Prev returns the version before v in its chain, or nil if there is none or it was removed.
func (rd *Reader) Prev(v *store.Version) *store.Version { return rd.store.Before(v) }

// Value returns a version's value. It may wait for the disk. Its error is a store.ValueError.
func (rd *Reader) Value(v *store.Version) ([]byte, error) {
	if !rd.pacer.spendValue(v) {
		return nil, errCanceled
	}
	return rd.store.Value(v)
}

// KeyValue is like Value, but returns the whole key-value.
func (rd *Reader) KeyValue(v *store.Version) (*mvccpb.KeyValue, error) {
	return rd.store.KeyValue(v)
}

// Scan calls f with the current version of each key in s, in key order, until f returns false.
func (rd *Reader) Scan(s Span, f func(v *store.Version) bool) {
	if !s.point {
		rd.scanAt(s, rd.rev, f)
	} else if v := rd.Get(s.start); v != nil && rd.pacer.spend(visitBytes) {
		f(v)
	}
}

// Len returns the number of keys in a set.
func (rd *Reader) Len(set KeySet) int { return rd.tree(set).Len() }

// Count returns the number of a set's keys in r, without visiting them.
func (rd *Reader) Count(set KeySet, r auth.Range) int {
	return count(rd.tree(set), spanOf(r))
}

// NthKey returns the key of a set at offset n among its keys from start on, or false if there are
// too few.
func (rd *Reader) NthKey(set KeySet, start []byte, n int) (key []byte, ok bool) {
	t := rd.tree(set)
	chain, ok := t.At(t.Rank(start) + n)
	if !ok {
		return nil, false
	}
	return rd.store.KeyOf(chain), true
}

func (rd *Reader) tree(set KeySet) *keytree.Tree {
	if set == Deleted {
		return rd.dead
	}
	return rd.live
}

// scanAt is like Scan at any readable revision. s must not be a single key.
func (rd *Reader) scanAt(s Span, rev int64, f func(v *store.Version) bool) {
	var live, dead KeyScanner
	if rev == rd.rev {
		live.start(rd, Live, s, noHistory)
	} else {
		live.start(rd, Live, s, rev)
		dead.start(rd, Deleted, s, rev)
	}
	for keys := FirstOf(&live, &dead); keys != nil; keys = FirstOf(&live, &dead) {
		other := &dead
		if keys == other {
			other = &live
		}
		run := keys.runBefore(other)
		for _, newest := range run {
			v, _ := rd.store.Seen(newest, rev)
			if v != nil && !f(v) || !rd.pacer.spend(visitBytes) {
				return
			}
		}
		keys.skip(len(run))
	}
}

// eventsPerKey is how many events a count visits in the time of one key. The events are consecutive
// in memory, and the keys scattered.
const eventsPerKey = 2

var markCountByEvents = mark.New("keys at an old revision are counted from the later events")

// countAt returns the number of keys in s that exist at rev. The tree has the current number. It is
// corrected by the later events, unless a scan is cheaper. So the pages of a list cost in
// proportion to the writes since its revision, and not to the keys that remain.
func (rd *Reader) countAt(s Span, rev int64) (n int64) {
	events, keys := rd.countCosts(s, rev)
	if keys*eventsPerKey < events {
		rd.scanAt(s, rev, func(*store.Version) bool {
			n++
			return true
		})
		return n
	}
	markCountByEvents.HitIf(events > 0)
	n = int64(count(rd.live, s))
	var buf [store.MaxSearched]*store.Version
	for pos := rd.log.End() - events; pos < rd.log.End() && rd.Err() == nil; {
		puts := buf[:0]
		for ; pos < rd.log.End() && len(puts) < len(buf) && rd.pacer.spend(visitBytes); pos++ {
			switch v := rd.log.At(pos); {
			case !s.Contains(v.Key()):
			case !v.Deleted():
				puts = append(puts, v)
			case rd.store.Before(v) != nil: // only a live key is deleted
				n++
			}
		}
		rd.store.TouchBefore(puts)
		for _, v := range puts {
			n--
			if prev := rd.store.Before(v); prev != nil && !prev.Deleted() {
				n++
			}
		}
	}
	return n
}

// countCosts returns how many events, or else how many keys, countAt has to visit.
func (rd *Reader) countCosts(s Span, rev int64) (events, keys int64) {
	if rev <= 0 || rev >= rd.rev {
		return 0, 0
	}
	return rd.log.End() - rd.log.Find(rev+1), int64(count(rd.live, s) + count(rd.dead, s))
}
