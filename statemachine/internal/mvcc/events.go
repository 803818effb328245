package mvcc

import (
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/store"
)

// Event is one change of one key, as the event log holds it. The zero Event is none.
type Event struct {
	v         *store.Version
	store     *store.Store
	compacted int64
	brought   *broughtKVs // nil for most: streams hold very many events
	// loadedPrev is prev as Load has found it. At the next look its value may have left the memory.
	loadedPrev *store.Version
}

// broughtKVs are an event's two key-values, as far as they lie outside of the blocks and Load has brought
// them.
type broughtKVs struct{ kv, before []byte }

// bring keeps a key-value that lies outside.
func (e *Event) bring(v *store.Version, keep func(*broughtKVs, []byte)) error {
	kv, err := e.store.Whole(v)
	if err == nil {
		if e.brought == nil {
			e.brought = &broughtKVs{}
		}
		keep(e.brought, kv)
	}
	return err
}

// EventIterator walks a view's events in revision order.
type EventIterator struct {
	view     *View
	found    []*store.Version // those to walk; nil: the log, from pos to end
	pos, end int64
	vain     int // see Vain
}

func (it *EventIterator) at(pos int64) *store.Version {
	if it.found != nil {
		return it.found[pos]
	}
	return it.view.log.At(pos)
}

// Events starts at the first change at or after main revision from, which may lie in the future: then there are none.
// ErrGRPCCompacted says that from lies below the compacted revision; changes exactly at that are still there.
func (v *View) Events(from int64) (EventIterator, error) {
	if from < v.compacted {
		return EventIterator{}, rpctypes.ErrGRPCCompacted
	}
	return EventIterator{view: v, pos: v.log.Find(from), end: v.log.End()}, nil
}

// Next returns the next event; false at the view's head.
func (it *EventIterator) Next() (Event, bool) {
	if it.pos >= it.end {
		return Event{}, false
	}
	e := Event{compacted: it.view.compacted, store: it.view.store, v: it.at(it.pos)}
	it.pos++
	return e, true
}

// Remaining is the number of events that Next has yet to return.
func (it *EventIterator) Remaining() int64 { return it.end - it.pos }

// Vain is how many keys and versions EventsIn looked at before it gave up its search by key; 0 if it did not give up.
func (it *EventIterator) Vain() int { return it.vain }

// Revision is the change's place in the order of all.
func (e Event) Revision() store.Revision { return e.v.Revision() }

// Key is the key that changed.
func (e Event) Key() []byte { return e.v.Key() }

// Author is who has made the change; nil: nobody has noted it.
func (e Event) Author() *store.Author { return e.v.Signature().Author() }

// Deleted says that the change removed the key.
func (e Event) Deleted() bool { return e.v.Deleted() }

// Created says that the change made the key.
func (e Event) Created() bool { return e.v.Fields().Number == 1 }

// Sizes are those of EncodedKV and, with prevKV, of EncodedPrevKV, in bytes. They need no Load.
func (e Event) Sizes(prevKV bool) (kv, prev int) {
	kv = e.v.Size()
	if prevKV { // to look for it takes longer than all else
		if old := e.prev(); old != nil {
			prev = old.Size()
		}
	}
	return kv, prev
}

// Load brings the values that are not in memory, with prevKV also that of EncodedPrevKV. The view
// that the event is of must still be pinned, and the methods that return values need this call
// before. It may wait for the disk; its error is a ValueError.
func (e *Event) Load(prevKV bool) (err error) {
	if e.v.Outside() {
		if err = e.bring(e.v, func(b *broughtKVs, kv []byte) { b.kv = kv }); err != nil {
			return err
		}
	}
	if !prevKV {
		return nil
	}
	e.loadedPrev = e.prev()
	if old := e.loadedPrev; old != nil && old.Outside() {
		err = e.bring(old, func(b *broughtKVs, kv []byte) { b.before = kv })
	}
	return err
}

// Unload gives up what Load has brought.
func (e *Event) Unload() {
	if e.brought != nil {
		e.brought = nil
	}
}

// EncodedKV is the event's kv, an encoded mvccpb.KeyValue; of a deletion the key and mod_revision only.
func (e Event) EncodedKV() []byte {
	if !e.v.Outside() {
		return e.v.KV()
	}
	return e.brought.have().kv
}

// have is for who needs what Load brings.
func (b *broughtKVs) have() *broughtKVs {
	if b == nil {
		panic("statemachine: a value is asked for that was not loaded")
	}
	return b
}

// KeyValue is the event's kv.
func (e Event) KeyValue() *mvccpb.KeyValue {
	f := store.ReadKeyValue(e.EncodedKV())
	return f.Message()
}

var markPrevWithin = mark.Rare("an event's previous value is asked for, and its transaction has changed the key twice")

// prev is the key's version at the revision before the event's. What another change of the same transaction made does not count. There is none for
// an event that creates the key, even if the same transaction deleted it before. There is none if that revision is compacted, even if
// the version is still in memory.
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

// EncodedPrevKV is what a watcher is told as prev_kv, encoded. It is nil if the key did not exist then, or if that is compacted.
func (e Event) EncodedPrevKV() []byte {
	switch old := e.prev(); {
	case old == nil:
		return nil
	case !old.Outside():
		return old.KV()
	}
	return e.brought.have().before
}

// PrevKV is EncodedPrevKV as a message.
func (e Event) PrevKV() *mvccpb.KeyValue {
	old := e.EncodedPrevKV()
	if old == nil {
		return nil
	}
	f := store.ReadKeyValue(old)
	return f.Message()
}

// Skip leaves out the next n events.
func (it *EventIterator) Skip(n int64) { it.pos = min(it.pos+n, it.end) }

// InFile says whether Load may wait for the disk.
func (e Event) InFile(prevKV bool) bool {
	if e.v.Outside() {
		return true
	}
	if !prevKV {
		return false
	}
	old := e.prev()
	return old != nil && old.Outside()
}
