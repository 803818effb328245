package wal

import "fmt"

// state is the result of applying all records up to some point, without the entries' data. Writing
// and reading both use it, so a batch that Write rejects counts as corruption when it is read.
type state struct {
	term, vote, commit uint64
	hasHardState       bool
	snapshot           SnapshotMark
	hasSnapshot        bool
	last, lastTerm     uint64 // of the last entry, or of the snapshot
	// Invariant: ascending, ends with lastTerm, covers all indexes above snapshot.Index
	runs []termRun
}

// termRun gives the term of the entries from first up to the next run's first.
type termRun struct{ first, term uint64 }

// The mutating methods below return the violated rule, or "". After a violation the state must not
// be used.

func (s *state) addEntry(index, term uint64) string {
	if index == 0 || index > s.last+1 {
		return fmt.Sprintf("entry %d follows entry %d", index, s.last)
	}
	if index <= s.commit {
		return fmt.Sprintf("entry %d (term %d) replaces one that is committed (up to %d)", index, term, s.commit)
	}
	for len(s.runs) > 0 && s.runs[len(s.runs)-1].first >= index {
		s.runs = s.runs[:len(s.runs)-1]
	}
	var prevTerm uint64
	if len(s.runs) > 0 {
		prevTerm = s.runs[len(s.runs)-1].term
	}
	if term == 0 || term < prevTerm {
		return fmt.Sprintf("entry %d has term %d, the one before it %d", index, term, prevTerm)
	}
	if term != prevTerm {
		s.runs = append(s.runs, termRun{index, term})
	}
	s.last = index
	s.lastTerm = term
	return ""
}

// isNewer reports whether m is newer than the current snapshot mark. It is not if the leader sent a
// later snapshot while m's snapshot was being written in the background.
func (s *state) isNewer(m *SnapshotMark) bool { return !s.hasSnapshot || m.Index > s.snapshot.Index }

// contradicts reports whether the log ends before m, or has another term at m's index.
func (s *state) contradicts(m *SnapshotMark) bool {
	if m.Index > s.last {
		return true
	}
	for i := len(s.runs) - 1; i >= 0; i-- {
		if s.runs[i].first <= m.Index {
			return s.runs[i].term != m.Term
		}
	}
	return false
}

func (s *state) setSnapshot(m *SnapshotMark, reset bool) string {
	if m.Index == 0 {
		return "snapshot mark at index 0"
	}
	if s.hasSnapshot && m.Index <= s.snapshot.Index {
		return fmt.Sprintf("snapshot mark at %d after one at %d", m.Index, s.snapshot.Index)
	}
	if !reset && s.contradicts(m) {
		return fmt.Sprintf("snapshot mark at %d (term %d) contradicts the log, which ends at %d", m.Index, m.Term, s.last)
	}
	if reset && m.Index < s.commit {
		return fmt.Sprintf("snapshot mark at %d (term %d) voids entries committed up to %d", m.Index, m.Term, s.commit)
	}
	if reset {
		s.runs = append(s.runs[:0], termRun{m.Index, m.Term})
		s.last = m.Index
		s.lastTerm = m.Term
	}
	for len(s.runs) > 1 && s.runs[1].first <= m.Index {
		s.runs = s.runs[1:]
	}
	s.snapshot = SnapshotMark{Index: m.Index, Term: m.Term, ConfState: append([]byte(nil), m.ConfState...)}
	s.hasSnapshot = true
	if s.commit < m.Index {
		// A snapshot holds only committed entries, so its mark implies a commit index.
		s.commit = m.Index
		s.hasHardState = true
	}
	if s.term < m.Term {
		s.term = m.Term
		s.vote = 0
		s.hasHardState = true
	}
	return ""
}

func (s *state) setHardState(term, vote, commit uint64) string {
	switch {
	case term < s.term:
		return fmt.Sprintf("term %d after term %d", term, s.term)
	case term == s.term && s.vote != 0 && vote != s.vote:
		return fmt.Sprintf("vote for %x in term %d after one for %x", vote, term, s.vote)
	case commit < s.commit:
		return fmt.Sprintf("commit index %d after %d", commit, s.commit)
	case commit > s.last:
		return fmt.Sprintf("commit index %d beyond the last entry, %d", commit, s.last)
	}
	s.term = term
	s.vote = vote
	s.commit = commit
	s.hasHardState = true
	return ""
}

// equal reports whether s and o agree in all fields that a segment header stores.
func (s *state) equal(o *state) bool {
	return s.term == o.term && s.vote == o.vote && s.commit == o.commit && s.hasHardState == o.hasHardState &&
		s.hasSnapshot == o.hasSnapshot && s.snapshot.Index == o.snapshot.Index && s.snapshot.Term == o.snapshot.Term &&
		string(s.snapshot.ConfState) == string(o.snapshot.ConfState) && s.last == o.last && s.lastTerm == o.lastTerm
}
