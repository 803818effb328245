package store

// Change is a version or a deletion, wherever it is kept: in a store, or in a snapshot.
type Change struct {
	KV        []byte // as Version.KV
	Sub       int32
	Signature Signature
	// outline is what is known of a key-value whose value lies outside, and held says where it lies;
	// nil: KV is the whole.
	outline *outline
	held    *held
}

// Change returns the version as a Change. It shares the stored bytes.
func (v *Version) Change() Change {
	return Change{KV: v.KV(), Sub: v.Sub(), Signature: v.Signature(), outline: v.outline()}
}

// WholeOf returns the whole key-value of a change of this store. It may wait for the disk.
func (s *Store) WholeOf(c Change) ([]byte, error) {
	if c.outline == nil {
		return c.KV, nil
	}
	f := ReadKeyValue(c.KV)
	return s.wholeOf(c.outline, f.Key, Revision{f.Mod, int64(c.Sub)})
}

// Outside says that KV lacks the value.
func (c *Change) Outside() bool { return c.outline != nil }

// AddBase stores the first version of a chain, which is older than the event log. It is for a store
// that is being built. f are the fields of c.KV.
func (s *Store) AddBase(chain uint32, f *KeyValue, c Change, compacted int64) *Version {
	p, v := s.keep(chain, f, c)
	v.setChain(chain)
	s.push(p, v, compacted)
	return v
}

// AddEvent is Put for a store that is being built. f are the fields of c.KV.
func (s *Store) AddEvent(chain uint32, f *KeyValue, c Change, compacted int64) *Version {
	p, v := s.keep(chain, f, c)
	if s.values.BuildDeltas {
		s.replacedBy(chain, v, f.Mod)
	}
	s.link(chain, p, v, compacted)
	return v
}

// keep stores a change that will be the newest of a chain.
func (s *Store) keep(chain uint32, f *KeyValue, c Change) (p place, v *Version) {
	waits := s.awaitsBase(chain)
	if c.outline == nil {
		p, v = s.enter(chain, c.Sub, c.Signature, f, c.KV, waits != nil)
	} else {
		c.held.chain, c.held.main = chain, f.Mod
		s.values.lastNamed = max(s.values.lastNamed, c.held.piece.File)
		p, v = s.enterOutline(s.formOf(chain, c.Sub, c.Signature), f, *c.outline, *c.held)
	}
	if waits != nil {
		waits.base = v.outline().slot // nobody reads it yet
		s.values.store(s.Newest(chain).outline().slot, waits)
	}
	return p, v
}

// awaitsBase returns where the newest version of a chain lies, if that is the difference from a version
// which is not there yet: the state is being built.
func (s *Store) awaitsBase(chain uint32) *held {
	if before := s.Newest(chain); before != nil && before.outline() != nil {
		at := s.values.at(before.outline().slot)
		if h := at.loadWith(new(held)); h.baseMain > 0 && h.base == 0 {
			return at.Load()
		}
	}
	return nil
}
