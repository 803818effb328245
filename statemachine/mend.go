package statemachine

import "hash/crc32"

// Values in files may be damaged there. Whoever finds one says so (Outside.Damaged). Members that have
// the same version have the same value, so another one can help out.

// CheckValues reads values that are in the files, from a slot on, about so many bytes of them. It
// returns where to go on (0: all were read), and the error of the first one that is not as it was
// written, a ValueError. Outside.Damaged is told of each. The view must be pinned. Any goroutine may
// call it, and waits for the disk.
func (v *View) CheckValues(from uint32, bytes int64) (next uint32, err error) {
	s := v.keys.store
	end := uint32(s.values.pages.len() * valuesPerPage)
	// A retired slot leads to a chain and to blocks that the machine may give back at any moment.
	retired := map[uint32]bool{}
	for _, r := range v.retired {
		retired[r.slot] = true
	}
	for slot := max(from, 1); slot < end; slot++ {
		if bytes <= 0 {
			return slot, err
		}
		h := s.values.at(slot).loadWith(new(held))
		if h == nil || h.piece == (Piece{}) || retired[slot] {
			continue
		}
		bytes -= int64(h.piece.Bytes)
		if ver := s.versionOf(h, slot); ver != nil {
			if _, unread := s.whole(ver); err == nil {
				err = unread
			}
		}
	}
	return 0, err
}

// versionOf returns the version whose value is in a slot; nil: it is gone. The slot must not
// be given back meanwhile.
func (s *store) versionOf(h *held, slot uint32) *version {
	v := s.newest(h.chain)
	for v != nil && v.main() > h.main {
		v = s.towardsKept(v, h.main)
	}
	for ; v != nil && v.main() == h.main; v = s.before(v) {
		if o := v.outline(); o != nil && o.slot == slot {
			return v
		}
	}
	return nil
}

// madeAt returns a key's version that was made at a revision; nil: it is not there.
func (rd *reader) madeAt(key []byte, at Revision) *version {
	// Below the compacted revision there are no links to follow, but the chain goes on until the
	// compaction has cut it.
	v := rd.lastBefore(key, max(at.Main, rd.compacted)+1)
	for v != nil && v.revision().Compare(at) > 0 {
		v = rd.store.before(v)
	}
	if v == nil || v.revision() != at {
		return nil
	}
	return v
}

// ValueAt returns the encoded key-value of a key that was made at a revision; nil: it is not there. Any
// goroutine may call it, and waits for the disk.
func (v *View) ValueAt(key []byte, at Revision) ([]byte, error) {
	ver := v.keys.madeAt(key, at)
	if ver == nil || ver.deleted() {
		return nil, nil
	}
	return v.keys.store.whole(ver)
}

// Lacks returns the size of a version's key-value in bytes, if that is in the files only; else 0.
func (m *Machine) Lacks(key []byte, at Revision) int {
	rd := m.reader()
	if v := rd.madeAt(key, at); v != nil && !m.store.inMemory(v) {
		return v.wholeSize()
	}
	return 0
}

// Mend takes a value from elsewhere for one that is damaged here. It returns false where it is another
// one.
func (m *Machine) Mend(key []byte, at Revision, kv []byte) bool {
	rd := m.reader()
	v := rd.madeAt(key, at)
	if v == nil || m.store.inMemory(v) {
		return true // it is not needed any more
	}
	o := v.outline()
	if len(kv) != int(o.size) || crc32.Checksum(kv, castagnoli) != o.crc {
		return false
	}
	was := m.store.values.at(o.slot).Load()
	now := *was
	now.kv, now.piece, now.base, now.baseMain = kv, Piece{}, 0, 0
	m.store.values.replace(o.slot, was, &now)
	return true
}

// LastNamedFile is the highest number of a file of values in the snapshot that the machine was
// built of. That file may be missing.
func (m *Machine) LastNamedFile() uint32 { return m.store.values.lastNamed }
