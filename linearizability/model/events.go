package model

import (
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Changes is the number of changes to keys so far: the length of Events.
func (s *State) Changes() int { return len(s.history) }

// Events returns every change of a key since the empty store, in order, as a watcher that asks for prev_kv is told of it: a deletion
// has a kv of key and mod_revision alone; prev_kv is the key as it was before the whole revision, left out where the change created
// the key. Compaction takes nothing away here.
func (s *State) Events() []*mvccpb.Event {
	events := make([]*mvccpb.Event, 0, len(s.history))
	before := map[string]*version{} // as of the revision before that of the change at hand
	folded := 0                     // how many changes before has seen
	// A prev_kv is an earlier kv.
	kvByVersion := make(map[*version]*mvccpb.KeyValue, len(s.history))
	for _, v := range s.history {
		for ; s.history[folded].modRevision < v.modRevision; folded++ {
			before[s.history[folded].key] = s.history[folded]
		}
		e := &mvccpb.Event{Kv: v.keyValue()}
		kvByVersion[v] = e.Kv
		created := v.createRevision == v.modRevision
		if v.version == 0 {
			e.Type, created = mvccpb.Event_DELETE, false
			e.Kv = &mvccpb.KeyValue{Key: []byte(v.key), ModRevision: v.modRevision}
		}
		if old := before[v.key]; old != nil && old.version > 0 && !created {
			e.PrevKv = kvByVersion[old]
		}
		events = append(events, e)
	}
	return events
}

// Bytes is how large the keys that exist are, with their values.
func (s *State) Bytes() (n int64) {
	for _, v := range s.current {
		n += int64(len(v.key) + len(v.value))
	}
	return n
}
