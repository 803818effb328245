package core

import (
	"github.com/detcd/detcd/statemachine"
)

// FirstTerm is the term of the entries that bootstrap a cluster. All later entries, and all
// elections, have higher terms.
const FirstTerm = 1

// RestoredEntryTerm is the term of the last entry of a restored state. It is higher than FirstTerm.
// So a member that is started with an empty disk by mistake does not bootstrap a cluster, but is
// admitted by a leader.
const RestoredEntryTerm = FirstTerm + 1

const (
	// termsPerEra is the number of terms in an era: one election per second for 30 years.
	termsPerEra = 1_000_000_000
	// maxEra keeps terms below 2^53, so that JSON parsers read them exactly.
	maxEra = 999_999
)

// EraOf returns the era of a term. An era is the range of terms that one history of a cluster uses,
// so that Raft never confuses the entries of two histories. A bootstrapped cluster is in era 0.
func EraOf(term uint64) uint64 { return term / termsPerEra }

// FirstTermOf returns the first term of a cluster that is restored from state. Its era follows from
// the hash of the data.
func FirstTermOf(state *statemachine.View) uint64 {
	return (1 + state.DataHash()%maxEra) * termsPerEra
}

// EraStart returns the first term of a term's era.
func EraStart(term uint64) uint64 { return EraOf(term) * termsPerEra }
