package model

import (
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// EventCount returns the number of key changes so far: the length of Events.
func (s *State) EventCount() int { return len(s.history) }

// Events returns all key changes in order, as a watcher with prev_kv receives them. A deletion's kv
// has only key and mod_revision. prev_kv is the key before the whole revision, and is omitted if
// the change created the key. Compaction removes no events here.
func (s *State) Events() []*mvccpb.Event {
	events := make([]*mvccpb.Event, 0, len(s.history))
	before := map[string]*version{} // the keys before the current change's revision
	folded := 0                     // number of changes included in before
	// A prev_kv is an earlier kv.
	kvByVersion := make(map[*version]*mvccpb.KeyValue, len(s.history))
	for _, v := range s.history {
		for ; s.history[folded].Mod < v.Mod; folded++ {
			before[s.history[folded].key] = s.history[folded]
		}
		e := &mvccpb.Event{Kv: v.keyValue()}
		kvByVersion[v] = e.Kv
		created := v.Create == v.Mod
		if v.Count == 0 {
			e.Type = mvccpb.Event_DELETE
			created = false
			e.Kv = &mvccpb.KeyValue{Key: []byte(v.key), ModRevision: v.Mod}
		}
		if old := before[v.key]; old != nil && old.Count > 0 && !created {
			e.PrevKv = kvByVersion[old]
		}
		events = append(events, e)
	}
	return events
}

// Bytes returns the total size of the live keys and values.
func (s *State) Bytes() (n int64) {
	for _, v := range s.current {
		n += int64(len(v.key) + len(v.Value))
	}
	return n
}
