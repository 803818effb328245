package statemachine

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// sessionWindow is how far a proposer's batches may be reordered, in sequence numbers, and still be
// applied. It affects the result of an entry, so it cannot be configurable.
const sessionWindow = 1024

// session is a proposer's deduplication state. Rows are immutable, so each batch copies the window.
type session struct {
	proposer logentry.MemberID
	*dedupWindow
}

// dedupWindow records a proposer's applied batches in bounded space, to apply each at most once.
type dedupWindow struct {
	incarnation uint64
	// Every sequence up to floor is applied or abandoned.
	floor uint64
	// applied has a bit for each applied sequence in (floor, floor+sessionWindow], at sequence mod
	// sessionWindow. All other bits are zero, and so is that of floor+1.
	applied [sessionWindow / 64]uint64
}

func (w *dedupWindow) has(seq uint64) bool { return w.applied[seq%sessionWindow/64]>>(seq%64)&1 != 0 }
func (w *dedupWindow) set(seq uint64)      { w.applied[seq%sessionWindow/64] |= 1 << (seq % 64) }
func (w *dedupWindow) clear(seq uint64)    { w.applied[seq%sessionWindow/64] &^= 1 << (seq % 64) }

// seen reports whether a batch is applied or abandoned. The unused sequence 0 always is.
func (w *dedupWindow) seen(incarnation, seq uint64) bool {
	if incarnation != w.incarnation {
		return incarnation < w.incarnation || seq == 0
	}
	return seq <= w.floor || seq-w.floor <= sessionWindow && w.has(seq)
}

// seenBeyond reports whether a later batch of this incarnation, or any batch of a later one, was
// applied. Batches in between may be lost.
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
	markDuplicateBatch = mark.New("a batch is in the log twice: the second has no effect")
	markOldIncarnation = mark.Rare(
		"a batch of an old incarnation follows one of a newer incarnation")
	markBatchAbandoned = mark.Rare(
		"a deduplication window is full, and a missing batch is abandoned")
	markBatchOutOfOrder = mark.New("a batch fills a gap: later ones of its proposer were applied before it")
)

// admit reports whether a batch is new, and if so records it. Sequences start at 1 in each
// incarnation. A batch that is sessionWindow or more below the highest one is abandoned as lost: it
// is not applied, and its proposer learns that.
func (w *dedupWindow) admit(incarnation, seq uint64) bool {
	if w.seen(incarnation, seq) {
		markDuplicateBatch.Hit()
		markOldIncarnation.HitIf(incarnation < w.incarnation)
		return false
	}
	if incarnation > w.incarnation {
		*w = dedupWindow{incarnation: incarnation}
	}
	if seq-w.floor > 2*sessionWindow { // the whole window is replaced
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

// bootstrapTerm is the Raft term of an empty cluster's bootstrap entries. All other entries have a
// higher one.
const bootstrapTerm = 1

var markProposerRemoved = mark.Rare("a batch is ignored, as its proposer is no longer a member")

// admit reports whether a proposal may take effect: it is new, and from a member's newest
// incarnation. Only bootstrap entries, and membership changes of format version 1, have no origin.
func (m *Machine) admit(e *logentry.Proposal) bool {
	o := e.Origin
	if o == (logentry.Origin{}) {
		if e.Raise != 0 || e.Change != nil && e.Change.Kind == logentry.Bootstrap {
			return m.term <= bootstrapTerm+2 // they may follow a restored state, of bootstrapTerm+1
		}
		return e.Change != nil && (m.term == bootstrapTerm || m.format == format.Batches)
	}
	if m.members.Len() > 0 && !m.members.Has(logentry.MemberInfo{ID: o.Proposer}) {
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

// SessionWindow is the size of a proposer's deduplication window. An older batch counts as applied,
// so a proposer must keep all its pending sequences within the window.
const SessionWindow = sessionWindow

// Seen reports whether a batch is applied or abandoned.
func (m *Machine) Seen(proposer logentry.MemberID, incarnation, sequence uint64) bool {
	s, known := m.sessions.Get(session{proposer: proposer})
	return known && s.seen(incarnation, sequence)
}

// SeenBeyond reports whether a later batch of this incarnation, or any batch of a later one, was
// applied.
func (m *Machine) SeenBeyond(proposer logentry.MemberID, incarnation, sequence uint64) bool {
	s, known := m.sessions.Get(session{proposer: proposer})
	return known && s.seenBeyond(incarnation, sequence)
}

// HasProposed reports whether any batch of the proposer was applied.
func (m *Machine) HasProposed(proposer logentry.MemberID) bool {
	return m.sessions.Has(session{proposer: proposer})
}

// LastIncarnation returns the proposer's newest incarnation with an applied batch, or 0.
func (m *Machine) LastIncarnation(proposer logentry.MemberID) uint64 {
	s, known := m.sessions.Get(session{proposer: proposer})
	if !known {
		return 0
	}
	return s.incarnation
}
