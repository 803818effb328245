package statemachine

import (
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/format"
)

// sessionWindow is how far, in sequence numbers, a proposer's batches may overtake each other and still be applied. It decides what an entry does, so it is
// the same on all members: no option.
const sessionWindow = 1024

// session is what is known of one proposer's batches. As a row of a table it is never changed: a batch gives it other sequences.
type session struct {
	proposer MemberID
	*dedupWindow
}

// dedupWindow tell which batches of a proposer were applied: enough to apply each at most once, in bounded space.
type dedupWindow struct {
	incarnation uint64
	// floor: every sequence up to it has been applied or is given up on.
	floor uint64
	// applied holds a bit for each applied sequence in (floor, floor+sessionWindow], at sequence mod sessionWindow.
	// Invariant: all other bits are zero, and so is the one of floor+1.
	applied [sessionWindow / 64]uint64
}

func (w *dedupWindow) has(seq uint64) bool { return w.applied[seq%sessionWindow/64]>>(seq%64)&1 != 0 }
func (w *dedupWindow) set(seq uint64)      { w.applied[seq%sessionWindow/64] |= 1 << (seq % 64) }
func (w *dedupWindow) clear(seq uint64)    { w.applied[seq%sessionWindow/64] &^= 1 << (seq % 64) }

// seen says that the batch was applied, or is given up on. Number 0, which nothing has, always is.
func (w *dedupWindow) seen(incarnation, seq uint64) bool {
	if incarnation != w.incarnation {
		return incarnation < w.incarnation || seq == 0
	}
	return seq <= w.floor || seq-w.floor <= sessionWindow && w.has(seq)
}

// seenBeyond says that a later batch of the same run was applied, or one of a later run. Those between may have
// been lost.
func (w *dedupWindow) seenBeyond(incarnation, seq uint64) bool {
	if incarnation != w.incarnation {
		return incarnation < w.incarnation
	}
	for n := max(seq, w.floor) + 1; n <= w.floor+sessionWindow; n++ {
		if w.has(n) {
			return true
		}
	}
	return w.floor > seq
}

var (
	markDuplicateBatch  = mark.New("a batch is in the log twice: the second has no effect")
	markOldIncarnation  = mark.Rare("a batch of a proposer's former life comes after its new life's first")
	markBatchAbandoned  = mark.Rare("a session's window is full: a batch that never came is given up on")
	markBatchOutOfOrder = mark.New("a batch fills a gap: later ones of its proposer were applied before it")
)

// admit says whether the batch is new, and notes it then. Sequences start at 1 in each incarnation. A batch whose sequence lies sessionWindow or more
// below the highest one is given up on, as if it was lost: it is not applied, and its proposer is told so.
func (w *dedupWindow) admit(incarnation, seq uint64) bool {
	if w.seen(incarnation, seq) {
		markDuplicateBatch.Hit()
		markOldIncarnation.HitIf(incarnation < w.incarnation)
		return false
	}
	if incarnation > w.incarnation {
		*w = dedupWindow{incarnation: incarnation}
	}
	if seq-w.floor > 2*sessionWindow { // nothing in the window stays in it
		w.applied = [sessionWindow / 64]uint64{}
		w.floor = seq - sessionWindow
	}
	for seq-w.floor > sessionWindow {
		markBatchAbandoned.Hit()
		w.floor++
		w.clear(w.floor)
	}
	w.set(seq)
	markBatchOutOfOrder.HitIf(w.has(seq + 1))
	for w.has(w.floor + 1) {
		w.floor++
		w.clear(w.floor)
	}
	return true
}

// bootstrapTerm is raft's term of the entries that found a cluster; all others have a higher one.
const bootstrapTerm = 1

var markProposerRemoved = mark.Rare("a batch comes of one who is no member any more")

// admit says whether an envelope may take effect: from a member, of its newest incarnation, not seen before. What founds a cluster has no origin,
// and in format version 1 no change of the membership has one; nothing else is without.
func (m *Machine) admit(e *Envelope) bool {
	o := e.Origin
	if o == (Origin{}) {
		if e.Raise != 0 || e.Change != nil && e.Change.Kind == Bootstrap {
			return m.term <= bootstrapTerm+2 // they may follow a restored state, in the term between
		}
		return e.Change != nil && (m.term == bootstrapTerm || m.format == format.Batches)
	}
	if m.members.Len() > 0 && !m.members.Has(MemberInfo{ID: o.Proposer}) {
		markProposerRemoved.Hit()
		return false
	}
	old, known := m.sessions.Get(session{proposer: o.Proposer})
	next := dedupWindow{}
	if known {
		next = *old.dedupWindow
	}
	fresh := next.admit(o.Incarnation, o.Sequence)
	if fresh || !known {
		m.sessions.Put(session{o.Proposer, &next})
	}
	return fresh
}

// SessionWindow is how many of a proposer's newest batches are told apart. An older batch counts as applied already. So a proposer keeps the
// sequences of all batches that it waits for within so many.
const SessionWindow = sessionWindow

// Seen says whether the batch of that sequence was applied, or is given up on.
func (m *Machine) Seen(proposer MemberID, incarnation, sequence uint64) bool {
	s, known := m.sessions.Get(session{proposer: proposer})
	return known && s.seen(incarnation, sequence)
}

// SeenBeyond says whether a later batch of the proposer's was applied, of this run or of a later one.
func (m *Machine) SeenBeyond(proposer MemberID, incarnation, sequence uint64) bool {
	s, known := m.sessions.Get(session{proposer: proposer})
	return known && s.seenBeyond(incarnation, sequence)
}

// HasProposed says whether a batch of that proposer was ever applied.
func (m *Machine) HasProposed(proposer MemberID) bool {
	return m.sessions.Has(session{proposer: proposer})
}

// LastIncarnation is the newest run of a proposer of which a batch was applied; 0: none.
func (m *Machine) LastIncarnation(proposer MemberID) uint64 {
	s, known := m.sessions.Get(session{proposer: proposer})
	if !known {
		return 0
	}
	return s.incarnation
}
