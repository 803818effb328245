package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
)

// Storage returns Raft's view of the durable entries.
func (w *Log) Storage() raft.Storage { return w.entries }

// LastIndex returns the index of the last entry that Raft has handed over, durable or not.
func (w *Log) LastIndex() uint64 { return w.lastIndex }

// LastTerm returns the term of the entry at LastIndex.
func (w *Log) LastTerm() uint64 { return w.lastTerm }

// DurableIndex returns the index of the last entry whose write has finished.
func (w *Log) DurableIndex() uint64 { return w.entries.last() }

// DurableHardState returns the last hard state whose write has finished. Callers must not modify
// it.
func (w *Log) DurableHardState() *raftpb.HardState { return w.durable }

// InitialHardState returns the hard state that Raft was started with. Callers must not modify it.
func (w *Log) InitialHardState() *raftpb.HardState { return w.entries.hardState }

// Floor returns the index after which all entries can be read, from memory or from the WAL.
func (w *Log) Floor() uint64 { return w.entries.floor }

// LastTermStart returns the first known index of the last durable term.
func (w *Log) LastTermStart() uint64 { return w.entries.terms.lastBegan() }

// TermOf returns the term of an entry, durable or not. It returns 0 if the log does not contain the
// entry. Call it after a turn.
func (w *Log) TermOf(index uint64) uint64 {
	if index > w.lastIndex {
		return 0
	}
	for _, requests := range [][]appendRequest{w.queue, w.underWay} {
		for _, r := range slices.Backward(requests) {
			if es := r.batch.Entries; len(es) > 0 && index >= es[0].GetIndex() {
				return es[index-es[0].GetIndex()].GetTerm()
			}
			if s := r.batch.Snapshot; r.install != nil && index == s.Index {
				return s.Term
			} else if r.install != nil {
				return 0
			}
		}
	}
	term, _ := w.entries.Term(index) // 0 with an error
	return term
}

// TermsFrom returns a lookup of the terms of the durable entries from index on. It is a copy, so
// a worker may call it.
func (w *Log) TermsFrom(index uint64) func(index uint64) uint64 {
	return w.entries.terms.from(index).of
}

// EntriesAfter returns the durable entries in memory that follow index.
func (w *Log) EntriesAfter(index uint64) []*raftpb.Entry { return w.entries.after(index) }

// Unsynced yields the entries that are being written or queued, in order.
func (w *Log) Unsynced(yield func(*raftpb.Entry) bool) {
	for _, requests := range [][]appendRequest{w.underWay, w.queue} {
		for i := range requests {
			for _, e := range requests[i].batch.Entries {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// ConfChanges counts the membership changes in memory in the range (after, last].
func (w *Log) ConfChanges(after, last uint64) int { return w.entries.changes(after, last) }

// Removes reports whether an entry in memory, up to last, requests the removal of a member.
func (w *Log) Removes(id port.MemberID, last uint64) bool { return w.entries.removes(id, last) }

// Cached returns the number of entries in memory.
func (w *Log) Cached() int { return len(w.entries.list) }
