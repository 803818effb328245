package node

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// mending gets values from other members that are damaged on this member's disk. Who reads a value
// finds out; a scrub reads those that nobody reads. Members that have a version of a key have the same
// value with it, and this one knows its checksum.
type mending struct {
	*core
	idle
	machine   *writableMachine // is given the values that were damaged
	entries   *entries
	views     *views
	snapshots *snapshots
	mended    func() // all that was wanted is there again
	// found are values that could not be read since the last tick, as a stack. Any goroutine adds to it.
	found atomic.Pointer[unread]
	// wanted are those that others are asked for.
	wanted []*wanted
	// renew: the last snapshot names places that are damaged, and what was there is in memory only. So
	// another snapshot is due when all has come that is wanted.
	renew bool
}

type unread struct {
	*statemachine.ValueError
	below *unread
}

// wanted is a value that is damaged here.
type wanted struct {
	*statemachine.ValueError
	asked   int             // how often
	without []port.MemberID // those who have said that they can't help
	gone    bool            // one of them has removed that version
	askAt   port.Instant    // when to ask again
	askedAt port.Instant    // when somebody was asked last
	waits   []func()        // called when it is there, or nobody has it
	nobody  bool            // all were asked in vain, and the log says so
	holdsUp bool            // an entry waits for it, and all later ones
}

const (
	// wantedMost is how many values are asked for at a time. Others wait until somebody reads them again.
	wantedMost = 64
	// askTicks is after how many ticks another member is asked. Where nobody had it and no entry waits for
	// it, that is askAgain if it is read again, as by a follower that needs the state, and else askRarely.
	askTicks, askAgain, askRarely = 5, 50, 600
	// roundsAsked is how often each member is asked before it is said that nobody has a value.
	roundsAsked = 3
)

// damaged takes notice of a value that can't be read. Any goroutine may call it.
func (m *mending) damaged(v *statemachine.ValueError) {
	if errors.Is(v, values.ErrClosed) {
		return
	}
	top := &unread{ValueError: v}
	for {
		if top.below = m.found.Load(); m.found.CompareAndSwap(top.below, top) {
			return
		}
	}
}

// await calls done in a turn: when a value is there, or as soon as nobody has it.
func (m *mending) await(v *statemachine.ValueError, done func()) {
	if w := m.want(v); w != nil && !w.nobody && m.failed == nil && !m.stopping {
		w.waits = append(w.waits, done)
		return
	}
	done()
}

var markValueDamaged = mark.Rare("a value is damaged on a disk, and others are asked for it")

// want asks for a value, unless it is there by now. It returns nil if it is, or if there are too many.
func (m *mending) want(v *statemachine.ValueError) *wanted {
	for _, w := range m.wanted {
		if w.is(v.Key, v.Revision) {
			if w.nobody { // somebody needs it: whoever was away may be back
				w.askAt = min(w.askAt, w.askedAt.Add(askAgain*m.config.TickInterval))
			}
			return w
		}
	}
	if !m.machine.Lacks(v.Key, v.Revision) {
		return nil
	}
	if len(m.wanted) == wantedMost {
		i := slices.IndexFunc(m.wanted, func(w *wanted) bool { return w.nobody })
		if i < 0 {
			return nil
		}
		m.wanted = slices.Delete(m.wanted, i, i+1) // whoever reads it next asks again
	}
	markValueDamaged.Hit()
	w := &wanted{ValueError: v}
	m.wanted = append(m.wanted, w)
	m.log(port.Error, "a value on this member's disk is damaged; asking the other members for it", "key", string(v.Key), "revision", v.Revision.Main, "error", v.Err)
	if damage := (*wal.CorruptError)(nil); errors.As(v, &damage) {
		m.ports.Observer.Damaged(damage.File, damage.Offset, false)
	}
	return w
}

func (w *wanted) is(key []byte, at statemachine.Revision) bool {
	return w.Revision == at && string(w.Key) == string(key)
}

// lost says whether no member can tell a value: each of the others has said so. A member that the
// cluster has removed since will never tell.
func (m *mending) lost(v *statemachine.ValueError) bool {
	w, others := m.want(v), m.others()
	if w == nil || len(others) == 0 {
		return w != nil
	}
	if !w.holdsUp {
		w.holdsUp, w.askAt = true, m.now()
	}
	return !slices.ContainsFunc(others, func(id port.MemberID) bool {
		return !slices.Contains(w.without, id) && !m.entries.removes(id, m.raft.BasicStatus().GetCommit())
	})
}

// asksFor says whether a value is wanted still.
func (m *mending) asksFor(v *statemachine.ValueError) bool {
	return slices.ContainsFunc(m.wanted, func(w *wanted) bool { return w.is(v.Key, v.Revision) })
}

// goneOn says whether another member has compacted a value away: then it has applied all that depends
// on it.
func (m *mending) goneOn(v *statemachine.ValueError) bool {
	w := m.want(v)
	return w != nil && w.gone
}

func (m *mending) others() (ids []port.MemberID) {
	for _, o := range m.machine.Members() {
		if id := port.MemberID(o.ID); id != m.config.ID {
			ids = append(ids, id)
		}
	}
	return ids
}

// tick asks for what is wanted.
func (m *mending) tick(now port.Instant) {
	if m.failed != nil || m.stopping {
		return
	}
	for v := m.found.Swap(nil); v != nil; v = v.below {
		m.want(v.ValueError)
	}
	m.wanted = slices.DeleteFunc(m.wanted, func(w *wanted) bool {
		if m.machine.Lacks(w.Key, w.Revision) {
			return false
		}
		w.end()
		return true
	})
	waits := false
	for _, w := range m.wanted {
		if now >= w.askAt {
			m.ask(w)
		}
		waits = waits || !w.nobody
	}
	if m.renew && !waits && !m.snapshots.saving() {
		m.snapshots.renew()
		m.renew = !m.snapshots.saving()
	}
}

func (w *wanted) end() {
	for _, done := range w.waits {
		done()
	}
	w.waits = nil
}

var markValueLost = mark.Rare("a value is damaged on a disk, and no other member has it")

// ask asks the next member.
func (m *mending) ask(w *wanted) {
	others := m.others()
	w.askedAt, w.askAt = m.now(), m.now().Add(askTicks*m.config.TickInterval)
	if w.asked >= roundsAsked*len(others) {
		if !w.holdsUp {
			w.askAt = m.now().Add(askRarely * m.config.TickInterval)
		}
		if !w.nobody {
			markValueLost.Hit()
			w.nobody = true
			m.log(port.Error, "no other member has a value that is damaged on this member's disk; put the key again", "key", string(w.Key), "revision", w.Revision.Main)
		}
		w.end()
	}
	if len(others) > 0 {
		m.ports.Network.Send(others[w.asked%len(others)], port.Normal, valueMessage{what: valueAsked, at: w.Revision, key: w.Key}.encode())
	}
	w.asked++
}

// receive takes a message about a value.
func (m *mending) receive(from port.MemberID, payload []byte) error {
	v, err := decodeValueMessage(payload)
	if err != nil {
		return err
	}
	if v.what == valueAsked {
		m.answer(from, v)
		return nil
	}
	for i, w := range m.wanted {
		if !w.is(v.key, v.at) {
			continue
		}
		if len(v.kv) == 0 || !m.machine.Mend(v.key, v.at, v.kv) {
			if !slices.Contains(w.without, from) {
				w.without = append(w.without, from)
			}
			w.gone = w.gone || v.what == valueGone
			w.askAt = m.now() // the next one may have it
			return nil
		}
		m.log(port.Info, "a value that was damaged on this member's disk is there again", "key", string(w.Key), "revision", w.Revision.Main, "from", from)
		if damage := (*wal.CorruptError)(nil); errors.As(w, &damage) {
			m.ports.Observer.Damaged(damage.File, damage.Offset, true)
		}
		m.wanted, m.renew = slices.Delete(m.wanted, i, i+1), true
		w.end()
		if !slices.ContainsFunc(m.wanted, func(w *wanted) bool { return !w.nobody }) {
			m.mended()
		}
		return nil
	}
	return nil
}

// answer sends a value to a member that lacks it, or says that it is not here. Who has not come to its
// revision yet is silent, as long as it has a leader that brings it there.
func (m *mending) answer(to port.MemberID, v valueMessage) {
	view := m.views.AcquireView()
	if view.Revision() < v.at.Main && m.leader != 0 {
		view.Release()
		return
	}
	v.what = valueIs
	var err error
	m.ports.HistoryLane.Run(func() { v.kv, err = view.ValueAt(v.key, v.at) }, func() {
		view.Release()
		if v.kv == nil && err == nil {
			v.what = valueGone
		}
		if m.failed == nil && !m.stopping {
			m.ports.Network.Send(to, port.Normal, v.encode())
		}
	})
}

// end answers who waits.
func (m *mending) end() {
	for _, w := range m.wanted {
		w.end()
	}
	m.wanted = nil
}

// What a message about a value says.
const (
	valueAsked byte = iota // I lack this one
	valueIs                // it is this one; empty: I can't read it either
	valueGone              // a compaction has removed it here
)

// valueMessage is about the value that a key was given at a revision.
type valueMessage struct {
	what    byte
	at      statemachine.Revision
	key, kv []byte
}

func (v valueMessage) encode() []byte {
	b := append(make([]byte, 0, 2+3*8+len(v.key)+len(v.kv)), kindValue, v.what)
	for _, n := range [...]uint64{uint64(v.at.Main), uint64(v.at.Sub), uint64(len(v.key))} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return append(append(b, v.key...), v.kv...)
}

func decodeValueMessage(b []byte) (v valueMessage, err error) {
	if len(b) < 2+3*8 {
		return v, errShortMessage
	}
	u := func(i int) uint64 { return binary.LittleEndian.Uint64(b[2+8*i:]) }
	rest, size := b[2+3*8:], u(2)
	if size > uint64(len(rest)) || b[1] > valueGone {
		return v, errShortMessage
	}
	return valueMessage{b[1], statemachine.Revision{Main: int64(u(0)), Sub: int64(u(1))}, rest[:size:size], rest[size:]}, nil
}

// AwaitValue calls done when a value that can't be read from this member's disk is there again, or when
// no member has it.
func (m *Member) AwaitValue(v *statemachine.ValueError, done func()) { m.mending.await(v, done) }
