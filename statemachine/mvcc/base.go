package mvcc

import (
	"github.com/detcd/detcd/statemachine/store"
)

// BaseIterator visits a view's base in key order. The base consists of the versions that are older
// than the compact revision, and visible at it. The base and the event log together are all
// readable versions.
type BaseIterator struct {
	keys      *mergeIterator
	compacted int64
}

// Base returns an iterator at the first version of the base.
func (v *View) Base() BaseIterator {
	return BaseIterator{keys: newMergeIterator(&v.Reader, nil), compacted: v.compacted}
}

// Next returns the next version, or nil after the last one.
func (it *BaseIterator) Next() *store.Version {
	if it.compacted <= 1 {
		return nil // no write precedes revision 1
	}
	for chain, ok := it.keys.next(); ok; chain, ok = it.keys.next() {
		if v := it.keys.store.At(chain, it.compacted); v != nil && v.Main() < it.compacted {
			return v
		}
	}
	return nil
}
