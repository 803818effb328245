package store

import "hash/crc32"

// CheckValues scrubs about budget bytes of values in files, starting at slot from. It returns the
// next slot, or 0 at the end, and the ValueError of the first corrupt value. It reports each one to
// External.Damaged. retiredBefore must come from a view that the caller has pinned. Any goroutine
// may call it. It waits for the disk.
func (s *Store) CheckValues(retiredBefore Retired, from uint32, budget int64) (next uint32, err error) {
	end := uint32(s.external.pages.len() * slotsPerPage)
	// The writer may free the chain and blocks of a retired slot at any moment.
	retired := map[uint32]bool{}
	for _, r := range retiredBefore {
		retired[r.slot] = true
	}
	for slot := max(from, FirstSlot); slot < end; slot++ {
		if budget <= 0 {
			return slot, err
		}
		loc := s.external.slot(slot).loadInto(new(valueLocation))
		if loc == nil || loc.extent == (Extent{}) || retired[slot] {
			continue
		}
		budget -= int64(loc.extent.Bytes)
		if v := s.versionOf(loc, slot); v != nil {
			readErr := s.Verify(v)
			if err == nil {
				err = readErr
			}
		}
	}
	return 0, err
}

// versionOf returns the version whose value is in a slot, or nil if it was removed. The slot must
// not be freed during the call.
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

// IntactInMemory reports whether a version depends on no file, and is not known to be damaged.
func (s *Store) IntactInMemory(v *Version) bool {
	handle := v.handle()
	if handle == nil {
		return true
	}
	kv := s.external.slot(handle.slot).resident()
	return kv != nil && crc32.Checksum(kv, castagnoli) == handle.crc
}

// RepairValue repairs an external version with a copy of its key-value. It returns false
// if kv's size or checksum differs.
func (s *Store) RepairValue(v *Version, kv []byte) bool {
	handle := v.handle()
	if len(kv) != int(handle.size) || crc32.Checksum(kv, castagnoli) != handle.crc {
		return false
	}
	oldLoc := s.external.slot(handle.slot).Load()
	newLoc := *oldLoc
	newLoc.kv = kv
	newLoc.crc = handle.crc
	newLoc.extent = Extent{}
	newLoc.baseSlot = 0
	newLoc.baseMain = 0
	s.external.replace(handle.slot, oldLoc, &newLoc)
	s.external.evict(handle.slot) // it may be the damaged base of a delta
	return true
}
