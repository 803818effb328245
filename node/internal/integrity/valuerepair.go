package integrity

import (
	"errors"
	"slices"
	"time"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/internal/storage"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// ValueRepair gets values from other members that are damaged on this member's disk. Who reads a value
// finds out; a scrub reads those that nobody reads. Members that have a version of a key have the same
// value with it, and this one knows its checksum.
//
// Disks lose whole stretches, so any number of values may be wanted. They wait in a queue, and a few
// are asked for at a time. A value that no member sends is given up for a while, and then joins the
// queue again.
type ValueRepair struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	machine *state.Machine // is given the values that were damaged
	writer  *raftlog.Log
	views   *state.Views
	storage *storage.Storage
	scrubs  *valueScrubs
	// found are values that could not be read, and that no turn has seen yet, as a stack. Any
	// goroutine adds to it.
	found atomic.Pointer[unread]
	// wanted are all values that are known to be damaged; looked up, never ranged. known has them,
	// too, and some that are wanted no more: each tick looks after the first few.
	wanted map[statemachine.Revision]*wanted
	known  []*wanted
	// queue has those that are yet to be asked for, and asked those that a member is to send, in the
	// order of the questions. tickets counts those that have joined the queue.
	queue, asked []*wanted
	tickets      uint64
	waits        []valueWait // oldest first
	// helper has sent a value last, and is asked first. away are members that don't answer; they are
	// not waited for again until the queue is empty. heard is when each has answered last.
	helper port.MemberID
	away   []port.MemberID
	heard  map[port.MemberID]port.Instant // looked up, never ranged
	// unwritten is how many bytes of mended values may still be in memory. The newest of them is
	// lastValue (Machine.LastValue), and came at mendedAt.
	unwritten int
	lastValue uint64
	mendedAt  port.Instant
	// counts are of the present case of damage.
	counts struct{ damaged, mended, lost int }
	// renew: the last snapshot names places that are damaged. So another one is due when all has come.
	renew bool
}

// NewValueRepair returns the task that repairs damaged values.
func NewValueRepair(
	c *core.Env, ports *Ports, w *raftlog.Log, v *state.Views, machine *state.Machine, store *storage.Storage,
) *ValueRepair {
	m := &ValueRepair{env: c, ports: ports, writer: w, views: v, machine: machine, storage: store}
	m.scrubs = &valueScrubs{env: c, ports: ports, views: v, storage: store, mending: m}
	return m
}

// ScrubTask returns the task that reads all values to find damage.
func (m *ValueRepair) ScrubTask() core.Task { return m.scrubs }

// Outstanding counts the damaged values, and those of them that no peer has supplied when asked.
func (m *ValueRepair) Outstanding() (damaged, lost int) {
	for _, w := range m.known {
		if w.stage != unwanted && w.vain > 0 {
			lost++
		}
	}
	return len(m.wanted), lost
}

type unread struct {
	*statemachine.ValueError
	below *unread
}

// wanted is a value that is damaged here.
type wanted struct {
	*statemachine.ValueError
	bytes  int
	stage  wantedStage
	since  port.Instant // when it came to its stage
	ticket uint64       // its place in the queue
	// Of this round of questions: who is asked now, and until when; how many questions had no answer;
	// who has said no.
	of       port.MemberID
	until    port.Instant
	timeouts int
	refused  []port.MemberID
	// Of all rounds: who has said no; whether one of them has removed that version; how often it was
	// given up.
	without []port.MemberID
	gone    bool
	vain    int
}

type wantedStage uint8

const (
	queued wantedStage = iota
	asked
	givenUp
	unwanted
)

// valueWait ends when all values up to a ticket are there or given up.
type valueWait struct {
	ticket uint64
	done   func()
}

const (
	// askedMost is how many values are asked for at a time, if they are small: see Limits.MendBytes.
	askedMost = 64
	// askTicks is after how many ticks another member is asked. A value that was given up is asked for
	// again after that if an entry waits for it, after askAgain if it is read. Else it waits
	// askAgain longer each time, up to askRarely.
	askTicks, RetryTicks, askRarely = 5, 50, 600
	// roundsAsked is how often a member is asked that does not answer.
	roundsAsked = 3
	// MaxLoggedValues is how many values the log names in one case of damage: so many that are damaged, so
	// many that are mended, and so many that are lost.
	MaxLoggedValues = 100
)

// ReportDamage takes notice of a value that can't be read. Any goroutine may call it.
func (m *ValueRepair) ReportDamage(v *statemachine.ValueError) {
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

// notice wants what readers have found, in their order.
func (m *ValueRepair) notice() {
	var found []*statemachine.ValueError
	for v := m.found.Swap(nil); v != nil; v = v.below {
		found = append(found, v.ValueError)
	}
	for _, v := range slices.Backward(found) {
		m.want(v, RetryTicks)
	}
}

func (m *ValueRepair) Await(v *statemachine.ValueError, done func()) {
	if m.env.Err() != nil || m.env.Stopping() {
		done()
		return
	}
	m.notice()
	if w := m.want(v, RetryTicks); w != nil && w.stage == givenUp {
		done()
		return
	}
	m.waits = append(m.waits, valueWait{m.tickets, done})
	m.goOn()
}

var markValueDamaged = mark.Rare("a value is damaged on a disk, and others are asked for it")

// want has a value asked for, unless it was given up within so many ticks. It returns nil if the
// value is there by now.
func (m *ValueRepair) want(v *statemachine.ValueError, ticks int) *wanted {
	if w := m.wanted[v.Revision]; w != nil {
		m.retry(w, ticks)
		return w
	}
	w := &wanted{ValueError: v, bytes: m.machine.Lacks(v.Key, v.Revision)}
	if w.bytes == 0 {
		return nil
	}
	markValueDamaged.Hit()
	if m.wanted == nil {
		m.wanted = map[statemachine.Revision]*wanted{}
	}
	m.wanted[v.Revision], m.known = w, append(m.known, w)
	m.enqueue(w)
	m.scrubs.suspects = true
	m.tell(&m.counts.damaged, port.Error, "a value on this member's disk is damaged; fetching it "+
		"from peers", w, "error", v.Err)
	m.observe(w, false)
	return w
}

// retry asks again for a value that was given up so many ticks ago: whoever was away may be back.
func (m *ValueRepair) retry(w *wanted, ticks int) {
	if w.stage == givenUp && m.env.Now() >= m.after(w.since, ticks) {
		m.enqueue(w)
	}
}

func (m *ValueRepair) after(since port.Instant, ticks int) port.Instant {
	return since.Add(time.Duration(ticks) * m.env.Config().TickInterval)
}

func (m *ValueRepair) enqueue(w *wanted) {
	m.tickets++
	w.ticket, w.timeouts, w.refused = m.tickets, 0, nil
	m.move(w, queued)
	m.queue = append(m.queue, w)
}

// move takes a value to another stage.
func (m *ValueRepair) move(w *wanted, to wantedStage) {
	if w.stage == asked {
		m.asked = slices.DeleteFunc(m.asked, func(o *wanted) bool { return o == w })
	}
	if w.stage != to {
		w.stage, w.since = to, m.env.Now()
	}
	switch to {
	case asked:
		m.asked = append(m.asked, w)
	case unwanted:
		delete(m.wanted, w.Revision)
	}
}

// tell counts a value, and names the first few in the log.
func (m *ValueRepair) tell(count *int, level port.Level, msg string, w *wanted, more ...any) {
	if *count++; *count <= MaxLoggedValues {
		m.env.Log(level, msg, append([]any{"key", string(w.Key), "revision", w.Revision.Main}, more...)...)
	}
}

func (m *ValueRepair) observe(w *wanted, mended bool) {
	if damage := (*wal.CorruptError)(nil); errors.As(w, &damage) {
		m.ports.Observer.Damaged(damage.File, damage.Offset, mended)
	}
}

// lost says whether no member can tell a value: each of the others has said so. Who waits for that
// calls it at each tick, and so has them asked again and again.
func (m *ValueRepair) lost(v *statemachine.ValueError) bool {
	return m.want(v, askTicks) != nil && len(m.silent(v)) == 0
}

// silent are the members that have not said yet whether they have a wanted value. One that the
// cluster has removed since will never tell.
func (m *ValueRepair) silent(v *statemachine.ValueError) []port.MemberID {
	w := m.wanted[v.Revision]
	return slices.DeleteFunc(m.others(), func(id port.MemberID) bool {
		return w == nil || slices.Contains(w.without, id) || m.writer.Removes(id, m.env.Raft().BasicStatus().GetCommit())
	})
}

// asksFor says whether a value is wanted still.
func (m *ValueRepair) asksFor(v *statemachine.ValueError) bool { return m.wanted[v.Revision] != nil }

// goneOn says whether another member has compacted a value away: then it has applied all that depends
// on it.
func (m *ValueRepair) goneOn(v *statemachine.ValueError) bool {
	w := m.wanted[v.Revision]
	return w != nil && w.gone
}

func (m *ValueRepair) others() (ids []port.MemberID) {
	for _, o := range m.machine.Members() {
		if id := port.MemberID(o.ID); id != m.env.ID() {
			ids = append(ids, id)
		}
	}
	return ids
}

// busy says whether so much is wanted that nobody should look for more. Readers would wait behind it.
func (m *ValueRepair) busy() bool { return len(m.queue) >= 4*askedMost }

// Tick asks for what is wanted.
func (m *ValueRepair) Tick(now port.Instant) {
	if m.env.Err() != nil || m.env.Stopping() {
		return
	}
	m.notice()
	m.lookAfter()
	for _, w := range slices.Clone(m.asked) {
		if now >= w.until {
			w.timeouts++
			m.ask(w)
		}
	}
	m.goOn()
	if len(m.queue)+len(m.asked) == 0 && !m.scrubs.suspects {
		m.conclude()
	}
}

// lookAfter looks at a few of the known values. It forgets those that were compacted, and tries
// again for those that were given up long ago.
func (m *ValueRepair) lookAfter() {
	for range min(len(m.known), askedMost) {
		w := m.known[0]
		m.known[0], m.known = nil, m.known[1:]
		if w.stage == unwanted || !m.stillLacks(w) {
			continue
		}
		if m.known = append(m.known, w); !m.busy() {
			m.retry(w, min(w.vain*RetryTicks, askRarely))
		}
	}
}

// stillLacks forgets a value that is not needed any more.
func (m *ValueRepair) stillLacks(w *wanted) bool {
	if m.machine.Lacks(w.Key, w.Revision) == 0 {
		m.move(w, unwanted)
	}
	return w.stage != unwanted
}

var markMendingWaits = mark.Rare("no more damaged values are asked for until those that have come are in a file")

// goOn asks for the next values, and ends the waits that are over.
func (m *ValueRepair) goOn() {
	fit := m.machine.ValuesInMemory() <= int64(m.env.Config().Limits.ValueMemory)
	if m.unwritten > 0 && (fit || len(m.machine.UnwrittenUpTo(m.lastValue, 1)) == 0) {
		m.unwritten = 0
	}
	for len(m.queue) > 0 && (m.queue[0].stage != queued || m.hasRoom(m.queue[0])) {
		w := m.queue[0]
		if m.queue[0], m.queue = nil, m.queue[1:]; w.stage == queued {
			m.ask(w)
		}
	}
	if len(m.queue)+len(m.asked) == 0 {
		m.away = nil
	}
	markMendingWaits.HitIf(len(m.queue) > 0 && len(m.asked) == 0)
	for len(m.waits) > 0 && m.waits[0].ticket < m.firstOpen() {
		done := m.waits[0].done
		m.waits[0], m.waits = valueWait{}, m.waits[1:]
		done()
	}
}

// hasRoom says whether there is memory for one more value, beside those that are on their way and
// those that have come.
func (m *ValueRepair) hasRoom(next *wanted) bool {
	most, taken := m.env.Config().Limits.MendBytes, m.unwritten
	for _, w := range m.asked {
		taken += w.bytes
	}
	return taken == 0 || len(m.asked) < askedMost && taken+next.bytes <= most
}

// firstOpen is the lowest ticket that is worth waiting for. The queue is not, while the disk takes
// none of the values that have come.
func (m *ValueRepair) firstOpen() uint64 {
	first := m.tickets + 1
	if len(m.queue) > 0 && (len(m.asked) > 0 || m.env.Now() < m.mendedAt.Add(storage.NoSpaceBackoff)) {
		first = m.queue[0].ticket
	}
	for _, w := range m.asked {
		first = min(first, w.ticket)
	}
	return first
}

// ask asks the next member that may have a value.
func (m *ValueRepair) ask(w *wanted) {
	if !m.stillLacks(w) {
		return
	}
	left := slices.DeleteFunc(m.others(), func(id port.MemberID) bool {
		return slices.Contains(w.refused, id) || slices.Contains(m.away, id)
	})
	if w.timeouts >= roundsAsked*len(left) {
		m.giveUp(w, left)
		return
	}
	w.of = left[(max(0, slices.Index(left, m.helper))+w.timeouts)%len(left)]
	w.until = m.after(m.env.Now(), askTicks)
	m.move(w, asked)
	m.ports.Network.Send(w.of, port.Normal, valueMessage{what: valueAsked, at: w.Revision, key: w.Key}.encode())
}

var markValueLost = mark.Rare("a value is damaged on a disk, and no other member has it")

// giveUp ends a round of questions in which some members have not answered, and the others said no.
func (m *ValueRepair) giveUp(w *wanted, silent []port.MemberID) {
	for _, id := range silent {
		if m.heard[id] < w.since { // else it is only behind, and may have other values
			m.away = append(m.away, id)
		}
	}
	m.move(w, givenUp)
	if w.vain++; w.vain == 1 {
		markValueLost.Hit()
		m.tell(&m.counts.lost, port.Error, "no peer has an intact copy of a value that is "+
			"damaged on this member's disk; put the key again", w)
	}
}

// Receive takes a message about a value.
func (m *ValueRepair) Receive(from port.MemberID, payload []byte) error {
	v, err := decodeValueMessage(payload)
	if err != nil {
		return err
	}
	if v.what == valueAsked {
		m.answer(from, v)
		return nil
	}
	if m.heard == nil {
		m.heard = map[port.MemberID]port.Instant{}
	}
	m.heard[from] = m.env.Now()
	m.away = slices.DeleteFunc(m.away, func(id port.MemberID) bool { return id == from })
	w := m.wanted[v.at]
	if w == nil {
		return nil
	}
	m.bearWith(from, w)
	if len(v.kv) > 0 && m.machine.Mend(w.Key, w.Revision, v.kv) {
		m.took(w, from)
	} else {
		m.refusal(w, from, v.what == ValueGone)
	}
	m.goOn()
	return nil
}

// bearWith gives a member more time for the questions after one that it has answered. It answers
// them in their order, and the network or its disk may be slow.
func (m *ValueRepair) bearWith(id port.MemberID, answered *wanted) {
	if i := slices.Index(m.asked, answered); i >= 0 {
		for _, w := range m.asked[i+1:] {
			if w.of == id {
				w.until = m.after(m.env.Now(), askTicks)
			}
		}
	}
}

// took notes a value that is in memory again.
func (m *ValueRepair) took(w *wanted, from port.MemberID) {
	m.move(w, unwanted)
	m.helper, m.renew = from, true
	m.unwritten, m.lastValue, m.mendedAt = m.unwritten+w.bytes, m.machine.LastValue(), m.env.Now()
	m.tell(&m.counts.mended, port.Info, "repaired a damaged value on this member's disk", w, "from", from)
	m.observe(w, true)
}

// refusal notes that a member can't help.
func (m *ValueRepair) refusal(w *wanted, from port.MemberID, gone bool) {
	if !slices.Contains(w.without, from) {
		w.without = append(w.without, from)
	}
	if w.gone = w.gone || gone; w.stage != asked || slices.Contains(w.refused, from) {
		return
	}
	if w.refused, w.timeouts = append(w.refused, from), 0; from == w.of {
		m.ask(w)
	}
}

// conclude ends a case of damage: all of it is found, and mended or given up.
func (m *ValueRepair) conclude() {
	if c := m.counts; max(c.damaged, c.mended, c.lost) > MaxLoggedValues {
		m.env.Log(port.Error, "more values are damaged on this member's disk than were logged; "+
			"detcdutl verify lists the lost ones",
			"damaged", c.damaged, "mended", c.mended, "lost", c.lost)
	}
	if m.counts.mended > 0 {
		m.storage.Transfers().Sender().Mended()
	}
	m.counts.damaged, m.counts.mended, m.counts.lost = 0, 0, 0
	if len(m.wanted) == 0 {
		m.wanted, m.known = nil, nil // they may have been large
	}
	if m.renew && !m.storage.Saving() {
		m.storage.RenewSnapshot()
		m.renew = !m.storage.Saving()
	}
}

// Stop answers who waits.
func (m *ValueRepair) Stop() {
	waits := m.waits
	m.wanted, m.known, m.queue, m.asked, m.waits = nil, nil, nil, nil, nil
	for _, w := range waits {
		w.done()
	}
}
