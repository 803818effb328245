package replicas

import "github.com/detcd/detcd/linearizability"

// Kept holds the promise that what was acknowledged stays, whatever befalls the members: one is repaired or replaced, or one alone is left of the cluster. Each leader has in its log
// all entries that clients had been told of before its election. So whatever it writes comes after them.
//
// Durability notices such a loss, too, where a member still knows the lost entry. This one needs nobody but the client.
type Kept struct {
	lastAcked       ackedEntry            // the last entry that a client was told of
	ackedAtElection map[uint64]ackedEntry // what it was when a leader was elected, by term; looked up, never ranged
}

// ackedEntry is an entry that a client knows to be committed, and the operation by which it does.
type ackedEntry struct {
	index uint64
	op    int
}

// Acknowledged notes the answer to an operation: its effect, or what it has read, is that of the log up to an entry.
func (k *Kept) Acknowledged(op int, index uint64) {
	if index > k.lastAcked.index {
		k.lastAcked = ackedEntry{index, op}
	}
}

// Newest is the last entry that a client was told of.
func (k *Kept) Newest() uint64 { return k.lastAcked.index }

// Elected notes that a term has a leader.
func (k *Kept) Elected(term uint64) {
	if k.ackedAtElection == nil {
		k.ackedAtElection = make(map[uint64]ackedEntry)
	}
	if _, known := k.ackedAtElection[term]; !known {
		k.ackedAtElection[term] = k.lastAcked
	}
}

// Committed looks at an entry that a member applies.
func (k *Kept) Committed(index, term uint64) *linearizability.Violation {
	if before := k.ackedAtElection[term]; index <= before.index {
		return linearizability.Broken("what was acknowledged stays", nil,
			"op %d was answered by entry %d. After that a leader was elected for term %d, and it has written entry %d: it lacked what was acknowledged",
			before.op, before.index, term, index).About(linearizability.Subject{Ops: []int{before.op}, Entries: []uint64{index, before.index}})
	}
	return nil
}

// Confirms looks at a leader that tells another member how far a linearizable read has to see.
func (k *Kept) Confirms(leader, term, index uint64) *linearizability.Violation {
	if before := k.ackedAtElection[term]; index < before.index {
		return linearizability.Broken("what was acknowledged stays", nil,
			"op %d was answered by entry %d. After that member %x was elected for term %d, and it confirms a read with entry %d",
			before.op, before.index, leader, term, index).About(linearizability.Subject{Ops: []int{before.op}, Members: []uint64{leader}})
	}
	return nil
}
