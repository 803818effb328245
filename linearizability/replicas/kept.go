package replicas

import "github.com/detcd/detcd/linearizability"

// Kept checks that acknowledged entries survive, even if a member is repaired or replaced, or only
// one member remains. A leader's log has all entries acknowledged before its election, so its own
// entries follow them.
//
// Durability also detects such a loss if a member still has the lost entry. Kept needs only the
// client.
type Kept struct {
	lastAcked       ackedEntry
	ackedAtElection map[uint64]ackedEntry // lastAcked at each election, by term; never ranged
}

// ackedEntry is an entry that a client knows to be committed, through operation op.
type ackedEntry struct {
	index uint64
	op    int
}

// Acknowledged records a response that reflects the log up to index.
func (k *Kept) Acknowledged(op int, index uint64) {
	if index > k.lastAcked.index {
		k.lastAcked = ackedEntry{index, op}
	}
}

// Newest returns the highest acknowledged index.
func (k *Kept) Newest() uint64 { return k.lastAcked.index }

// Elected records that a term has a leader.
func (k *Kept) Elected(term uint64) {
	if k.ackedAtElection == nil {
		k.ackedAtElection = make(map[uint64]ackedEntry)
	}
	if _, known := k.ackedAtElection[term]; !known {
		k.ackedAtElection[term] = k.lastAcked
	}
}

// Committed checks an entry that a member applies.
func (k *Kept) Committed(index, term uint64) *linearizability.Violation {
	if before := k.ackedAtElection[term]; index <= before.index {
		return linearizability.Broken("what was acknowledged stays", nil,
			"op %d was acknowledged at entry %d. A leader elected later, for term %d, wrote entry %d, so it lacked acknowledged entries",
			before.op, before.index, term, index).About(linearizability.Subject{Ops: []int{before.op}, Entries: []uint64{index, before.index}})
	}
	return nil
}

// Confirms checks a read index that a leader sends to another member.
func (k *Kept) Confirms(leader, term, index uint64) *linearizability.Violation {
	if before := k.ackedAtElection[term]; index < before.index {
		return linearizability.Broken("what was acknowledged stays", nil,
			"op %d was acknowledged at entry %d. Then member %x was elected for term %d, and confirms a read at entry %d",
			before.op, before.index, leader, term, index).About(linearizability.Subject{Ops: []int{before.op}, Members: []uint64{leader}})
	}
	return nil
}
