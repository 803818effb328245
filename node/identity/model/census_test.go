package model

import (
	"fmt"
	"iter"
	"slices"
	"testing"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/storage/wal"
)

// This file checks identity.Census on every state in which an election can begin. A log is its
// length: the entries are those of one leader.

const censusTimeout = 2 // in ticks

// voter is one member at the beginning of an election.
type voter struct {
	// Acknowledged is the length of the log that it has acknowledged. Stored is less on an old copy.
	Acknowledged, Stored int
	// KnownCommit is its commit index.
	KnownCommit int
	// A voter that is Up responds to all others that are.
	Up, Restarted bool
}

type electorate []voter

// electorates yields all states of n voters with logs of up to length entries, but for their order.
func electorates(n, length int) iter.Seq[electorate] {
	var kinds []voter
	for acknowledged := range length + 1 {
		kinds = append(kinds, voter{Acknowledged: acknowledged, Stored: acknowledged})
		for stored := range acknowledged + 1 {
			for known := range stored + 1 {
				kinds = append(kinds, voter{acknowledged, stored, known, true, true})
				if stored == acknowledged {
					kinds = append(kinds, voter{acknowledged, stored, known, true, false})
				}
			}
		}
	}
	return func(yield func(electorate) bool) {
		var extend func(e electorate, from int) bool
		extend = func(e electorate, from int) bool {
			if len(e) == n {
				committed := e.committed()
				knowsTooMuch := func(v voter) bool { return v.KnownCommit > committed }
				return slices.ContainsFunc(e, knowsTooMuch) || yield(e)
			}
			for i := from; i < len(kinds); i++ {
				if !extend(append(e, kinds[i]), i) {
					return false
				}
			}
			return true
		}
		extend(nil, 0)
	}
}

func (e electorate) count(matches func(voter) bool) (n int) {
	for _, v := range e {
		if matches(v) {
			n++
		}
	}
	return n
}

// committed returns the length of the log that a quorum has acknowledged.
func (e electorate) committed() (length int) {
	for 2*e.count(func(v voter) bool { return v.Acknowledged > length }) > len(e) {
		length++
	}
	return length
}

// elects reports whether a log can win an election after some ticks.
func (e electorate) elects(length, ticks int, withCensus bool) bool {
	end := func(length int) wal.LogEnd { return wal.LogEnd{Index: uint64(length), Term: 2} }
	turnout := identity.Turnout{Voters: len(e), Silent: e.count(func(v voter) bool { return !v.Up })}
	votes := 0
	for i, v := range e {
		var census identity.Census
		for j, peer := range e {
			if j != i && peer.Up {
				census.Record(end(peer.Stored), end(peer.KnownCommit))
			}
		}
		for range ticks {
			census.Tick(turnout, true)
		}
		objects := census.Judge(end(length), turnout, censusTimeout) != identity.NoObjection
		if v.Up && v.Stored <= length && !(withCensus && v.Restarted && objects) {
			votes++
		}
	}
	return 2*votes > len(e)
}

// violation describes how an election breaks a promise of node/members.md, or returns "".
func (e electorate) violation(withCensus bool) string {
	longest, known, up := 0, 0, 0
	for _, v := range e {
		if v.Up {
			longest, known, up = max(longest, v.Stored), max(known, v.KnownCommit), up+1
		}
	}
	for _, v := range e {
		switch {
		case !v.Up:
		case v.Stored < min(longest, e.committed()) && e.elects(v.Stored, 5*censusTimeout, withCensus):
			return "a committed entry is lost before the log that has it could win"
		case v.Stored < known && e.elects(v.Stored, 100*censusTimeout, withCensus):
			return "an entry is lost that a responding voter knows to be committed"
		case v.Stored < e.committed() && up < len(e) &&
			e.elects(v.Stored, censusTimeout-1, withCensus):
			return "a committed entry is lost before a silent voter could respond"
		}
	}
	restarted := e.count(func(v voter) bool { return v.Restarted })
	switch {
	case 2*up <= len(e):
	case !e.elects(longest, censusTimeout, withCensus):
		return "a quorum waits for more than one election timeout"
	case (up == len(e) || restarted == 0) && !e.elects(longest, 0, withCensus):
		return "an election waits, although no voter is silent or none has restarted"
	}
	return ""
}

func firstViolation(withCensus bool) (states int, text string) {
	sizes := [][2]int{{2, 2}, {3, 2}, {5, 1}}
	if *full {
		sizes = [][2]int{{2, 3}, {3, 3}, {4, 2}, {5, 2}, {7, 1}}
	}
	for _, size := range sizes {
		for e := range electorates(size[0], size[1]) {
			states++
			if text := e.violation(withCensus); text != "" {
				return states, fmt.Sprintf("%s: %+v", text, e)
			}
		}
	}
	return states, ""
}

func TestCensus_PropertiesHold(t *testing.T) {
	states, violation := firstViolation(true)
	t.Logf("%d states", states)
	if violation != "" {
		t.Error(violation)
	}
}

func TestCensus_FindsCounterexample(t *testing.T) {
	states, violation := firstViolation(false)
	if violation == "" {
		t.Fatalf("without a census, the properties hold in all %d states", states)
	}
	t.Log("without a census,", violation)
}
