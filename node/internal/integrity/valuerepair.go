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

const (
	// askedMost bounds the requests in flight. Limits.MendBytes bounds their total size.
	askedMost = 64
	// askTicks is the timeout of a request, after which the next peer is tried. It is also the
	// retry delay of a failed value that blocks an entry.
	askTicks = 5
	// RetryTicks is the retry delay of a failed value that is read again. For a value that is not
	// read, the delay grows by RetryTicks with each failure.
	RetryTicks = 50
	// askRarely bounds that delay.
	askRarely = 600
	// roundsAsked is the number of requests that a silent peer gets in one attempt.
	roundsAsked = 3
	// MaxLoggedValues bounds the values that the server log names in one incident. It applies to
	// damaged, repaired and lost values separately.
	MaxLoggedValues = 100
)

// ValueRepair fetches values that are damaged on this member's disk from its peers. Any read of a
// value detects damage, and a scrub reads the values that clients do not. A version of a key has
// the same value on all members, and this member knows its checksum.
//
// Disks lose whole extents, so any number of values may be damaged. They wait in a queue, and a few
// are requested at a time. If no peer supplies a value, the attempt fails, and the value is queued
// again after a delay.
type ValueRepair struct {
	core.NopTask
	env     *core.Env
	ports   *Ports
	machine *state.Machine // receives the repaired values
	writer  *raftlog.Log
	views   *state.Views
	storage *storage.Storage
	scrubs  *valueScrubs

	// found is a stack of the reports that the event loop has not seen. Any goroutine pushes to it.
	found atomic.Pointer[unread]
	// wanted holds all values that are known to be damaged. It is never iterated.
	wanted map[statemachine.Revision]*wanted
	// known lists the same values, and some resolved ones. Each tick checks the first few.
	known []*wanted
	// queue holds the values that are not requested yet.
	queue []*wanted
	// asked holds the requested values, in the order of the requests.
	asked []*wanted
	// tickets counts the insertions into the queue.
	tickets uint64
	waits   []valueWait // oldest first

	// helper is the peer that supplied the last value. It is tried first.
	helper port.MemberID
	// away lists the peers that do not respond. They are skipped until the queue is empty.
	away []port.MemberID
	// heard is the time of each peer's last response. It is never iterated.
	heard map[port.MemberID]port.Instant

	// unwritten is the size in bytes of the repaired values that may still be in memory only.
	unwritten int
	// lastValue is Machine.LastValue as of the last repair, which was at mendedAt.
	lastValue uint64
	mendedAt  port.Instant

	// counts covers the current incident.
	counts struct{ damaged, mended, lost int }
	// renew is set if the latest snapshot refers to damaged addresses. A new snapshot is then due
	// at the end of the incident.
	renew bool
}

// unread is a node in the stack of damage reports.
type unread struct {
	*statemachine.ValueError
	below *unread
}

// wanted tracks the repair of one value.
type wanted struct {
	*statemachine.ValueError
	bytes  int
	stage  wantedStage
	since  port.Instant // when it entered its state
	ticket uint64       // its position in the queue

	// The current attempt.
	of       port.MemberID   // the receiver of the request in flight
	until    port.Instant    // when that request times out
	timeouts int             // requests that got no response
	refused  []port.MemberID // peers that lack the value

	// All attempts.
	without []port.MemberID // peers that lack the value
	gone    bool            // one of them has compacted it
	vain    int             // failed attempts
}

type wantedStage uint8

const (
	queued   wantedStage = iota // waits in the queue
	asked                       // a request is in flight
	givenUp                     // no peer has supplied it; waits for a retry
	unwanted                    // repaired or compacted
)

// valueWait is a call of Await. It ends when all values up to ticket are resolved or have failed.
type valueWait struct {
	ticket uint64
	done   func()
}

// NewValueRepair returns the task that repairs damaged values.
func NewValueRepair(
	c *core.Env, ports *Ports, w *raftlog.Log, v *state.Views, machine *state.Machine,
	store *storage.Storage,
) *ValueRepair {
	m := &ValueRepair{
		env:     c,
		ports:   ports,
		writer:  w,
		views:   v,
		machine: machine,
		storage: store,
	}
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

// ReportDamage reports a value that cannot be read. Any goroutine may call it.
func (m *ValueRepair) ReportDamage(v *statemachine.ValueError) {
	if errors.Is(v, values.ErrClosed) {
		return
	}
	top := &unread{ValueError: v}
	for {
		top.below = m.found.Load()
		if m.found.CompareAndSwap(top.below, top) {
			return
		}
	}
}

// Await calls done once v is repaired, or no peer has supplied it. It also waits for all other
// damage that is known by now. done may be called before Await returns.
func (m *ValueRepair) Await(v *statemachine.ValueError, done func()) {
	if m.env.Err() != nil || m.env.Stopping() {
		done()
		return
	}
	m.notice()
	w := m.want(v, RetryTicks)
	if w != nil && w.stage == givenUp {
		done()
		return
	}
	m.waits = append(m.waits, valueWait{m.tickets, done})
	m.goOn()
}

// Receive handles a message of kind wire.KindValue.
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
	repaired := len(v.kv) > 0 && m.machine.Mend(w.Key, w.Revision, v.kv)
	if repaired {
		m.took(w, from)
	} else {
		m.refusal(w, from, v.what == ValueGone)
	}
	m.goOn()
	return nil
}

// Tick queues newly reported values, retries requests that have timed out, and sends new ones.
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

// Stop abandons all repairs, and ends all calls of Await.
func (m *ValueRepair) Stop() {
	waits := m.waits
	m.wanted = nil
	m.known = nil
	m.queue = nil
	m.asked = nil
	m.waits = nil
	for _, w := range waits {
		w.done()
	}
}

// notice queues the values from ReportDamage, in the order of the reports.
func (m *ValueRepair) notice() {
	var found []*statemachine.ValueError
	for v := m.found.Swap(nil); v != nil; v = v.below {
		found = append(found, v.ValueError)
	}
	for _, v := range slices.Backward(found) {
		m.want(v, RetryTicks)
	}
}

var markValueDamaged = mark.Rare("a value is damaged on a disk, and others are asked for it")

// want queues a value, unless its repair is in progress or failed less than ticks ago. It returns
// nil if the value needs no repair any more.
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
	m.wanted[v.Revision] = w
	m.known = append(m.known, w)
	m.enqueue(w)
	m.scrubs.suspects = true
	m.tell(&m.counts.damaged, port.Error,
		"a value on this member's disk is damaged; fetching it from peers", w, "error", v.Err)
	m.observe(w, false)
	return w
}

// retry queues a value again if it failed at least ticks ago. A peer that was down may be back.
func (m *ValueRepair) retry(w *wanted, ticks int) {
	if w.stage == givenUp && m.env.Now() >= m.after(w.since, ticks) {
		m.enqueue(w)
	}
}

func (m *ValueRepair) after(since port.Instant, ticks int) port.Instant {
	return since.Add(time.Duration(ticks) * m.env.Config().TickInterval)
}

// enqueue begins a new attempt.
func (m *ValueRepair) enqueue(w *wanted) {
	m.tickets++
	w.ticket = m.tickets
	w.timeouts = 0
	w.refused = nil
	m.move(w, queued)
	m.queue = append(m.queue, w)
}

// move changes the state of a value, and updates the collections that depend on the state.
func (m *ValueRepair) move(w *wanted, to wantedStage) {
	if w.stage == asked {
		m.asked = slices.DeleteFunc(m.asked, func(o *wanted) bool { return o == w })
	}
	if w.stage != to {
		w.stage = to
		w.since = m.env.Now()
	}
	switch to {
	case asked:
		m.asked = append(m.asked, w)
	case unwanted:
		delete(m.wanted, w.Revision)
	}
}

// tell increments count, and logs the value unless count exceeds MaxLoggedValues.
func (m *ValueRepair) tell(count *int, level port.Level, msg string, w *wanted, more ...any) {
	*count++
	if *count <= MaxLoggedValues {
		fields := append([]any{"key", string(w.Key), "revision", w.Revision.Main}, more...)
		m.env.Log(level, msg, fields...)
	}
}

// observe reports the file and offset of a value to the observer, if its error has them.
func (m *ValueRepair) observe(w *wanted, mended bool) {
	var damage *wal.CorruptError
	if errors.As(w, &damage) {
		m.ports.Observer.Damaged(damage.File, damage.Offset, mended)
	}
}

// lost reports whether every peer has responded that it lacks the value. It also queues the value,
// so a caller that polls it at each tick keeps the requests going.
func (m *ValueRepair) lost(v *statemachine.ValueError) bool {
	return m.want(v, askTicks) != nil && len(m.silent(v)) == 0
}

// silent returns the peers that have not responded about a damaged value. It omits peers whose
// removal is committed, as they never will.
func (m *ValueRepair) silent(v *statemachine.ValueError) []port.MemberID {
	w := m.wanted[v.Revision]
	return slices.DeleteFunc(m.others(), func(id port.MemberID) bool {
		return w == nil || slices.Contains(w.without, id) ||
			m.writer.Removes(id, m.env.Raft().BasicStatus().GetCommit())
	})
}

// asksFor reports whether a value still needs repair.
func (m *ValueRepair) asksFor(v *statemachine.ValueError) bool {
	return m.wanted[v.Revision] != nil
}

// goneOn reports whether a peer has compacted a value. That peer has applied all entries that
// depend on the value.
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

// busy reports whether the queue is too long for background work to add to it. Client reads would
// wait behind that work.
func (m *ValueRepair) busy() bool { return len(m.queue) >= 4*askedMost }

// lookAfter checks the next few tracked values. It drops those that are resolved or compacted, and
// retries failed ones whose delay has passed.
func (m *ValueRepair) lookAfter() {
	for range min(len(m.known), askedMost) {
		w := m.known[0]
		m.known[0] = nil
		m.known = m.known[1:]
		if w.stage == unwanted || !m.stillLacks(w) {
			continue
		}
		m.known = append(m.known, w)
		if !m.busy() {
			m.retry(w, min(w.vain*RetryTicks, askRarely))
		}
	}
}

// stillLacks reports whether a value still needs repair, and marks it as resolved if not.
func (m *ValueRepair) stillLacks(w *wanted) bool {
	if m.machine.Lacks(w.Key, w.Revision) == 0 {
		m.move(w, unwanted)
	}
	return w.stage != unwanted
}

var markMendingWaits = mark.Rare(
	"no more damaged values are asked for until those that have come are in a file")

// goOn requests as many queued values as the limits allow, and ends the waits that are over.
func (m *ValueRepair) goOn() {
	fit := m.machine.ValuesInMemory() <= int64(m.env.Config().Limits.ValueMemory)
	if m.unwritten > 0 && (fit || len(m.machine.UnwrittenUpTo(m.lastValue, 1)) == 0) {
		m.unwritten = 0
	}
	for len(m.queue) > 0 && (m.queue[0].stage != queued || m.hasRoom(m.queue[0])) {
		w := m.queue[0]
		m.queue[0] = nil
		m.queue = m.queue[1:]
		if w.stage == queued {
			m.ask(w)
		}
	}
	if len(m.queue)+len(m.asked) == 0 {
		m.away = nil
	}
	markMendingWaits.HitIf(len(m.queue) > 0 && len(m.asked) == 0)
	for len(m.waits) > 0 && m.waits[0].ticket < m.firstOpen() {
		done := m.waits[0].done
		m.waits[0] = valueWait{}
		m.waits = m.waits[1:]
		done()
	}
}

// hasRoom reports whether next fits in memory, beside the values that are in flight or unwritten.
func (m *ValueRepair) hasRoom(next *wanted) bool {
	most := m.env.Config().Limits.MendBytes
	taken := m.unwritten
	for _, w := range m.asked {
		taken += w.bytes
	}
	return taken == 0 || len(m.asked) < askedMost && taken+next.bytes <= most
}

// firstOpen returns the lowest ticket that is worth waiting for. Queued values do not count while
// the queue is stalled because repaired values cannot be written to disk.
func (m *ValueRepair) firstOpen() uint64 {
	first := m.tickets + 1
	if len(m.queue) > 0 &&
		(len(m.asked) > 0 || m.env.Now() < m.mendedAt.Add(storage.NoSpaceBackoff)) {
		first = m.queue[0].ticket
	}
	for _, w := range m.asked {
		first = min(first, w.ticket)
	}
	return first
}

// ask requests a value from the next peer that may have it. The attempt fails if none is left.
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
	first := max(0, slices.Index(left, m.helper))
	w.of = left[(first+w.timeouts)%len(left)]
	w.until = m.after(m.env.Now(), askTicks)
	m.move(w, asked)
	request := valueMessage{what: valueAsked, at: w.Revision, key: w.Key}
	m.ports.Network.Send(w.of, port.Normal, request.encode())
}

var markValueLost = mark.Rare("a value is damaged on a disk, and no other member has it")

// giveUp ends an attempt in which the silent peers did not respond, and the rest lack the value.
func (m *ValueRepair) giveUp(w *wanted, silent []port.MemberID) {
	for _, id := range silent {
		if m.heard[id] < w.since { // otherwise the peer only lags, and may have other values
			m.away = append(m.away, id)
		}
	}
	m.move(w, givenUp)
	w.vain++
	if w.vain == 1 {
		markValueLost.Hit()
		m.tell(&m.counts.lost, port.Error, "no peer has an intact copy of a value that is "+
			"damaged on this member's disk; put the key again", w)
	}
}

// answer sends a requested value, or reports that this member lacks it. A member that has not
// applied the revision does not respond while it has a leader, as it will catch up.
func (m *ValueRepair) answer(to port.MemberID, v valueMessage) {
	view := m.views.AcquireView()
	behind := view.Revision() < v.at.Main
	if behind && m.env.Leader() != 0 {
		view.Release()
		return
	}
	v.what = valueIs
	var err error
	m.ports.HistoryLane.Run(func() { v.kv, err = view.ValueAt(v.key, v.at) }, func() {
		view.Release()
		if v.kv == nil && err == nil && !behind {
			v.what = ValueGone
		}
		if m.env.Err() == nil && !m.env.Stopping() {
			m.ports.Network.Send(to, port.Normal, v.encode())
		}
	})
}

// bearWith gives a peer more time for the requests that follow the one it has answered. A peer
// responds in order, and its disk or the network may be slow.
func (m *ValueRepair) bearWith(id port.MemberID, answered *wanted) {
	if i := slices.Index(m.asked, answered); i >= 0 {
		for _, w := range m.asked[i+1:] {
			if w.of == id {
				w.until = m.after(m.env.Now(), askTicks)
			}
		}
	}
}

// took records that a value is in memory again.
func (m *ValueRepair) took(w *wanted, from port.MemberID) {
	m.move(w, unwanted)
	m.helper = from
	m.renew = true
	m.unwritten += w.bytes
	m.lastValue = m.machine.LastValue()
	m.mendedAt = m.env.Now()
	m.tell(&m.counts.mended, port.Info, "repaired a damaged value on this member's disk", w,
		"from", from)
	m.observe(w, true)
}

// refusal records that a peer lacks a value. It tries the next peer if this one was awaited.
func (m *ValueRepair) refusal(w *wanted, from port.MemberID, gone bool) {
	if !slices.Contains(w.without, from) {
		w.without = append(w.without, from)
	}
	w.gone = w.gone || gone
	if w.stage != asked || slices.Contains(w.refused, from) {
		return
	}
	w.refused = append(w.refused, from)
	w.timeouts = 0
	if from == w.of {
		m.ask(w)
	}
}

// conclude ends an incident: all damage is found, and each value is resolved or has failed.
func (m *ValueRepair) conclude() {
	if c := m.counts; max(c.damaged, c.mended, c.lost) > MaxLoggedValues {
		m.env.Log(port.Error, "more values are damaged on this member's disk than were logged; "+
			"detcdutl verify lists the lost ones",
			"damaged", c.damaged, "mended", c.mended, "lost", c.lost)
	}
	if m.counts.mended > 0 {
		m.storage.Transfers().Sender().Mended()
	}
	m.counts.damaged = 0
	m.counts.mended = 0
	m.counts.lost = 0
	if len(m.wanted) == 0 {
		// Free both, as they may have grown large.
		m.wanted = nil
		m.known = nil
	}
	if m.renew && !m.storage.Saving() {
		m.storage.RenewSnapshot()
		m.renew = !m.storage.Saving()
	}
}
