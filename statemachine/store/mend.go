package store

import "hash/crc32"

// CheckValues reads values that are in the files, from a slot on, about so many bytes of them. It
// returns where to go on (0: all were read), and the error of the first one that is not as it was
// written, a ValueError. Outside.Damaged is told of each. before is what was retired before a view
// that the caller has pinned. Any goroutine may call it, and waits for the disk.
func (s *Store) CheckValues(retiredBefore Retired, from uint32, budget int64) (next uint32, err error) {
	end := uint32(s.external.pages.len() * slotsPerPage)
	// A retired slot leads to a chain and to blocks that the machine may give back at any moment.
	retired := map[uint32]bool{}
	for _, r := range retiredBefore {
		retired[r.slot] = true
	}
	for slot := max(from, FirstSlot); slot < end; slot++ {
		if budget <= 0 {
			return slot, err
		}
		loc := s.external.slot(slot).loadInto(new(valueLocation))
		if loc == nil || loc.piece == (Piece{}) || retired[slot] {
			continue
		}
		budget -= int64(loc.piece.Bytes)
		if v := s.versionOf(loc, slot); v != nil {
			if _, readErr := s.Whole(v); err == nil {
				err = readErr
			}
		}
	}
	return 0, err
}

// versionOf returns the version whose value is in a slot; nil: it is gone. The slot must not
// be given back meanwhile.
func (s *Store) versionOf(loc *valueLocation, slot uint32) *Version {
	v := s.Newest(loc.chain)
	for v != nil && v.Main() > loc.main {
		v = s.towardsRetained(v, loc.main)
	}
	for ; v != nil && v.Main() == loc.main; v = s.Before(v) {
		if handle := v.handle(); handle != nil && handle.slot == slot {
			return v
		}
	}
	return nil
}

// Mend takes kv for the key-value of a version that is not InMemory. It returns false where that is
// another one.
func (s *Store) Mend(v *Version, kv []byte) bool {
	handle := v.handle()
	if len(kv) != int(handle.size) || crc32.Checksum(kv, castagnoli) != handle.crc {
		return false
	}
	oldLoc := s.external.slot(handle.slot).Load()
	newLoc := *oldLoc
	newLoc.kv, newLoc.piece, newLoc.baseSlot, newLoc.baseMain = kv, Piece{}, 0, 0
	s.external.replace(handle.slot, oldLoc, &newLoc)
	return true
}
