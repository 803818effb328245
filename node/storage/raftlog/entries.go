package raftlog

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// entryStore implements raft.Storage with the durable entries, and those released before their
// fsync. The newest are in memory. Older ones, down to the floor, are only in the WAL. A follower
// that needs entries up to the floor gets a snapshot of the current state.
type entryStore struct {
	hardState *raftpb.HardState
	confState func() *raftpb.ConfState
	// base is the index and term of the entry before cache[0]. That entry is not in memory.
	base struct{ index, term uint64 }
	// floor is the index before the first entry that can be read from the WAL.
	//
	// Invariant: floor <= base.index.
	floor uint64
	// terms has the terms of the entries from floor on, inclusive.
	terms termRuns
	// Invariant: cache[i].Index == base.index + 1 + i.
	cache []*raftpb.Entry
	// bytes is the total EntryBytes of cache.
	bytes int64
	// trimmed is the size of the trimmed entries that the array behind cache still references.
	trimmed int64
	// readOld returns entries in [lo, hi) that are only in the WAL. It returns none if they must be
	// read first, and Raft asks again later.
	readOld func(lo, hi, maxSize uint64) []*raftpb.Entry
	// snapshot describes a snapshot of the current state.
	snapshot func() (*raftpb.Snapshot, error)
}

var _ raft.Storage = (*entryStore)(nil)

// EntryBytes returns the size that an entry counts for: its data plus a fixed overhead.
func EntryBytes(e *raftpb.Entry) int64 { return int64(len(e.GetData())) + 64 }

// Trim evicts applied entries from memory, except for those that lagging followers may need.
func (l *Log) Trim(applied uint64) {
	l.applied = applied
	l.trim()
}

// trim evicts only synced entries, since evicted ones are read back from the WAL.
func (l *Log) trim() {
	keep := l.env.Config().CatchUpBytes
	if l.env.SoleMember() {
		keep /= 16 // enough for a first follower
	}
	l.entries.trim(min(l.applied, l.synced), l.env.Config().CatchUpEntries, keep)
}

// InitialState implements raft.Storage.
func (s *entryStore) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	return s.hardState, s.confState(), nil
}

// serves reports whether a follower that needs the entries from next on gets them, and not a
// snapshot. An empty member gets none from the WAL. The state is no larger than all entries, and
// the member writes its large values once instead of twice.
func (s *entryStore) serves(next uint64) bool {
	return next > s.floor && (next > 1 || s.base.index == 0)
}

// Entries implements raft.Storage.
func (s *entryStore) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	if !s.serves(lo) {
		return nil, raft.ErrCompacted
	}
	if hi > s.last()+1 {
		return nil, raft.ErrUnavailable
	}
	if lo <= s.base.index {
		return s.readOld(lo, min(hi, s.base.index+1), maxSize), nil
	}
	return limitSize(s.cache[lo-s.base.index-1:hi-s.base.index-1], maxSize), nil
}

// Term implements raft.Storage.
func (s *entryStore) Term(i uint64) (uint64, error) {
	switch {
	case i == s.base.index:
		return s.base.term, nil
	case i < s.floor:
		return 0, raft.ErrCompacted
	case i < s.base.index:
		return s.terms.of(i), nil
	case i > s.last():
		return 0, raft.ErrUnavailable
	}
	return s.cache[i-s.base.index-1].GetTerm(), nil
}

// LastIndex implements raft.Storage.
func (s *entryStore) LastIndex() (uint64, error) { return s.last(), nil }

// FirstIndex implements raft.Storage.
func (s *entryStore) FirstIndex() (uint64, error) { return s.floor + 1, nil }

// Snapshot implements raft.Storage.
func (s *entryStore) Snapshot() (*raftpb.Snapshot, error) { return s.snapshot() }

func (s *entryStore) last() uint64 { return s.base.index + uint64(len(s.cache)) }

var markOverwritten = mark.New("uncommitted entries are overwritten by another leader's")

// append adds entries, and replaces any existing ones from their first index on. That index
// is always above base, since only applied entries are trimmed, and Raft never replaces those.
func (s *entryStore) append(es []*raftpb.Entry) {
	if len(es) == 0 {
		return
	}
	first := es[0].GetIndex()
	if first <= s.base.index || first > s.last()+1 {
		panic(fmt.Sprintf("node: an append starts at %d, and entries %d to %d are in memory",
			first, s.base.index+1, s.last()))
	}
	if first <= s.last() {
		markOverwritten.Hit()
		keep := first - s.base.index - 1
		for _, e := range s.cache[keep:] {
			s.bytes -= EntryBytes(e)
		}
		// Copy, since Raft may still hold slices of the replaced entries.
		s.cache = append([]*raftpb.Entry(nil), s.cache[:keep]...)
		s.trimmed = 0
	}
	s.terms = s.terms.before(first)
	for _, e := range es {
		s.bytes += EntryBytes(e)
		s.terms = s.terms.add(e.GetIndex(), e.GetTerm())
	}
	s.cache = append(s.cache, es...)
}

// reset replaces all entries by a snapshot at index and term.
func (s *entryStore) reset(index, term uint64) {
	s.base.index = index
	s.base.term = term
	s.floor = index
	s.terms = termRuns{{index, term}}
	s.cache = nil
	s.bytes = 0
	s.trimmed = 0
}

// lowerFloor lowers the floor to index. The WAL must contain the entries after index, all with the
// term of base.
func (s *entryStore) lowerFloor(index uint64) {
	if index < s.floor {
		s.floor = index
		s.terms[0].first = index
	}
}

// raiseFloor raises the floor to index, but not above base.
func (s *entryStore) raiseFloor(index uint64) {
	index = min(index, s.base.index)
	if index > s.floor {
		s.floor = index
		s.terms = s.terms.from(index)
	}
}

var markTrimmedByBytes = mark.New(
	"entries are evicted from memory by the byte limit before the count limit")

// trim evicts applied entries from memory. It keeps the newest maxEntries of them, or fewer if the
// entries in memory would exceed maxBytes.
func (s *entryStore) trim(applied, maxEntries uint64, maxBytes int64) {
	n := 0
	for ; n < len(s.cache); n++ {
		index := s.base.index + 1 + uint64(n)
		if index > applied || s.bytes <= maxBytes && applied-index < maxEntries {
			break
		}
		markTrimmedByBytes.HitIf(applied-index < maxEntries)
		s.bytes -= EntryBytes(s.cache[n])
		s.trimmed += EntryBytes(s.cache[n])
	}
	if n == 0 {
		return
	}
	s.base.index = s.cache[n-1].GetIndex()
	s.base.term = s.cache[n-1].GetTerm()
	s.cache = s.cache[n:]
	// An occasional copy frees the trimmed entries. They must not be cleared in place, since Raft
	// messages that are still pending in this turn share the array.
	if s.trimmed >= s.bytes/4 {
		s.cache = slices.Clone(s.cache)
		s.trimmed = 0
	}
}

// removes reports whether an entry in memory, up to last, requests the removal of a member.
func (s *entryStore) removes(id port.MemberID, last uint64) bool {
	return slices.ContainsFunc(s.cache, func(e *raftpb.Entry) bool {
		if e.GetType() != raftpb.EntryConfChange || e.GetIndex() > last {
			return false
		}
		p, err := core.Decode(e, format.Newest, nil)
		if err != nil || p.Proposal == nil {
			return false
		}
		c := p.Proposal.Change
		return c.Kind == logentry.Remove && c.Member.ID == uint64(id) ||
			c.Kind == logentry.Replace && c.Member.Replaces == uint64(id)
	})
}

// confChanges counts the membership changes in memory in the range (after, last].
func (s *entryStore) confChanges(after, last uint64) (n int) {
	for i := max(after, s.base.index); i < min(last, s.last()); i++ {
		if s.cache[i-s.base.index].GetType() != raftpb.EntryNormal {
			n++
		}
	}
	return n
}

// after returns the entries in memory that follow index.
func (s *entryStore) after(index uint64) []*raftpb.Entry {
	return s.cache[min(max(index, s.base.index), s.last())-s.base.index:]
}

// limitSize returns the longest prefix that fits into maxSize bytes, but at least one entry.
func limitSize(es []*raftpb.Entry, maxSize uint64) []*raftpb.Entry {
	var size uint64
	for i, e := range es {
		size += uint64(EntryBytes(e))
		if i > 0 && size > maxSize {
			es = es[:i]
			break
		}
	}
	return es[:len(es):len(es)]
}
