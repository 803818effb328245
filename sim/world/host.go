package world

import (
	"slices"
	"strconv"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world/prng"
)

// Host is a simulated machine that runs one member. A process lasts from Begin to a crash or exit,
// and epochs number the processes. A process's ports and callbacks end with it. The disks remain.
type Host struct {
	w     *World
	id    uint64
	index int

	epoch       uint32 // of the current or last process, from 1
	up          bool
	paused      bool
	deferred    []event // events that arrived during a pause, in order
	suspendedAt int64   // start of a pause that also stops the clock, or 0

	member        Process
	clock         *Clock
	lanes         []*Lane
	working       *Lane // the lane whose job runs now, or nil
	disks         []*Disk
	tree          Tree
	peers         []port.Peer
	peersSet      bool            // this process has called SetPeers
	unlistedPeers []uint64        // hosts outside peers that have contacted this process
	formats       port.Formats    // announced in this process's handshakes
	handshakes    []seenHandshake // last handshake received, by the sender's host index

	transport  *transport // nil if the network routes by member id
	urls       []string   // set by Advertise
	poweredOff bool

	busyUntil     int64 // see Spend
	lastDisturbed int64 // time of the last start, resume or change of disk speed
	// slowUntil is when the last job that began on a slow disk is due. That may be after the fault
	// heals.
	slowUntil int64

	drift        int64  // parts per million by which the clock runs fast
	laneSlowness []int  // percent of normal latency, by lane index; 0 or absent is normal
	hungLane     *Lane  // see Hang
	stalledLanes uint64 // a bit per lane; see SetLaneStalled
	slowness     int    // disk latency in percent of normal

	crashCountdown    int    // disk operations until an injected crash; negative for none
	crashOnDirOpsOnly bool   // only directory operations count
	onCrash           func() // called after an injected crash in lane work

	failedReads uint64 // see FailedReads

	rng *prng.Source

	turnRNG      *prng.Source // decides which events share a turn; nil if none do
	openTurnRate int          // permille of events after which the turn stays open
	turnOpen     bool
	closeTurn    func()
	// turnMustEnd forces the turn to end with the current event.
	turnMustEnd bool

	turnStart port.Instant // of a turn that has stayed open; otherwise 0
}

// Process is the member that runs on a host.
type Process interface {
	// Receive delivers a message from a peer.
	Receive(from port.MemberID, payload []byte)
	// PeerConnected delivers a peer's format versions, before any message from that peer's process.
	PeerConnected(from port.MemberID, f port.Formats)
	// ReportedRemoved reports that a peer knows of this member's removal.
	ReportedRemoved(by port.MemberID)
	// Gone reports that a peer's process has exited (see Net.NotifyExits).
	Gone(peer port.MemberID)
	// EndTurn is called after each event that called into the member, or once after several (see
	// JoinTurns).
	EndTurn()
}

// AddHost adds a machine with the given network id. Its clock gains drift microseconds per second.
func (w *World) AddHost(id port.MemberID, drift int64) *Host {
	h := &Host{w: w, id: uint64(id), index: len(w.hosts), drift: drift, slowness: 100, crashCountdown: -1,
		rng: w.Stream("host " + string(rune('A'+len(w.hosts))))}
	h.tree = Tree{h, map[string]treeNode{}}
	w.hosts = append(w.hosts, h)
	w.net.addHost(h)
	return h
}

// ID returns the host's network id.
func (h *Host) ID() port.MemberID { return port.MemberID(h.id) }

// Index returns the host's index in World.Hosts.
func (h *Host) Index() int { return h.index }

// Up reports whether a process is running, and Paused whether it is paused.
func (h *Host) Up() bool     { return h.up }
func (h *Host) Paused() bool { return h.paused }

// Epoch returns the number of processes started on the host.
func (h *Host) Epoch() uint32 { return h.epoch }

// Begin starts a new process. The caller then creates the ports and the member, and must call
// Attach or Crash.
func (h *Host) Begin() {
	if h.up {
		panic("world: Begin called on a running host")
	}
	h.epoch++
	h.up = true
	h.turnOpen = false
	h.busyUntil = 0
	h.turnStart = 0
	h.w.acting = h
	h.lastDisturbed = h.w.now
	h.slowUntil = 0
	h.lanes = h.lanes[:0]
	h.peers = nil
	h.formats = port.Formats{}
	h.peersSet = false
	h.unlistedPeers = nil
	clear(h.handshakes)
	h.clock = newClock(h)
	h.poweredOff = false
	if h.w.net.ways != nil {
		h.transport = h.w.net.ways.newTransport(h)
	}
	for _, d := range h.disks {
		d.reopen()
	}
	h.w.Note(Boot, h.id, uint64(h.epoch), 0)
}

// Advertise sets the URLs at which peers that do not know this host yet can reach it.
func (h *Host) Advertise(urls []string) { h.urls = urls }

// Attach sets the current process's member. Until then, messages to the host are lost.
func (h *Host) Attach(m Process) { h.member = m }

// Clock returns the current process's clock.
func (h *Host) Clock() *Clock { return h.clock }

// Network returns the current process's network port.
func (h *Host) Network() *NetworkPort { return &NetworkPort{host: h, epoch: h.epoch} }

// Lane creates a lane for the current process. A job waits between minWait and maxWait, scaled by
// the disk's slowness, and longer if it writes much.
func (h *Host) Lane(minWait, maxWait time.Duration) *Lane {
	l := &Lane{host: h, epoch: h.epoch, index: len(h.lanes), rng: h.rng, minWait: minWait, maxWait: maxWait}
	l.execFunc = l.exec
	h.lanes = append(h.lanes, l)
	return l
}

// LaneApart is like Lane, but draws latencies from its own stream, so its jobs shift no other
// draws.
func (h *Host) LaneApart(name string, minWait, maxWait time.Duration) *Lane {
	l := h.Lane(minWait, maxWait)
	l.rng = h.w.Stream("lane " + name + string(rune('A'+h.index)) + strconv.Itoa(int(h.epoch)))
	return l
}

// Disk returns the named disk, creating an empty one on first use.
func (h *Host) Disk(name string) *Disk {
	for _, d := range h.disks {
		if d.name == name {
			return d
		}
	}
	d := &Disk{host: h, name: name, rng: h.w.Stream("disk " + name + string(rune('A'+h.index)))}
	h.disks = append(h.disks, d)
	return d
}

// SetSlowness sets the latency of the host's disks, in percent of normal.
func (h *Host) SetSlowness(percent int) {
	h.slowness = percent
	h.lastDisturbed = h.w.now
}

// Slowness returns the value set by SetSlowness.
func (h *Host) Slowness() int { return h.slowness }

// SetLaneLatency sets one lane's latency, in percent of normal, and resets that of the other lanes.
// Lanes are numbered in order of creation. Heal undoes it.
func (h *Host) SetLaneLatency(lane, percent int) {
	h.laneSlowness = make([]int, lane+1)
	h.laneSlowness[lane], h.lastDisturbed = percent, h.w.now
}

// SetLaneSlowness is SetLaneLatency without an effect on the other lanes. 0 restores the normal
// latency.
func (h *Host) SetLaneSlowness(lane, percent int) {
	for len(h.laneSlowness) <= lane {
		h.laneSlowness = append(h.laneSlowness, 0)
	}
	h.laneSlowness[lane] = percent
	if slices.Max(h.laneSlowness) == 0 {
		h.laneSlowness = nil
	}
	h.lastDisturbed = h.w.now
}

// SetLaneStalled stops or resumes a lane's I/O. Unlike Hang, it outlasts a restart.
func (h *Host) SetLaneStalled(lane int, stalled bool) {
	h.stalledLanes &^= 1 << lane
	if stalled {
		h.stalledLanes |= 1 << lane
	}
	h.lastDisturbed = h.w.now
}

// Heal undoes SetLaneLatency.
func (h *Host) Heal() {
	if h.laneSlowness != nil {
		h.laneSlowness = nil
		h.lastDisturbed = h.w.now
	}
}

// Lanes returns the number of lanes of the current or last process.
func (h *Host) Lanes() int { return len(h.lanes) }

// Hang blocks one lane, numbered as for SetLaneLatency, until Unhang or the end of the process.
func (h *Host) Hang(lane int) {
	h.hungLane = h.lanes[lane]
	h.lastDisturbed = h.w.now
}

// Hangs reports whether Hang has blocked a lane of the current process.
func (h *Host) Hangs() bool { return h.up && h.hungLane != nil && h.hungLane.epoch == h.epoch }

// Unhang undoes Hang.
func (h *Host) Unhang() {
	if h.Hangs() {
		h.hungLane = nil
		h.lastDisturbed = h.w.now
	}
}

// FaultFree returns how long the process has run without a pause and with normal disk latency.
func (h *Host) FaultFree() time.Duration {
	if !h.up || h.paused || h.slowness > 100 || len(h.laneSlowness) > 0 || h.stalledLanes != 0 || h.Hangs() {
		return 0
	}
	return time.Duration(max(0, h.w.now-max(h.lastDisturbed, h.slowUntil)))
}

// Do calls fn in a turn of the host after d, unless the current process has ended by then. A pause
// defers the call.
func (h *Host) Do(d time.Duration, kind Kind, fn func()) {
	h.w.schedule(h.w.now+int64(d), event{kind: kind, host: h, epoch: h.epoch, fn: fn})
}

// Visit calls fn after d, in a turn of the process that runs then. If the host is down, it calls
// refused instead, outside any turn.
func (h *Host) Visit(d time.Duration, kind Kind, fn, refused func()) {
	h.w.schedule(h.w.now+int64(d), event{kind: kind, host: h, fn: func() {
		if h.member == nil {
			refused()
			return
		}
		fn()
	}})
}

// handleEvent runs, defers or drops an event of the host.
func (h *Host) handleEvent(e *event) {
	switch {
	case e.epoch != 0 && e.epoch != h.epoch:
		return // for an earlier process
	case h.paused:
		if h.suspendedAt > 0 && e.kind == Timer {
			e.sum = uint64(h.w.now)
		}
		h.deferred = append(h.deferred, *e)
		return
	case e.epoch != 0 && !h.up:
		return
	case e.kind == Connecting:
		e.fn()
		return // the transport runs outside the member's turns
	case h.w.now < h.busyUntil:
		h.w.schedule(h.busyUntil, *e)
		return
	case e.kind == Message:
		if h.member == nil || !h.w.net.shouldDeliver(e) {
			h.w.Counts.Lost++
			return
		}
		if h.w.net.exchangeHandshakes(e, h) {
			h.member.Receive(port.MemberID(e.from), e.payload)
		}
	default:
		e.fn()
	}
	if h.member != nil && !h.keepTurnOpen() {
		h.member.EndTurn()
		h.turnStart = 0
	}
}

// TurnBegan returns the host's time at the start of the current turn. A pause can delay the end of
// a turn, and the member's reports with it, by any time.
func (h *Host) TurnBegan() port.Instant {
	if h.turnStart != 0 {
		return h.turnStart
	}
	return h.clock.Now()
}

// Spend makes the current turn take d. Events that arrive meanwhile wait, in order.
func (h *Host) Spend(d time.Duration) { h.busyUntil = max(h.busyUntil, h.w.now) + int64(d) }

// maxTurnDuration limits how long a turn stays open.
const maxTurnDuration = 2 * time.Millisecond

// JoinTurns keeps the turn open briefly after the given permille of events. Events that arrive
// meanwhile share that turn, as on a busy server.
func (h *Host) JoinTurns(permille int) {
	h.turnRNG = h.w.Stream("turns " + string(rune('A'+h.index)))
	h.openTurnRate = permille
	h.closeTurn = func() { h.turnOpen = false }
}

// keepTurnOpen reports whether the turn continues after this event. If so, a TurnEnd event ends it.
func (h *Host) keepTurnOpen() bool {
	switch {
	case h.turnRNG == nil:
		return false
	case h.turnMustEnd:
		h.turnMustEnd = false
		return false
	case h.turnOpen:
		h.w.Counts.JoinedTurns++
		return true
	case !h.turnRNG.Permille(h.openTurnRate):
		return false
	}
	h.turnOpen = true
	h.turnStart = h.TurnBegan()
	h.w.schedule(h.w.now+int64(h.turnRNG.Duration(0, maxTurnDuration)), event{kind: TurnEnd, host: h, epoch: h.epoch, fn: h.closeTurn})
	return true
}

// Pause defers all of the host's events until Resume. Its clock keeps running.
func (h *Host) Pause() {
	if h.up && !h.paused {
		h.paused = true
		h.w.Counts.Pauses++
	}
}

// Suspend suspends the host, like a laptop or VM. Unlike Pause, it also stops the monotonic clock
// and its timers.
func (h *Host) Suspend() {
	h.Pause()
	if h.paused && h.suspendedAt == 0 {
		h.suspendedAt = h.w.now
	}
}

// Resume ends a pause, and schedules the deferred events in order. After a suspension, timers still
// wait for their remaining time.
func (h *Host) Resume() {
	h.paused = false
	h.lastDisturbed = h.w.now
	var suspended int64
	if h.suspendedAt > 0 {
		suspended = h.w.now - h.suspendedAt
		h.suspendedAt = 0
		h.clock.suspended += suspended
		h.w.events.delayTimers(h, suspended)
	}
	if h.turnOpen {
		// The member read its clock before the pause. Later events need a new turn, which reads it
		// again.
		h.w.schedule(h.w.now, event{kind: TurnEnd, host: h, epoch: h.epoch, fn: func() {
			h.turnOpen = false
			h.turnMustEnd = true
		}})
	}
	for _, e := range h.deferred {
		at := h.w.now
		if suspended > 0 && e.kind == Timer {
			at = int64(e.sum) + suspended
			e.sum = 0
		}
		h.w.schedule(at, e)
	}
	clear(h.deferred)
	h.deferred = h.deferred[:0]
}
