package store

import "github.com/detcd/detcd/mark"

// A compaction pass removes what can't be read any more from a target revision on. The machine
// calls BeginPass, and then CompactEvent for each event up to the target, oldest first. What is
// given up is retired, and Release gives it back once no view in use leads to it.

// BeginPass begins a pass. No view in use may read below its target.
func (s *Store) BeginPass(target int64) { s.oldest.Store(target) }

// Evacuating says whether something is left for Evacuate.
func (s *Store) Evacuating() bool { return len(s.sparse) > 0 }

// Retired returns what waits for Release.
func (s *Store) Retired() Retired { return s.retired }

var markDeletionAtCompaction = mark.New("a compaction keeps a deletion, made at the very revision that it compacts to")

// CompactEvent deals with the event at pos. From the target on, that hides the version before it,
// which therefore goes. If it lies below the target, nobody can ask for the event any more, and its
// place in the log goes too.
//
// dropped is told of each version to which nothing leads any more. next is the first view that does
// not lead to it. The result, unless nil, is a deleted key of which nothing is left.
func (s *Store) CompactEvent(pos, target int64, next uint64, dropped func(*Version)) (gone []byte) {
	drop := func(p place, v *Version) {
		dropped(v)
		s.drop(p, next)
	}
	p := s.log.placeOf(pos)
	v := s.version(p)
	if before := v.before(); before > 0 {
		v.setBefore(0, v.sinceLinks())
		if old := s.version(before); old.Main() < target {
			drop(before, old) // its event was dropped before, so this was the last way to it
		} else {
			s.forgetLinked(before, old) // a hidden version no longer names its chain
			old.hide()
		}
	}
	if v.Main() == target {
		markDeletionAtCompaction.HitIf(v.Deleted())
		return nil
	}
	s.forgetLinked(p, v)
	s.log.drop(pos)
	s.unlogged(p)
	switch {
	case v.hidden():
		drop(p, v)
	case v.Deleted() && s.endsChain(p, v):
		s.retireChain(v.chain(), next)
		drop(p, v)
		return v.Key()
	}
	return nil
}

var markDeadAgain = mark.New("a deleted key was created again before a compaction could remove it")

// endsChain says whether the deletion v, at p, is its key's newest version. If the key was created
// again since, v stays beneath its newer versions, until a later pass.
func (s *Store) endsChain(p place, v *Version) bool {
	if s.newestAt(v.chain()) != p {
		markDeadAgain.Hit()
		return false
	}
	return true
}

// unlogged notes that the event log has given up the version at p.
func (s *Store) unlogged(p place) {
	s.kept[p.block()].events--
	s.consider(p.block())
}

// drop notes that nothing leads to the version at p any more, but for views in use. next is the
// first view that does not.
func (s *Store) drop(p place, next uint64) {
	v := s.version(p)
	if o := v.outline(); o != nil {
		s.retired = append(s.retired, retiree{view: next, slot: o.slot})
	}
	v.hide()
	s.kept[p.block()].live -= v.words()
	s.consider(p.block())
}

// consider queues a block that is worth evacuating.
func (s *Store) consider(number uint32) {
	b := &s.kept[number]
	if number != s.open && b.events == 0 && !b.queued && (b.live*4 < len(b.words)*sparseAt || b.small && s.crowded()) {
		b.queued = true
		s.endAging(number)
		s.sparse = append(s.sparse, number)
	}
}

var markEvacuated = mark.New("versions move out of a block that is nearly empty")

// Evacuate moves versions out of the blocks that are nearly empty, and retires these. It looks at budget versions at most, and returns what is left of that. next is the first view
// that does not lead to what is retired now.
func (s *Store) Evacuate(budget int, next uint64) int {
	for ; budget > 0 && len(s.sparse) > 0; budget-- {
		number := s.sparse[0]
		b := s.kept[number]
		if b.live == 0 {
			s.sparse, s.reached = s.sparse[1:], 0
			markEvacuated.Hit()
			s.retired = append(s.retired, retiree{view: next, block: number})
			continue
		}
		v, word, after := b.at(s.reached)
		if !v.hidden() {
			s.move(place(number)<<32|word, v)
		}
		s.reached = after
	}
	return budget
}

// move copies a version, the oldest of its chain, to another place, and has its chain lead there. Who is on the way to the old place finds the same there.
func (s *Store) move(from place, v *Version) {
	after := s.Newest(v.chain())
	if after != v {
		for main := v.Main(); after.before() != from; {
			after = s.towardsKept(after, main)
		}
	}
	to, copied := s.copyOf(v)
	copied.setChain(v.chain())
	if after == v {
		s.setNewest(v.chain(), to)
	} else {
		after.setBefore(to, after.sinceLinks())
		s.replacedIn(to, copied)
	}
	v.hide()
	s.kept[from.block()].live -= v.words()
}

// copyOf stores a version once more, as the first of its chain: there is none before it any more.
func (s *Store) copyOf(v *Version) (place, *Version) {
	first := form{number: v.Sub(), signature: v.Signature()}
	if o := v.outline(); o != nil {
		first.outlined = true
		p, copied := s.room(v.kvSize(), first)
		copy(copied.KV(), v.KV())
		*copied.outline() = *o
		return p, copied
	}
	f := v.Fields()
	if s.leaves(len(f.Value)) {
		return s.enterOutside(v.chain(), first, &f, v.KV())
	}
	return s.enterInside(first, &f, v.KV())
}

// retireChain gives up a chain. Views in use may still lead to it.
func (s *Store) retireChain(chain uint32, next uint64) {
	s.retired = append(s.retired, retiree{view: next, chain: chain})
}

// Release gives back what was retired before the oldest view in use was published.
func (s *Store) Release(oldest uint64) {
	n := 0
	for ; n < len(s.retired) && s.retired[n].view <= oldest; n++ {
		switch r := s.retired[n]; {
		case r.chain != 0:
			s.spareChains = append(s.spareChains, r.chain)
		case r.slot != 0:
			s.values.release(r.slot)
		default:
			s.words -= len(s.kept[r.block].words)
			s.kept[r.block] = blockUse{}
			s.blocks.set(r.block, nil)
			s.slims.set(r.block, nil)
			s.spareBlocks = append(s.spareBlocks, r.block)
		}
	}
	if s.retired = s.retired[n:]; len(s.retired) == 0 {
		s.retired = nil
	}
}
