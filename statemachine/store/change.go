package store

// Change is a version or a tombstone, from a store or from a snapshot.
type Change struct {
	KV        []byte // as Version.KV
	Sub       int32
	Signature Signature
	// handle and location describe an external value. handle is nil if KV is complete.
	handle   *valueHandle
	location *valueLocation
}

// Change returns the version as a Change. It shares the stored bytes.
func (v *Version) Change() Change {
	return Change{KV: v.KV(), Sub: v.Sub(), Signature: v.Signature(), handle: v.handle()}
}

// WholeOf returns the complete key-value of a change from this store. It may wait for the disk.
// Unlike Whole, it leaves the cache unchanged.
func (s *Store) WholeOf(c Change) ([]byte, error) { return s.load(c, peekCache) }

// External reports whether the value is external, so that KV lacks it.
func (c *Change) External() bool { return c.handle != nil }

// Size returns the size in bytes of the complete key-value.
func (c *Change) Size() int {
	if c.handle != nil {
		return int(c.handle.size)
	}
	return len(c.KV)
}

// AddBase stores a chain's first version, which is older than the event log, during a restore or
// import. fields is the decoded c.KV.
func (s *Store) AddBase(chain uint32, fields *KeyValue, c Change, compacted int64) *Version {
	p, v := s.storeChange(chain, fields, c)
	v.setChain(chain)
	s.pushVersion(p, v, compacted)
	return v
}

// AddEvent is like Put, during a restore or import. fields is the decoded c.KV.
func (s *Store) AddEvent(chain uint32, fields *KeyValue, c Change, compacted int64) *Version {
	p, v := s.storeChange(chain, fields, c)
	if s.external.BuildDeltas {
		s.recordReplacement(chain, v, fields.Mod)
	}
	s.pushAndLog(chain, p, v, compacted)
	return v
}

// storeChange stores a change that will become a chain's newest version.
func (s *Store) storeChange(chain uint32, fields *KeyValue, c Change) (p versionPtr, v *Version) {
	delta := s.unresolvedDelta(chain)
	if c.handle == nil {
		p, v = s.storeVersion(chain, c.Sub, c.Signature, fields, c.KV, delta != nil)
	} else {
		c.location.chain = chain
		c.location.main = fields.Mod
		s.external.lastReferencedFile = max(s.external.lastReferencedFile, c.location.extent.File)
		p, v = s.storeHandle(s.nextLayout(chain, c.Sub, c.Signature), fields, *c.handle, *c.location)
	}
	if delta != nil {
		delta.baseSlot = v.handle().slot // there are no readers yet
		s.external.store(s.Newest(chain).handle().slot, delta)
	}
	return p, v
}

// unresolvedDelta returns the location of a chain's newest version if that is a delta whose base
// has not been restored yet, and otherwise nil.
func (s *Store) unresolvedDelta(chain uint32) *valueLocation {
	if prev := s.Newest(chain); prev != nil && prev.handle() != nil {
		ref := s.external.slot(prev.handle().slot)
		if loc := ref.loadInto(new(valueLocation)); loc.baseMain > 0 && loc.baseSlot == 0 {
			return ref.Load()
		}
	}
	return nil
}
