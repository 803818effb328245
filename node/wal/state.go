package wal

import "fmt"

// state is what all records up to some point add up to, apart from the entries' data. Writing and reading both go through it. So what Write
// refuses is also what counts as corruption when it is read.
type state struct {
	term, vote, commit uint64
	hasHardState       bool
	snapshot           SnapshotMark
	hasSnapshot        bool
	last, lastTerm     uint64    // the last entry, or the mark's
	runs               []termRun // Invariant: ascending, ends with lastTerm's; covers at least the indexes above mark.Index
}

// termRun says that the entries from index first up to the next run's first have this term.
type termRun struct{ first, term uint64 }

// Each method below returns "" if all is well, and else the rule that was broken. After that the state must not be used any more.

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
	s.last, s.lastTerm = index, term
	return ""
}

// isNewer reports whether m is newer than the present mark. It need not be: while a snapshot was written in the background, a later one may have
// come from the leader. Then the mark of the first one means nothing.
func (s *state) isNewer(m *SnapshotMark) bool { return !s.hasSnapshot || m.Index > s.snapshot.Index }

// contradicts reports whether the log does not lead up to m: it ends before it, or has another term there.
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
		s.last, s.lastTerm = m.Index, m.Term
	}
	for len(s.runs) > 1 && s.runs[1].first <= m.Index {
		s.runs = s.runs[1:]
	}
	s.snapshot, s.hasSnapshot = SnapshotMark{Index: m.Index, Term: m.Term, ConfState: append([]byte(nil), m.ConfState...)}, true
	if s.commit < m.Index {
		// A snapshot holds committed entries only. So its mark tells a commit index, as a hard state does.
		s.commit, s.hasHardState = m.Index, true
	}
	if s.term < m.Term {
		s.term, s.vote, s.hasHardState = m.Term, 0, true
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
	s.term, s.vote, s.commit, s.hasHardState = term, vote, commit, true
	return ""
}

// equal reports whether a segment header's state o is s, as far as headers tell.
func (s *state) equal(o *state) bool {
	return s.term == o.term && s.vote == o.vote && s.commit == o.commit && s.hasHardState == o.hasHardState &&
		s.hasSnapshot == o.hasSnapshot && s.snapshot.Index == o.snapshot.Index && s.snapshot.Term == o.snapshot.Term &&
		string(s.snapshot.ConfState) == string(o.snapshot.ConfState) && s.last == o.last && s.lastTerm == o.lastTerm
}
