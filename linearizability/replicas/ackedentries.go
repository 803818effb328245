package replicas

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// AckedEntries checks that acknowledged entries survive, even if a member is repaired or replaced,
// or only one member remains. A leader's log has all entries acknowledged before its election, so
// its own entries follow them.
//
// Durability also detects such a loss if a member still has the lost entry. Kept needs only the
// client.
type AckedEntries struct {
	lastAcked       ackedEntry
	ackedAtElection map[uint64]ackedEntry // lastAcked at each election, by term; never ranged
}

// ackedEntry is an entry that a client knows to be committed, through operation op.
type ackedEntry struct {
	index uint64
	op    int
}

// Acknowledged records a response that reflects the log up to index.
func (k *AckedEntries) Acknowledged(op int, index uint64) {
	if index > k.lastAcked.index {
		k.lastAcked = ackedEntry{index, op}
	}
}

// Highest returns the highest acknowledged index.
func (k *AckedEntries) Highest() uint64 { return k.lastAcked.index }

// Elected records that a term has a leader.
func (k *AckedEntries) Elected(term uint64) {
	if k.ackedAtElection == nil {
		k.ackedAtElection = make(map[uint64]ackedEntry)
	}
	if _, known := k.ackedAtElection[term]; !known {
		k.ackedAtElection[term] = k.lastAcked
	}
}

// Committed checks an entry that a member applies.
func (k *AckedEntries) Committed(index, term uint64) *observed.Violation {
	if before := k.ackedAtElection[term]; index <= before.index {
		return observed.NewViolation("what was acknowledged stays", nil,
			"op %d was acknowledged at entry %d. A leader elected later, for term %d, wrote entry %d, so it lacked acknowledged entries",
			before.op, before.index, term, index).WithSubject(observed.Subject{Ops: []int{before.op}, Entries: []uint64{index, before.index}})
	}
	return nil
}

// CheckReadIndex checks a read index that a leader sends to another member.
func (k *AckedEntries) CheckReadIndex(leader, term, index uint64) *observed.Violation {
	if before := k.ackedAtElection[term]; index < before.index {
		return observed.NewViolation("what was acknowledged stays", nil,
			"op %d was acknowledged at entry %d. Then member %x was elected for term %d, and confirms a read at entry %d",
			before.op, before.index, leader, term, index).WithSubject(observed.Subject{Ops: []int{before.op}, Members: []uint64{leader}})
	}
	return nil
}
