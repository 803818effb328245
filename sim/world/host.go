package world

import (
	"slices"
	"strconv"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/prng"
)

// Host is a machine that one member runs on. A life goes from a start to a crash or an exit; epochs count lives. The ports of a life are dead
// after it, and no callback of one life comes in another. The disks stay.
type Host struct {
	w     *World
	id    uint64
	index int

	epoch       uint32 // of the life that is, or was last; the first is 1
	up          bool
	paused      bool
	deferred    []event // what a paused host has yet to take, in order
	suspendedAt int64   // when a pause began in which the host's clock stands still, too; 0: none

	member        Process
	clock         *Clock
	lanes         []*Lane
	disks         []*Disk
	tree          Tree
	peers         []port.Peer
	peersSet      bool           // SetPeers was called in this life
	unlistedPeers []uint64       // others that were heard of in this life
	formats       port.Formats   // what this life's member says in greetings
	greetings     []seenGreeting // by the index of the host that it was told of

	transport  *transport // nil: the network goes by ids
	urls       []string   // what Advertise has set
	poweredOff bool       // the machine has no power

	busyUntil     int64 // until when Spend has the host work
	lastDisturbed int64 // when the life last began or went on after a pause, or the disks' speed last changed
	// slowUntil is when the last work is due that began on a slow disk. That may be after the fault.
	slowUntil int64

	drift        int64  // parts per million that the host's clock runs fast
	laneSlowness []int  // how slow each lane is by itself, in percent of normal, by the order in which a life makes them; 0 or none: normal
	hungLane     *Lane  // see Hang; nil: none
	stalledLanes uint64 // a bit for each lane, see SetLaneStalled
	slowness     int    // disk latency in percent of normal

	crashCountdown    int    // disk operations until the host dies in one; negative: never
	crashOnDirOpsOnly bool   // only operations that change names count
	onCrash           func() // what follows when it dies in its lanes' work

	rng *prng.Source

	turnRNG      *prng.Source // draws which calls share a turn; nil: none do
	openTurnRate int          // permille of events after which the turn stays open
	turnOpen     bool         // a turn is under way
	closeTurn    func()       // ends it
	// turnMustEnd: the turn ends with this event, whatever comes.
	turnMustEnd bool

	turnStart port.Instant // of a turn that has stayed open; otherwise 0
}

// Process is what runs on a host in one of its lives: a member.
type Process interface {
	// Receive takes a message from the network.
	Receive(from port.MemberID, payload []byte)
	// Greeted is told what another member says of format versions, before anything else that comes from its life.
	Greeted(from port.MemberID, f port.Formats)
	// Dismissed is told that another member knows of this one's removal.
	Dismissed(by port.MemberID)
	// Gone is told that another member's process has ended (see Net.TellOfEnds).
	Gone(peer port.MemberID)
	// EndTurn is called after each event that called into the member, or once after several of them (see JoinTurns).
	EndTurn()
}

// AddHost adds a machine; its name on the network is id. Its clock gains drift microseconds a second.
func (w *World) AddHost(id port.MemberID, drift int64) *Host {
	h := &Host{w: w, id: uint64(id), index: len(w.hosts), drift: drift, slowness: 100, crashCountdown: -1,
		rng: w.Stream("host " + string(rune('A'+len(w.hosts))))}
	h.tree = Tree{h, map[string]treeNode{}}
	w.hosts = append(w.hosts, h)
	w.net.addHost(h)
	return h
}

// ID returns the host's name on the network.
func (h *Host) ID() port.MemberID { return port.MemberID(h.id) }

// Index returns the host's place in World.Hosts.
func (h *Host) Index() int { return h.index }

// Up says whether a life is going on; Paused whether it is held still.
func (h *Host) Up() bool     { return h.up }
func (h *Host) Paused() bool { return h.paused }

// Epoch counts the host's lives.
func (h *Host) Epoch() uint32 { return h.epoch }

// Begin starts a new life: after it the ports may be asked for, and the member made. Attach must follow, or Crash.
func (h *Host) Begin() {
	if h.up {
		panic("world: a host that is up can't begin")
	}
	h.epoch++
	h.up, h.turnOpen, h.busyUntil = true, false, 0
	h.turnStart = 0
	h.w.acting = h
	h.lastDisturbed = h.w.now
	h.slowUntil = 0
	h.lanes = h.lanes[:0]
	h.peers, h.formats = nil, port.Formats{}
	h.peersSet, h.unlistedPeers = false, nil
	clear(h.greetings)
	h.clock = newClock(h)
	if h.poweredOff = false; h.w.net.ways != nil {
		h.transport = h.w.net.ways.newTransport(h)
	}
	for _, d := range h.disks {
		d.reopen()
	}
	h.w.Note(Boot, h.id, uint64(h.epoch), 0)
}

// Advertise says where a member of this host can be reached, for those who do not know it yet.
func (h *Host) Advertise(urls []string) { h.urls = urls }

// Attach says who the member of this life is; until then messages to the host are lost.
func (h *Host) Attach(m Process) { h.member = m }

// Clock returns the clock of this life.
func (h *Host) Clock() *Clock { return h.clock }

// Network returns this life's door to the network.
func (h *Host) Network() *Door { return &Door{host: h, epoch: h.epoch} }

// Lane makes a lane for this life. Work waits for its turn for a time between the bounds (scaled by the disk's slowness)
// and for the bytes it moves.
func (h *Host) Lane(minWait, maxWait time.Duration) *Lane {
	l := &Lane{host: h, epoch: h.epoch, index: len(h.lanes), rng: h.rng, minWait: minWait, maxWait: maxWait}
	l.execFunc = l.exec
	h.lanes = append(h.lanes, l)
	return l
}

// LaneApart is Lane for work that draws its times from a stream of its own: whether there is any shifts nothing else.
func (h *Host) LaneApart(name string, minWait, maxWait time.Duration) *Lane {
	l := h.Lane(minWait, maxWait)
	l.rng = h.w.Stream("lane " + name + string(rune('A'+h.index)) + strconv.Itoa(int(h.epoch)))
	return l
}

// Disk returns the host's disk of the given name, a new and empty one the first time.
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

// SetSlowness sets what the host's disks take for their work, in percent of the normal time.
func (h *Host) SetSlowness(percent int) { h.slowness, h.lastDisturbed = percent, h.w.now }

// Slowness is what SetSlowness has set.
func (h *Host) Slowness() int { return h.slowness }

// Limp makes one lane slow, in percent of the normal time, and leaves the others as they are. Lanes are counted in the order in which a life makes them. Heal ends
// that for all lanes.
func (h *Host) Limp(lane, percent int) {
	h.laneSlowness = make([]int, lane+1)
	h.laneSlowness[lane], h.lastDisturbed = percent, h.w.now
}

// SetLaneSlowness is Limp without an effect on the other lanes. 0 restores the normal latency.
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

// Heal ends Limp.
func (h *Host) Heal() {
	if h.laneSlowness != nil {
		h.laneSlowness, h.lastDisturbed = nil, h.w.now
	}
}

// Lanes is how many lanes this life has made, or the last one.
func (h *Host) Lanes() int { return len(h.lanes) }

// Hang has one lane of this life do nothing, and leaves the others as they are. Lanes are counted as
// by Limp. It ends with the life, or with Unhang.
func (h *Host) Hang(lane int) { h.hungLane, h.lastDisturbed = h.lanes[lane], h.w.now }

// Hangs says whether a lane of this life does.
func (h *Host) Hangs() bool { return h.up && h.hungLane != nil && h.hungLane.epoch == h.epoch }

// Unhang ends Hang.
func (h *Host) Unhang() {
	if h.Hangs() {
		h.hungLane, h.lastDisturbed = nil, h.w.now
	}
}

// Calm is for how long the host has lived without a pause, and its disks with their normal speed.
func (h *Host) Calm() time.Duration {
	if !h.up || h.paused || h.slowness > 100 || len(h.laneSlowness) > 0 || h.stalledLanes != 0 || h.Hangs() {
		return 0
	}
	return time.Duration(max(0, h.w.now-max(h.lastDisturbed, h.slowUntil)))
}

// Do has fn called in a turn of the host once d has passed, unless the life that now is has ended by then. The event is
// held while the host is paused.
func (h *Host) Do(d time.Duration, kind Kind, fn func()) {
	h.w.schedule(h.w.now+int64(d), event{kind: kind, host: h, epoch: h.epoch, fn: fn})
}

// Visit has fn called once d has passed, in a turn of the life that there is then. When the host is down, refused is called instead, outside any
// turn.
func (h *Host) Visit(d time.Duration, kind Kind, fn, refused func()) {
	h.w.schedule(h.w.now+int64(d), event{kind: kind, host: h, fn: func() {
		if h.member == nil {
			refused()
			return
		}
		fn()
	}})
}

// handleEvent makes an event of the host happen, or not.
func (h *Host) handleEvent(e *event) {
	switch {
	case e.epoch != 0 && e.epoch != h.epoch:
		return // of an earlier life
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
		return // it is no turn of the member, and does not wait for one
	case h.w.now < h.busyUntil:
		h.w.schedule(h.busyUntil, *e)
		return
	case e.kind == Message:
		if h.member == nil || !h.w.net.shouldDeliver(e) {
			h.w.Counts.Lost++
			return
		}
		if h.w.net.exchangeGreetings(e, h) {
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

// Spend has the turn that is under way take time. What comes for the host meanwhile waits, in its order.
func (h *Host) Spend(d time.Duration) { h.busyUntil = max(h.busyUntil, h.w.now) + int64(d) }

// maxTurnDuration is the longest time for which a turn stays open.
const maxTurnDuration = 2 * time.Millisecond

// JoinTurns has a turn stay open for a moment after so many of a thousand events. What comes meanwhile belongs to it, too, as with a driver that has
// much to do.
func (h *Host) JoinTurns(permille int) {
	h.turnRNG, h.openTurnRate = h.w.Stream("turns "+string(rune('A'+h.index))), permille
	h.closeTurn = func() { h.turnOpen = false }
}

// keepTurnOpen says whether the turn goes on after this event. It then ends with an event of its own.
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

// Pause holds the host still: nothing that is for it happens until Resume, though the time goes on.
func (h *Host) Pause() {
	if h.up && !h.paused {
		h.paused = true
		h.w.Counts.Pauses++
	}
}

// Doze is Pause for a machine that is suspended, as a laptop or a virtual machine: its monotonic clock stands still, too, and its timers with it.
func (h *Host) Doze() {
	if h.Pause(); h.paused && h.suspendedAt == 0 {
		h.suspendedAt = h.w.now
	}
}

// Resume lets a paused host go on: all that was held happens now, in order. Timers of a host whose clock stood still wait for as long as they had to go.
func (h *Host) Resume() {
	h.paused, h.lastDisturbed = false, h.w.now
	var suspended int64
	if h.suspendedAt > 0 {
		suspended, h.suspendedAt = h.w.now-h.suspendedAt, 0
		h.clock.suspended += suspended
		h.w.events.delayTimers(h, suspended)
	}
	if h.turnOpen {
		// The member has looked at its clock before it stood still. What has come since belongs to a turn that looks again.
		h.w.schedule(h.w.now, event{kind: TurnEnd, host: h, epoch: h.epoch, fn: func() { h.turnOpen, h.turnMustEnd = false, true }})
	}
	for _, e := range h.deferred {
		at := h.w.now
		if suspended > 0 && e.kind == Timer {
			at, e.sum = int64(e.sum)+suspended, 0
		}
		h.w.schedule(at, e)
	}
	clear(h.deferred)
	h.deferred = h.deferred[:0]
}
