package raftlog

import "slices"

// termRuns is a run-length encoding of the terms of a log's entries. Each run extends from its
// first index to the start of the next run.
type termRuns []termRun

type termRun struct{ first, term uint64 }

// of returns the term of the entry at index, or 0 if index is before the first run.
func (t termRuns) of(index uint64) uint64 {
	for i := len(t) - 1; i >= 0; i-- {
		if t[i].first <= index {
			return t[i].term
		}
	}
	return 0
}

// add records the term of the entry after the last one.
func (t termRuns) add(index, term uint64) termRuns {
	if n := len(t); n > 0 && t[n-1].term == term {
		return t
	}
	return append(t, termRun{index, term})
}

// before returns the runs that start before index.
func (t termRuns) before(index uint64) termRuns {
	n := len(t)
	for n > 0 && t[n-1].first >= index {
		n--
	}
	return t[:n]
}

// from returns a copy without the runs that end before index.
func (t termRuns) from(index uint64) termRuns {
	n := 0
	for n+1 < len(t) && t[n+1].first <= index {
		n++
	}
	return slices.Clone(t[n:])
}

// lastStart returns the first known index of the last term.
func (t termRuns) lastStart() uint64 { return t[len(t)-1].first }
