package store

import (
	"github.com/detcd/detcd/internal/mark"
)

// A compaction pass removes the versions that are unreadable from a target revision on. The writer
// calls BeginPass, and then CompactEvent for each event up to the target, oldest first. Unused
// blocks, chains and slots are retired, and Release frees them once no view in use references them.

// BeginPass starts a pass. No view in use may read below target.
func (s *Store) BeginPass(target int64) { s.compactTarget.Store(target) }

// Evacuating reports whether Evacuate has work to do.
func (s *Store) Evacuating() bool { return len(s.evacuationQueue) > 0 }

// Retired returns the items that await Release.
func (s *Store) Retired() Retired { return s.retired }

var markDeletionAtCompaction = mark.New("a compaction keeps a tombstone at the compact revision")

// CompactEvent processes the event at pos. It removes the previous version of the key, which is not
// visible at the target or later. An event below the target is also dropped from the event log.
//
// onDrop is called for each version that becomes unreachable. nextView is the first view that
// cannot reach it. The result is a deleted key that has no versions left, or nil.
func (s *Store) CompactEvent(pos, target int64, nextView uint64, onDrop func(*Version)) (removedKey []byte) {
	drop := func(p versionPtr, v *Version) {
		onDrop(v)
		s.drop(p, nextView)
	}
	p := s.log.ptrAt(pos)
	v := s.version(p)
	if prev := v.prevPtr(); prev > 0 {
		v.setPrev(0, v.sinceLinks())
		if old := s.version(prev); old.Main() < target {
			drop(prev, old) // its event is already dropped, so this was the last reference
		} else {
			s.forgetLinked(prev, old) // a hidden version no longer names its chain
			old.hide()
		}
	}
	if v.Main() == target {
		markDeletionAtCompaction.HitIf(v.Deleted())
		return nil
	}
	s.forgetLinked(p, v)
	s.log.drop(pos)
	s.releaseEvent(p)
	switch {
	case v.isHidden():
		drop(p, v)
	case v.Deleted() && s.isNewestTombstone(p, v):
		s.retireChain(v.chain(), nextView)
		drop(p, v)
		return v.Key()
	}
	return nil
}

var markRecreatedBeforeRemoval = mark.New("a deleted key was created again before a compaction could remove it")

// isNewestTombstone reports whether the tombstone v at p is its key's newest version. If the key
// was recreated, v stays in the chain until a later pass.
func (s *Store) isNewestTombstone(p versionPtr, v *Version) bool {
	if s.newestPtr(v.chain()) != p {
		markRecreatedBeforeRemoval.Hit()
		return false
	}
	return true
}

// releaseEvent records that the event log no longer references the version at p.
func (s *Store) releaseEvent(p versionPtr) {
	s.blockStates[p.block()].events--
	s.maybeQueueEvacuation(p.block())
}

// drop records that the version at p is unreachable from nextView on.
func (s *Store) drop(p versionPtr, nextView uint64) {
	v := s.version(p)
	if handle := v.handle(); handle != nil {
		s.retired = append(s.retired, retiredItem{view: nextView, slot: handle.slot})
	}
	v.hide()
	s.blockStates[p.block()].live -= v.words()
	s.maybeQueueEvacuation(p.block())
}

// maybeQueueEvacuation queues a block that is worth evacuating.
func (s *Store) maybeQueueEvacuation(blockID uint32) {
	b := &s.blockStates[blockID]
	if blockID != s.openBlock && b.events == 0 && !b.evacuating && (b.live*4 < len(b.words)*minLiveQuarters || b.hasMovableValues && s.overBudget()) {
		b.evacuating = true
		s.stopAging(blockID)
		s.evacuationQueue = append(s.evacuationQueue, blockID)
	}
}

var markEvacuated = mark.New("versions move out of a block that is nearly empty")

// Evacuate moves live versions out of the queued blocks, and retires the emptied blocks. It visits
// at most budget versions, and returns the remaining budget. nextView is the first view that cannot
// reach those blocks.
func (s *Store) Evacuate(budget int, nextView uint64) int {
	for ; budget > 0 && len(s.evacuationQueue) > 0; budget-- {
		blockID := s.evacuationQueue[0]
		b := s.blockStates[blockID]
		if b.live == 0 {
			s.evacuationQueue = s.evacuationQueue[1:]
			s.evacuationCursor = 0
			markEvacuated.Hit()
			s.retired = append(s.retired, retiredItem{view: nextView, block: blockID})
			continue
		}
		v, word, next := b.at(s.evacuationCursor)
		if !v.isHidden() {
			s.move(versionPtr(blockID)<<32|word, v)
		}
		s.evacuationCursor = next
	}
	return budget
}

// move copies the oldest version of a chain, and points the chain at the copy. Concurrent readers
// can still use the original.
func (s *Store) move(from versionPtr, v *Version) {
	successor := s.Newest(v.chain())
	if successor != v {
		for main := v.Main(); successor.prevPtr() != from; {
			successor = s.towardsRetained(successor, main)
		}
	}
	to, copied := s.copyVersion(v)
	copied.setChain(v.chain())
	if successor == v {
		s.setNewest(v.chain(), to)
	} else {
		successor.setPrev(to, successor.sinceLinks())
		s.countReplaced(to, copied)
	}
	v.hide()
	s.blockStates[from.block()].live -= v.words()
}

// copyVersion stores a copy of v that has no predecessor.
func (s *Store) copyVersion(v *Version) (versionPtr, *Version) {
	layout := versionLayout{sub: v.Sub(), signature: v.Signature()}
	if handle := v.handle(); handle != nil {
		layout.external = true
		p, copied := s.allocate(v.kvSize(), layout)
		copy(copied.KV(), v.KV())
		*copied.handle() = *handle
		return p, copied
	}
	fields := v.Fields()
	if s.shouldExternalize(len(fields.Value)) {
		return s.storeExternal(v.chain(), layout, &fields, v.KV())
	}
	return s.storeInline(layout, &fields, v.KV())
}

// retireChain retires a chain, which views in use may still reference.
func (s *Store) retireChain(chain uint32, nextView uint64) {
	s.retired = append(s.retired, retiredItem{view: nextView, chain: chain})
}

// Release frees the items that were retired before oldestView, the oldest view in use.
func (s *Store) Release(oldestView uint64) {
	n := 0
	for ; n < len(s.retired) && s.retired[n].view <= oldestView; n++ {
		switch r := s.retired[n]; {
		case r.chain != 0:
			s.freeChains = append(s.freeChains, r.chain)
		case r.slot != 0:
			s.external.release(r.slot)
		default:
			s.totalWords -= len(s.blockStates[r.block].words)
			s.blockStates[r.block] = blockState{}
			s.blocks.set(r.block, nil)
			s.slimBlocks.set(r.block, nil)
			s.freeBlocks = append(s.freeBlocks, r.block)
		}
	}
	s.retired = s.retired[n:]
	if len(s.retired) == 0 {
		s.retired = nil
	}
}
