package mvcc

import (
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/store"
)

var markPrevWithin = mark.Rare(
	"an event's previous value is asked for, and its transaction has changed the key twice")

// Event is one change of one key in the event log. The zero Event is not valid.
type Event struct {
	v         *store.Version
	store     *store.Store
	compacted int64
	// loaded is a pointer, and usually nil, because watch streams hold very many events.
	loaded *loadedKVs
	// loadedPrev is the previous version as Load found it. A second lookup could return a version
	// whose value has left memory in the meantime.
	loadedPrev *store.Version
}

// loadedKVs are the key-values of an event that Load has read from outside the store's blocks.
type loadedKVs struct{ kv, prevKV []byte }

// Revision returns the main and sub revision of the change.
func (e Event) Revision() store.Revision { return e.v.Revision() }

// Key returns the key that changed.
func (e Event) Key() []byte { return e.v.Key() }

// Author returns the author of the change, or nil if none was recorded.
func (e Event) Author() *store.Author { return e.v.Signature().Author() }

// Deleted reports whether the change deleted the key.
func (e Event) Deleted() bool { return e.v.Deleted() }

// Created reports whether the change created the key.
func (e Event) Created() bool { return e.v.Fields().Number == 1 }

// Sizes returns the lengths of EncodedKV and, if prevKV is set, of EncodedPrevKV. It needs no Load.
func (e Event) Sizes(prevKV bool) (kv, prev int) {
	kv = e.v.Size()
	if prevKV { // finding the previous version is the most expensive part
		if old := e.prev(); old != nil {
			prev = old.Size()
		}
	}
	return kv, prev
}

// InFile reports whether Load may wait for the disk.
func (e Event) InFile(prevKV bool) bool {
	if !e.store.InMemory(e.v) {
		return true
	}
	if !prevKV {
		return false
	}
	old := e.prev()
	return old != nil && !e.store.InMemory(old)
}

// Load reads the event's value and, if prevKV is set, the previous one, if they are not in memory.
// Call it before any method that returns values, while the event's view is pinned. It may wait for
// the disk. Its error is a store.ValueError.
func (e *Event) Load(prevKV bool) error {
	if e.v.External() {
		kv, err := e.store.Whole(e.v)
		if err != nil {
			return err
		}
		e.ensureLoaded().kv = kv
	}
	if !prevKV {
		return nil
	}
	e.loadedPrev = e.prev()
	if old := e.loadedPrev; old != nil && old.External() {
		kv, err := e.store.Whole(old)
		if err != nil {
			return err
		}
		e.ensureLoaded().prevKV = kv
	}
	return nil
}

// Unload drops the values that Load has read.
func (e *Event) Unload() {
	if e.loaded != nil {
		e.loaded = nil
	}
}

// EncodedKV returns the event's kv as an encoded mvccpb.KeyValue. A deletion has only the key and
// the mod revision.
func (e Event) EncodedKV() []byte {
	if !e.v.External() {
		return e.v.KV()
	}
	return e.loaded.mustExist().kv
}

// KeyValue returns the event's kv.
func (e Event) KeyValue() *mvccpb.KeyValue {
	kv := store.ReadKeyValue(e.EncodedKV())
	return kv.Message()
}

// EncodedPrevKV returns the event's prev_kv, encoded. It is nil if the key did not exist before the
// event, or if that revision is compacted.
func (e Event) EncodedPrevKV() []byte {
	switch old := e.prev(); {
	case old == nil:
		return nil
	case !old.External():
		return old.KV()
	}
	return e.loaded.mustExist().prevKV
}

// PrevKV returns EncodedPrevKV as a message.
func (e Event) PrevKV() *mvccpb.KeyValue {
	old := e.EncodedPrevKV()
	if old == nil {
		return nil
	}
	kv := store.ReadKeyValue(old)
	return kv.Message()
}

// prev returns the key's version at the main revision before the event's, so it skips other writes
// of the same transaction. It returns nil for an event that creates the key, even if the same
// transaction deleted the key first. It also returns nil if that revision is compacted, even if the
// version is still in memory.
func (e Event) prev() *store.Version {
	if e.loadedPrev != nil {
		return e.loadedPrev
	}
	main := e.v.Main()
	if main <= e.compacted || e.Created() {
		return nil
	}
	old := e.store.Before(e.v)
	for old != nil && old.Main() == main {
		markPrevWithin.Hit()
		old = e.store.Before(old)
	}
	if old == nil || old.Deleted() {
		return nil
	}
	return old
}

func (e *Event) ensureLoaded() *loadedKVs {
	if e.loaded == nil {
		e.loaded = &loadedKVs{}
	}
	return e.loaded
}

// mustExist panics if Load was not called.
func (l *loadedKVs) mustExist() *loadedKVs {
	if l == nil {
		panic("statemachine: a value is asked for that was not loaded")
	}
	return l
}
