package integrity

import (
	"errors"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/store"
)

const (
	// maxInflight bounds the requests in flight. Limits.RepairBytes bounds their total size.
	maxInflight = 64
	// requestTimeoutTicks is the timeout of a request, after which the next peer is tried. It is
	// also the retry delay of a failed value that blocks an entry.
	requestTimeoutTicks = 5
	// RetryTicks is the retry delay of a failed value that is read again. For a value that is not
	// read, the delay grows by RetryTicks with each failure.
	RetryTicks = 50
	// maxRetryTicks bounds that delay.
	maxRetryTicks = 600
	// requestsPerPeer is the number of requests that a silent peer gets in one attempt.
	requestsPerPeer = 3
	// maxAttemptTicks bounds an attempt that waits for a busy peer. Such a peer may also lag: it
	// then responds about older values only.
	maxAttemptTicks = 600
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
	env      *core.Env
	ports    *Ports
	machine  *state.Machine // receives the repaired values
	log      *raftlog.Log
	storage  *storage.Storage
	scrubber *valueScrubber
	server   *valueServer

	// reports is a stack that any goroutine pushes to, and the event loop drains.
	reports atomic.Pointer[damageReport]
	// damaged holds all values that are known to be damaged. It is never iterated.
	damaged map[store.Revision]*damagedValue
	// tracked lists the same values, and some resolved ones. Each tick checks the first few.
	tracked []*damagedValue
	// queue holds the values that are not requested yet.
	queue []*damagedValue
	// inflight holds the requested values, in the order of the requests.
	inflight []*damagedValue
	// tickets counts the insertions into the queue.
	tickets uint64
	waiters []repairWaiter // oldest first
	// rereading is set while failed values are read from this member's own disk again.
	rereading bool

	// preferred is the peer that supplied the last value. It is tried first.
	preferred port.MemberID
	// unresponsive lists the peers that do not respond. They are skipped until the queue is empty.
	unresponsive []port.MemberID
	// lastResponse is the time of each peer's last response. It is never iterated.
	lastResponse map[port.MemberID]port.Instant

	// unwrittenBytes is the size in bytes of the repaired values that may still be in memory only.
	unwrittenBytes int
	// lastValue is Machine.LastValue as of the last repair, which was at repairedAt.
	lastValue  uint64
	repairedAt port.Instant

	// counts covers the current incident.
	counts struct{ damaged, repaired, isLost int }
	// needSnapshot is set if the latest snapshot refers to damaged addresses. A new snapshot is
	// then due at the end of the incident.
	needSnapshot bool
}

// damageReport is a node in the stack of damage reports.
type damageReport struct {
	*store.ValueError
	next *damageReport
}

// damagedValue tracks the repair of one value.
type damagedValue struct {
	*store.ValueError
	bytes  int
	state  repairState
	since  port.Instant // when it entered its state
	ticket uint64       // its position in the queue

	// The current attempt.
	peer     port.MemberID   // the receiver of the request in flight
	deadline port.Instant    // when that request times out
	timeouts int             // requests that got no response
	refused  []port.MemberID // peers that lack the value

	// All attempts.
	everRefused []port.MemberID // peers that lack the value
	compacted   bool            // one of them has compacted it
	failures    int             // failed attempts
	rereads     int             // the value of failures when the own disk was last tried
}

type repairState uint8

const (
	stateQueued   repairState = iota // waits in the queue
	stateInflight                    // a request is in flight
	stateFailed                      // no peer has supplied it; waits for a retry
	stateResolved                    // repaired or compacted
)

// repairWaiter is a call of Await. It ends when all values up to ticket are resolved or failed.
type repairWaiter struct {
	ticket uint64
	done   func()
}

// NewValueRepair returns the task that repairs damaged values.
func NewValueRepair(
	env *core.Env, ports *Ports, log *raftlog.Log, views *state.Views, machine *state.Machine,
	store *storage.Storage,
) *ValueRepair {
	r := &ValueRepair{
		env:     env,
		ports:   ports,
		log:     log,
		machine: machine,
		storage: store,
	}
	r.scrubber = &valueScrubber{env: env, ports: ports, views: views, storage: store, repair: r}
	r.server = &valueServer{env: env, ports: ports, views: views}
	return r
}

// ScrubTask returns the task that reads all values to find damage.
func (r *ValueRepair) ScrubTask() core.Task { return r.scrubber }

// ScrubbedBelow returns the number below which all values in files have been verified.
func (r *ValueRepair) ScrubbedBelow() uint32 { return r.scrubber.verifiedBelow }

// Outstanding counts the damaged values, and those that were requested from the peers in vain.
func (r *ValueRepair) Outstanding() (damaged, lost int) {
	for _, d := range r.tracked {
		if d.state != stateResolved && d.failures > 0 {
			lost++
		}
	}
	return len(r.damaged), lost
}

// ReportDamage reports a value that cannot be read. Any goroutine may call it.
func (r *ValueRepair) ReportDamage(v *store.ValueError) {
	if errors.Is(v, values.ErrClosed) {
		return
	}
	top := &damageReport{ValueError: v}
	for {
		top.next = r.reports.Load()
		if r.reports.CompareAndSwap(top.next, top) {
			return
		}
	}
}

// Await calls done once v is repaired, or no peer has supplied it. It also waits for all other
// damage that is known by now. done may be called before Await returns.
func (r *ValueRepair) Await(v *store.ValueError, done func()) {
	if r.env.Err() != nil || r.env.Stopping() {
		done()
		return
	}
	r.drainReports()
	d := r.track(v, RetryTicks)
	if d != nil && d.state == stateFailed {
		done()
		return
	}
	r.waiters = append(r.waiters, repairWaiter{r.tickets, done})
	r.advance()
}

// Receive handles a message of kind wire.KindValue.
func (r *ValueRepair) Receive(from port.MemberID, payload []byte) error {
	m, err := decodeValueMessage(payload)
	if err != nil {
		return err
	}
	if m.op == valueReq {
		r.server.handleRequest(from, m)
		return nil
	}
	if r.lastResponse == nil {
		r.lastResponse = map[port.MemberID]port.Instant{}
	}
	r.lastResponse[from] = r.env.Now()
	r.unresponsive = slices.DeleteFunc(r.unresponsive, func(id port.MemberID) bool {
		return id == from
	})
	d := r.damaged[m.revision]
	if d == nil {
		return nil
	}
	r.extendDeadlines(from, d)
	repaired := len(m.kv) > 0 && r.machine.RepairValue(d.Key, d.Revision, m.kv)
	if repaired {
		r.handleRepaired(d, from)
	} else {
		r.handleRefusal(d, from, m.op == ValueGone)
	}
	r.advance()
	return nil
}

// Tick queues newly reported values, retries requests that have timed out, and sends new ones.
func (r *ValueRepair) Tick(now port.Instant) {
	if r.env.Err() != nil || r.env.Stopping() {
		return
	}
	r.drainReports()
	r.sweep()
	for _, d := range slices.Clone(r.inflight) {
		if now >= d.deadline {
			d.timeouts++
			r.sendRequest(d)
		}
	}
	r.advance()
	if len(r.queue)+len(r.inflight) == 0 && !r.scrubber.newDamage {
		r.endIncident()
	}
}

// Stop abandons all repairs, and ends all calls of Await.
func (r *ValueRepair) Stop() {
	waiters := r.waiters
	r.damaged = nil
	r.tracked = nil
	r.queue = nil
	r.inflight = nil
	r.waiters = nil
	for _, w := range waiters {
		w.done()
	}
}

// drainReports queues the values from ReportDamage, in the order of the reports.
func (r *ValueRepair) drainReports() {
	var reported []*store.ValueError
	for v := r.reports.Swap(nil); v != nil; v = v.next {
		reported = append(reported, v.ValueError)
	}
	for _, v := range slices.Backward(reported) {
		r.track(v, RetryTicks)
	}
}

var markValueDamaged = mark.Rare("a damaged value is requested from peers")

// track queues a value, unless its repair is in progress or failed less than ticks ago. It returns
// nil if the value needs no repair any more.
func (r *ValueRepair) track(v *store.ValueError, ticks int) *damagedValue {
	if d := r.damaged[v.Revision]; d != nil {
		r.maybeRetry(d, ticks)
		return d
	}
	d := &damagedValue{ValueError: v, bytes: r.machine.FileOnlyBytes(v.Key, v.Revision)}
	if d.bytes == 0 {
		return nil
	}
	markValueDamaged.Hit()
	if r.damaged == nil {
		r.damaged = map[store.Revision]*damagedValue{}
	}
	r.damaged[v.Revision] = d
	r.tracked = append(r.tracked, d)
	r.enqueue(d)
	r.scrubber.newDamage = true
	r.countAndLog(&r.counts.damaged, port.Error,
		"a value on this member's disk is damaged; fetching it from peers", d, "error", v.Err)
	r.observe(d, false)
	return d
}

// maybeRetry requeues a value if it failed at least ticks ago. A peer that was down may be back.
func (r *ValueRepair) maybeRetry(d *damagedValue, ticks int) {
	if d.state == stateFailed && r.env.Now() >= r.after(d.since, ticks) {
		r.enqueue(d)
	}
}

func (r *ValueRepair) after(since port.Instant, ticks int) port.Instant {
	return since.Add(time.Duration(ticks) * r.env.Config().TickInterval)
}

// enqueue begins a new attempt.
func (r *ValueRepair) enqueue(d *damagedValue) {
	r.tickets++
	d.ticket = r.tickets
	d.timeouts = 0
	d.refused = nil
	r.setState(d, stateQueued)
	r.queue = append(r.queue, d)
}

// setState changes the state of a value, and updates the collections that depend on the state.
func (r *ValueRepair) setState(d *damagedValue, to repairState) {
	if d.state == stateInflight {
		r.inflight = slices.DeleteFunc(r.inflight, func(o *damagedValue) bool { return o == d })
	}
	if d.state != to {
		d.state = to
		d.since = r.env.Now()
	}
	switch to {
	case stateInflight:
		r.inflight = append(r.inflight, d)
	case stateResolved:
		delete(r.damaged, d.Revision)
	}
}

// countAndLog increments count, and logs the value unless count exceeds MaxLoggedValues.
func (r *ValueRepair) countAndLog(
	count *int, level port.Level, msg string, d *damagedValue, more ...any,
) {
	*count++
	if *count <= MaxLoggedValues {
		fields := append([]any{"key", string(d.Key), "revision", d.Revision.Main}, more...)
		r.env.Log(level, msg, fields...)
	}
}

// observe reports the file and offset of a value to the observer, if its error has them.
func (r *ValueRepair) observe(d *damagedValue, repaired bool) {
	var damage *wal.CorruptError
	if errors.As(d, &damage) {
		r.ports.Observer.Damaged(damage.File, damage.Offset, repaired)
	}
}

// isLost reports whether every peer has responded that it lacks the value. It also queues the
// value, so a caller that polls it at each tick keeps the requests going.
func (r *ValueRepair) isLost(v *store.ValueError) bool {
	return r.track(v, requestTimeoutTicks) != nil && len(r.silentPeers(v)) == 0
}

// silentPeers returns the peers that have not responded about a damaged value. It omits peers whose
// removal is committed, as they never will.
func (r *ValueRepair) silentPeers(v *store.ValueError) []port.MemberID {
	d := r.damaged[v.Revision]
	return slices.DeleteFunc(r.peers(), func(id port.MemberID) bool {
		return d == nil || slices.Contains(d.everRefused, id) ||
			r.log.Removes(id, r.env.Raft().BasicStatus().GetCommit())
	})
}

// needsRepair reports whether a value still needs repair.
func (r *ValueRepair) needsRepair(v *store.ValueError) bool {
	return r.damaged[v.Revision] != nil
}

// compactedByPeer reports whether a peer has compacted a value. That peer has applied all entries
// that depend on the value.
func (r *ValueRepair) compactedByPeer(v *store.ValueError) bool {
	d := r.damaged[v.Revision]
	return d != nil && d.compacted
}

func (r *ValueRepair) peers() (ids []port.MemberID) {
	for _, o := range r.machine.Members() {
		if id := port.MemberID(o.ID); id != r.env.ID() {
			ids = append(ids, id)
		}
	}
	return ids
}

// busy reports whether the queue is too long for background work to add to it. Client reads would
// wait behind that work.
func (r *ValueRepair) busy() bool { return len(r.queue) >= 4*maxInflight }

// sweep checks the next few tracked values. It drops those that are resolved or compacted, and
// retries failed ones whose delay has passed.
func (r *ValueRepair) sweep() {
	var retried []*damagedValue
	for range min(len(r.tracked), maxInflight) {
		d := r.tracked[0]
		r.tracked[0] = nil
		r.tracked = r.tracked[1:]
		if d.state == stateResolved || !r.recheck(d) {
			continue
		}
		r.tracked = append(r.tracked, d)
		if !r.busy() {
			r.maybeRetry(d, min(d.failures*RetryTicks, maxRetryTicks))
		}
		// A bad sector can take seconds to fail, so its rereads become rarer.
		if d.failures > 2*d.rereads && !r.rereading {
			d.rereads = d.failures
			retried = append(retried, d)
		}
	}
	if len(retried) > 0 {
		r.reread(retried)
	}
}

var markValueReadable = mark.Rare("a value that no peer has supplied can be read again")

// reread resolves the values that this member's disk returns after all. An I/O error may pass, and
// without a peer's copy they would count as lost until a restart.
func (r *ValueRepair) reread(failed []*damagedValue) {
	view := r.server.views.AcquireView()
	var readable []*damagedValue
	r.rereading = true
	r.ports.ScrubLane.Run(func() {
		for _, d := range failed {
			if kv, err := view.ValueAt(d.Key, d.Revision); kv != nil && err == nil {
				readable = append(readable, d)
			}
		}
	}, func() {
		view.Release()
		r.rereading = false
		for _, d := range readable {
			if r.damaged[d.Revision] == d {
				markValueReadable.Hit()
				r.setState(d, stateResolved)
				r.countAndLog(&r.counts.repaired, port.Warn, "a value that was reported as damaged "+
					"can be read again; check the disk", d)
			}
		}
	})
}

// recheck reports whether a value still needs repair, and marks it as resolved if not.
func (r *ValueRepair) recheck(d *damagedValue) bool {
	if r.machine.FileOnlyBytes(d.Key, d.Revision) == 0 {
		r.setState(d, stateResolved)
	}
	return d.state != stateResolved
}

var markRepairStalled = mark.Rare(
	"a value repair waits until the fetched values are written to a file")

// advance requests as many queued values as the limits allow, and ends the waits that are over.
func (r *ValueRepair) advance() {
	withinLimit := r.machine.ValuesInMemory() <= int64(r.env.Config().Limits.ValueMemory)
	if r.unwrittenBytes > 0 && (withinLimit || len(r.machine.UnwrittenUpTo(r.lastValue, 1)) == 0) {
		r.unwrittenBytes = 0
	}
	for len(r.queue) > 0 && (r.queue[0].state != stateQueued || r.fitsInMemory(r.queue[0])) {
		d := r.queue[0]
		r.queue[0] = nil
		r.queue = r.queue[1:]
		if d.state == stateQueued {
			r.sendRequest(d)
		}
	}
	if len(r.queue)+len(r.inflight) == 0 {
		r.unresponsive = nil
	}
	markRepairStalled.HitIf(len(r.queue) > 0 && len(r.inflight) == 0)
	for len(r.waiters) > 0 && r.waiters[0].ticket < r.firstPendingTicket() {
		done := r.waiters[0].done
		r.waiters[0] = repairWaiter{}
		r.waiters = r.waiters[1:]
		done()
	}
}

// fitsInMemory reports whether next fits beside the values that are in flight or unwritten.
func (r *ValueRepair) fitsInMemory(next *damagedValue) bool {
	limit := r.env.Config().Limits.RepairBytes
	used := r.unwrittenBytes
	for _, d := range r.inflight {
		used += d.bytes
	}
	return used == 0 || len(r.inflight) < maxInflight && used+next.bytes <= limit
}

// firstPendingTicket returns the lowest ticket that is worth waiting for. Queued values do not
// count while the queue is stalled because repaired values cannot be written to disk.
func (r *ValueRepair) firstPendingTicket() uint64 {
	first := r.tickets + 1
	if len(r.queue) > 0 &&
		(len(r.inflight) > 0 || r.env.Now() < r.repairedAt.Add(storage.NoSpaceBackoff)) {
		first = r.queue[0].ticket
	}
	for _, d := range r.inflight {
		first = min(first, d.ticket)
	}
	return first
}

var markRepairedFromCache = mark.Rare("a damaged value is repaired from the member's own cache")

// sendRequest requests a value from the next peer that may have it, unless this member has it
// cached. The attempt fails if no peer is left.
func (r *ValueRepair) sendRequest(d *damagedValue) {
	if !r.recheck(d) {
		return
	}
	if r.machine.RepairFromCache(d.Key, d.Revision) {
		markRepairedFromCache.Hit()
		r.handleRepaired(d, r.env.ID())
		return
	}
	candidates := slices.DeleteFunc(r.peers(), func(id port.MemberID) bool {
		return slices.Contains(d.refused, id) || slices.Contains(r.unresponsive, id)
	})
	if d.timeouts >= requestsPerPeer*len(candidates) && !r.awaitsBusyPeer(d, candidates) {
		r.failAttempt(d, candidates)
		return
	}
	first := max(0, slices.Index(candidates, r.preferred))
	d.peer = candidates[(first+d.timeouts)%len(candidates)]
	d.deadline = r.after(r.env.Now(), requestTimeoutTicks)
	r.setState(d, stateInflight)
	request := valueMessage{op: valueReq, revision: d.Revision, key: d.Key}
	r.ports.Network.Send(d.peer, port.Normal, request.encode())
}

var markPeerBusy = mark.Staged("requests for a value time out at a peer that responds about others")

// awaitsBusyPeer reports whether an attempt continues although its requests have timed out. It does
// if one of the peers has recently responded about another value: the request may be in its queue.
func (r *ValueRepair) awaitsBusyPeer(d *damagedValue, peers []port.MemberID) bool {
	now := r.env.Now()
	if now >= r.after(d.since, maxAttemptTicks) {
		return false
	}
	busy := slices.ContainsFunc(peers, func(id port.MemberID) bool {
		last, ok := r.lastResponse[id]
		return ok && now < r.after(last, requestsPerPeer*requestTimeoutTicks)
	})
	markPeerBusy.HitIf(busy)
	return busy
}

var markValueLost = mark.Rare("no peer supplies a damaged value")

// failAttempt ends an attempt in which the silent peers timed out, and the rest lack the value.
func (r *ValueRepair) failAttempt(d *damagedValue, silent []port.MemberID) {
	for _, id := range silent {
		if r.lastResponse[id] < d.since { // otherwise the peer only lags, and may have other values
			r.unresponsive = append(r.unresponsive, id)
		}
	}
	r.setState(d, stateFailed)
	d.failures++
	if d.failures == 1 {
		markValueLost.Hit()
		r.countAndLog(&r.counts.isLost, port.Error, "no peer has an intact copy of a value that is "+
			"damaged on this member's disk; put the key again", d)
	}
}

// extendDeadlines gives a peer more time for the requests that follow the one it has answered. A
// peer responds in order, and its disk or the network may be slow.
func (r *ValueRepair) extendDeadlines(id port.MemberID, answered *damagedValue) {
	if i := slices.Index(r.inflight, answered); i >= 0 {
		for _, d := range r.inflight[i+1:] {
			if d.peer == id {
				d.deadline = r.after(r.env.Now(), requestTimeoutTicks)
			}
		}
	}
}

// handleRepaired records that a value is in memory again.
func (r *ValueRepair) handleRepaired(d *damagedValue, from port.MemberID) {
	r.setState(d, stateResolved)
	r.preferred = from
	r.needSnapshot = true
	r.unwrittenBytes += d.bytes
	r.lastValue = r.machine.LastValue()
	r.repairedAt = r.env.Now()
	r.countAndLog(&r.counts.repaired, port.Info, "repaired a damaged value on this member's disk",
		d, "from", from)
	r.observe(d, true)
}

// handleRefusal records that a peer lacks a value. It tries the next peer if this one was awaited.
func (r *ValueRepair) handleRefusal(d *damagedValue, from port.MemberID, gone bool) {
	if !slices.Contains(d.everRefused, from) {
		d.everRefused = append(d.everRefused, from)
	}
	d.compacted = d.compacted || gone
	if d.state != stateInflight || slices.Contains(d.refused, from) {
		return
	}
	d.refused = append(d.refused, from)
	d.timeouts = 0
	if from == d.peer {
		r.sendRequest(d)
	}
}

// endIncident ends an incident: all damage is found, and each value is resolved or has failed.
func (r *ValueRepair) endIncident() {
	if c := r.counts; max(c.damaged, c.repaired, c.isLost) > MaxLoggedValues {
		r.env.Log(port.Error, "more values are damaged on this member's disk than were logged; "+
			"detcdutl verify lists the lost ones",
			"damaged", c.damaged, "mended", c.repaired, "lost", c.isLost)
	}
	if r.counts.repaired > 0 {
		r.storage.Transfers().Sender().Repaired()
	}
	r.counts.damaged = 0
	r.counts.repaired = 0
	r.counts.isLost = 0
	if len(r.damaged) == 0 {
		// Free both, as they may have grown large.
		r.damaged = nil
		r.tracked = nil
	}
	if r.needSnapshot && !r.storage.Saving() {
		r.storage.RenewSnapshot()
		r.needSnapshot = !r.storage.Saving()
	}
}
