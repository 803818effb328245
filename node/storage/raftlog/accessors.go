package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
)

// Storage returns Raft's view of the log, which may include unsynced entries.
func (l *Log) Storage() raft.Storage { return l.entries }

// LastIndex returns the index of the last entry that Raft has handed over, durable or not.
func (l *Log) LastIndex() uint64 { return l.lastIndex }

// LastTerm returns the term of the entry at LastIndex.
func (l *Log) LastTerm() uint64 { return l.lastTerm }

// DurableIndex returns the index of the last entry whose write has finished.
func (l *Log) DurableIndex() uint64 { return l.durableLast }

// DurableHardState returns the last hard state whose write has finished. Callers must not modify
// it.
func (l *Log) DurableHardState() *raftpb.HardState { return l.durable }

// InitialHardState returns the hard state that Raft was started with. Callers must not modify it.
func (l *Log) InitialHardState() *raftpb.HardState { return l.entries.hardState }

// Floor returns the index after which all entries can be read, from memory or from the WAL.
func (l *Log) Floor() uint64 { return l.entries.floor }

// LastTermStart returns the first known index of the last term in Storage.
func (l *Log) LastTermStart() uint64 { return l.entries.terms.lastStart() }

// TermOf returns the term of an entry, durable or not. It returns 0 if the log does not contain the
// entry. Call it after a turn.
func (l *Log) TermOf(index uint64) uint64 {
	if index > l.lastIndex {
		return 0
	}
	for _, requests := range [][]appendRequest{l.queue, l.inFlight} {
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
	term, _ := l.entries.Term(index) // 0 with an error
	return term
}

// TermsFrom returns a lookup of the terms of the entries in Storage from index on. It is a copy,
// so a worker may call it.
func (l *Log) TermsFrom(index uint64) func(index uint64) uint64 {
	return l.entries.terms.from(index).of
}

// EntriesAfter returns the entries of Storage that are in memory and follow index.
func (l *Log) EntriesAfter(index uint64) []*raftpb.Entry { return l.entries.after(index) }

// Unsynced yields the entries that are being written or queued, in order.
func (l *Log) Unsynced(yield func(*raftpb.Entry) bool) {
	for _, requests := range [][]appendRequest{l.inFlight, l.queue} {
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
func (l *Log) ConfChanges(after, last uint64) int { return l.entries.confChanges(after, last) }

// Removes reports whether an entry in memory, up to last, requests the removal of a member.
func (l *Log) Removes(id port.MemberID, last uint64) bool { return l.entries.removes(id, last) }

// Cached returns the number of entries in memory.
func (l *Log) Cached() int { return len(l.entries.cache) }
