package core

import "github.com/detcd/detcd/statemachine"

// FirstTerm is raft's term of the entries that found a cluster. All later entries, and all elections, have higher terms.
const FirstTerm = 1

// RestoredEntryTerm is the term of the entry that a restored state is as of. It is higher than that
// of the entries that found an empty cluster. So a member that is started with an empty disk by
// mistake founds nothing, and is let in by a leader.
const RestoredEntryTerm = FirstTerm + 1

const (
	// eraTerms is how many terms an era has: an election each second for 30 years.
	eraTerms = 1_000_000_000
	// eraMax keeps terms below 2^53, so that readers of JSON get them exactly.
	eraMax = 999_999
)

func EraOf(term uint64) uint64 { return term / eraTerms }

// FirstTermOf is the term in which a cluster begins with a state.
func FirstTermOf(state *statemachine.View) uint64 { return (1 + state.DataHash()%eraMax) * eraTerms }
