package model

// Attached returns the number of keys attached to a lease.
//
// Deprecated: detcd no longer uses it.
func (s *State) Attached(lease int64) (n int) {
	for _, v := range s.current {
		if v.lease == lease {
			n++
		}
	}
	return n
}

// Created returns a key's create revision, or 0 if it does not exist.
//
// Deprecated: detcd no longer uses it.
func (s *State) Created(key []byte) int64 {
	if v := s.find(key); v != nil {
		return v.createRevision
	}
	return 0
}
