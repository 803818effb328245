package mvcc

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/store"
)

var (
	markCompactedBefore  = mark.New("a compaction is refused, as a later one came before it")
	markCompactionFuture = mark.Rare("a compaction is refused, as its revision lies in the future")
	markCompactionWithin = mark.Rare(
		"a compaction comes while what an earlier one left is being removed")
	markViewHolds = mark.New("a view in use holds back what a compaction removes")
)

// sweep is the incremental removal of the versions that a compaction has hidden.
type sweep struct {
	running bool
	target  int64 // revisions below are being removed
	pos     int64 // the event log position to visit next
	done    int64 // the target of the last finished sweep, or -1
	// counted is the position up to which the events are included in totals.pinned.
	counted int64
}

// CheckCompact returns ErrGRPCCompacted or ErrGRPCFutureRev if Compact may not be called with rev.
func (ks *Keyspace) CheckCompact(rev int64) error {
	switch {
	case rev <= ks.compacted:
		markCompactedBefore.Hit()
		return rpctypes.ErrGRPCCompacted
	case rev > ks.rev:
		markCompactionFuture.Hit()
		return rpctypes.ErrGRPCFutureRev
	}
	return nil
}

// Compact immediately makes the revisions below rev unreadable. CompactStep removes their versions
// later. Each member does that at its own pace, which no reader can observe.
func (ks *Keyspace) Compact(rev int64) {
	markCompactionWithin.HitIf(ks.sweep.running)
	ks.compacted = rev
	ks.gaps = ks.gaps.After(rev)
	ks.store.Log().BeginAt(rev)
}

// Compacting reports whether CompactStep has work to do, now or after views are released.
func (ks *Keyspace) Compacting() bool {
	return ks.sweep.running || ks.sweep.done < ks.compacted || ks.store.Evacuating() ||
		len(ks.store.Retired()) > 0
}

// CompactedTo returns the revision below which all hidden versions are removed, or -1.
func (ks *Keyspace) CompactedTo() int64 { return ks.sweep.done }

// CompactStep removes hidden versions that no view in use can read, and evacuates blocks that are
// mostly garbage. It visits at most budget events and versions. oldest is the oldest view in use.
// removable returns the lowest compact revision of the keyspace and of all views in use.
//
// more reports whether another call can make progress now. Work that waits for a view does not
// count. changed reports whether the step changed the size or the retired memory; only a new view
// lets that memory be released.
//
// A key keeps its versions from the compact revision on, and the version that is visible at that
// revision. A tombstone below the compact revision is removed. A tombstone exactly at it is kept,
// because a watch may start there.
func (ks *Keyspace) CompactStep(
	budget int, oldest *View, removable func() int64,
) (more, changed bool) {
	ks.store.Release(oldest.seq)
	before := ks.totals
	retired := len(ks.store.Retired())
	more = ks.advanceSweep(budget, removable)
	return more, ks.totals != before || len(ks.store.Retired()) != retired
}

func (ks *Keyspace) advanceSweep(budget int, removable func() int64) (more bool) {
	s := &ks.sweep
	log := ks.store.Log()
	budget = ks.store.Evacuate(budget, ks.views+1)
	if !s.running && budget > 0 {
		s.target = removable()
		if s.target <= s.done {
			markViewHolds.HitIf(s.done < ks.compacted)
			return s.done < ks.compacted && ks.countPinned(budget)
		}
		s.pos = log.Held()
		s.running = true
		ks.store.BeginPass(s.target)
	}
	for ; budget > 0; budget-- {
		if s.pos == log.End() || log.At(s.pos).Main() > s.target {
			s.running = false
			s.done = s.target
			return removable() > s.done || ks.store.Evacuating()
		}
		ks.sweepEvent()
		s.pos++
	}
	return true
}

// countPinned goes ahead of a sweep that waits for a view, and adds up what it will free.
func (ks *Keyspace) countPinned(budget int) (more bool) {
	s := &ks.sweep
	log := ks.store.Log()
	for s.counted = max(s.counted, log.Held()); budget > 0; budget-- {
		if s.counted == log.End() || log.At(s.counted).Main() > ks.compacted {
			return false
		}
		ks.pinned += ks.freedBy(s.counted)
		s.counted++
	}
	return true
}

// freedBy estimates the bytes that a compaction frees for the event at pos. The result is constant
// until the event is swept, and 0 afterwards.
func (ks *Keyspace) freedBy(pos int64) int64 {
	v := ks.store.Log().At(pos)
	prev := ks.store.Before(v)
	switch {
	case prev == nil:
		return 0
	case prev.Deleted():
		return -KeyOverhead // the key stays after all
	case v.Deleted():
		return VersionBytes(prev) + VersionBytes(v) + KeyOverhead
	}
	return VersionBytes(prev)
}

// sweepEvent removes the versions that the event at the sweep's position has made unreadable.
func (ks *Keyspace) sweepEvent() {
	if ks.sweep.pos < ks.sweep.counted {
		ks.pinned -= ks.freedBy(ks.sweep.pos)
	}
	removedKey := ks.store.CompactEvent(ks.sweep.pos, ks.sweep.target, ks.views+1, ks.drop)
	if removedKey != nil {
		ks.dead.Delete(removedKey)
		ks.treesDirty = true
		ks.bytes -= KeyOverhead
	}
}

// drop accounts for a version that is no longer referenced.
func (ks *Keyspace) drop(v *store.Version) {
	ks.bytes -= VersionBytes(v)
	ks.dropped++
}
