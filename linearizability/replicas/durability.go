package replicas

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// Durability checks that a committed entry stays committed, and is the same on every member and
// after every restart (Raft thesis, section 3.2).
type Durability struct {
	entries map[uint64]committedEntry
	highest uint64 // highest index that any member has committed
}

type committedEntry struct{ member, term, hash uint64 }

// Committed records that a member considers an entry committed. hash covers its data.
func (d *Durability) Committed(member, index, term, hash uint64) *observed.Violation {
	if d.entries == nil {
		d.entries = make(map[uint64]committedEntry)
	}
	d.highest = max(d.highest, index)
	first, known := d.entries[index]
	if !known {
		if before, ok := d.entries[index-1]; ok && before.term > term {
			return observed.NewViolation("durability", nil, "entry %d is committed with term %d on member %x, the one before it with term %d on member %x",
				index, term, member, before.term, before.member).WithSubject(subjectOf(member, before.member, index-1, index))
		}
		if after, ok := d.entries[index+1]; ok && after.term < term {
			return observed.NewViolation("durability", nil, "entry %d is committed with term %d on member %x, the one after it with term %d on member %x",
				index, term, member, after.term, after.member).WithSubject(subjectOf(member, after.member, index, index+1))
		}
		d.entries[index] = committedEntry{member, term, hash}
		return nil
	}
	if first.term != term || first.hash != hash {
		difference := "the terms differ"
		if first.hash != hash {
			difference = "the contents differ"
		}
		return observed.NewViolation("durability", nil, "entry %d was committed with term %d on member %x, and is committed with term %d on member %x: %s",
			index, first.term, first.member, term, member, difference).WithSubject(subjectOf(member, first.member, index))
	}
	return nil
}

func subjectOf(member, other uint64, entries ...uint64) observed.Subject {
	return observed.Subject{Members: []uint64{member, other}, Entries: entries}
}

// Recovered checks that a member has every entry ever committed, once it and a quorum have
// recovered. This detects entries that all members have lost.
func (d *Durability) Recovered(member, commit uint64) *observed.Violation {
	if commit < d.highest {
		return observed.NewViolation("durability", nil, "entry %d was committed, member %x has recovered only %d", d.highest, member, commit).
			WithSubject(subjectOf(member, d.entries[d.highest].member, commit+1, d.highest))
	}
	return nil
}
