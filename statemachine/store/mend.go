package store

import "hash/crc32"

// CheckValues reads values that are in the files, from a slot on, about so many bytes of them. It
// returns where to go on (0: all were read), and the error of the first one that is not as it was
// written, a ValueError. Outside.Damaged is told of each. before is what was retired before a view
// that the caller has pinned. Any goroutine may call it, and waits for the disk.
func (s *Store) CheckValues(before Retired, from uint32, bytes int64) (next uint32, err error) {
	end := uint32(s.values.pages.len() * valuesPerPage)
	// A retired slot leads to a chain and to blocks that the machine may give back at any moment.
	retired := map[uint32]bool{}
	for _, r := range before {
		retired[r.slot] = true
	}
	for slot := max(from, FirstSlot); slot < end; slot++ {
		if bytes <= 0 {
			return slot, err
		}
		h := s.values.at(slot).loadWith(new(held))
		if h == nil || h.piece == (Piece{}) || retired[slot] {
			continue
		}
		bytes -= int64(h.piece.Bytes)
		if ver := s.versionOf(h, slot); ver != nil {
			if _, unread := s.Whole(ver); err == nil {
				err = unread
			}
		}
	}
	return 0, err
}

// versionOf returns the version whose value is in a slot; nil: it is gone. The slot must not
// be given back meanwhile.
func (s *Store) versionOf(h *held, slot uint32) *Version {
	v := s.Newest(h.chain)
	for v != nil && v.Main() > h.main {
		v = s.towardsKept(v, h.main)
	}
	for ; v != nil && v.Main() == h.main; v = s.Before(v) {
		if o := v.outline(); o != nil && o.slot == slot {
			return v
		}
	}
	return nil
}

// Mend takes kv for the key-value of a version that is not InMemory. It returns false where that is
// another one.
func (s *Store) Mend(v *Version, kv []byte) bool {
	o := v.outline()
	if len(kv) != int(o.size) || crc32.Checksum(kv, castagnoli) != o.crc {
		return false
	}
	was := s.values.at(o.slot).Load()
	now := *was
	now.kv, now.piece, now.base, now.baseMain = kv, Piece{}, 0, 0
	s.values.replace(o.slot, was, &now)
	return true
}
