package transfer

import (
	"cmp"
	"io"
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

const (
	// GiveUpTicks is after how many ticks without progress either side gives up. To store a large
	// snapshot takes the receiver a while, and it is silent meanwhile but for repeated answers. For
	// as long, the entries after a snapshot that is there are kept for a follower that is silent.
	// It is no option, so that nobody gives up for whom the other side, or package node, still
	// waits.
	GiveUpTicks = 100
	// stuckTicks is for how long a follower may respond without taking a chunk, while the sender
	// pins the state. A pinned state keeps compactions from freeing any space.
	stuckTicks = 2 * GiveUpTicks
)

// Leader is what a Sender asks of the member that it sends for.
type Leader interface {
	// Now is the time of this turn.
	Now() port.Instant
	// Send is port.Network's.
	Send(to port.MemberID, class port.Class, payload []byte)
	// Sent tells of the end of a transfer: the follower has the snapshot, or has refused it, or does not answer. It is not told of transfers
	// that Stop ends, or that a newer one to the same follower replaces.
	Sent(to port.MemberID, delivered bool)
}

// Sender sends snapshots to followers, one to each at a time.
type Sender struct {
	leader  Leader
	options SenderOptions
	// outgoing is ordered by the follower's id; one per follower.
	outgoing []*outgoing
	// streams is the number of streams begun by this run of the member.
	streams uint64
	// pendingInstalls are the snapshots on their way, or there but not known to be installed: the entries after them will be wanted.
	pendingInstalls []pendingInstall
	// backoffUntil is when a state is read again after a read that failed.
	backoffUntil port.Instant
}

// SenderOptions are what a Sender is told about its member.
type SenderOptions struct {
	ChunkBytes   int           // size of a piece
	TickInterval time.Duration // of the member's ticks
	Logger       port.Logger
	// Lane reads the states, a few chunks at a time, and compresses them. What else it does should
	// not take long: followers wait for it.
	Lane port.Lane

	// Begun is how many streams count as begun by this run of the member before the first.
	Begun int
	// Window is how many chunks may be under way to one follower (default 16): enough for the network and the follower's disk to work at a time.
	// As many more are read ahead.
	Window int
	// RetryTicks is after how many ticks without progress the sender goes back (default 5).
	RetryTicks int
}

type outgoing struct {
	to     port.MemberID
	stream uint64
	Snapshot
	// source is the lane's while reading, and this sender's otherwise.
	source  *source
	reading bool
	// ready holds what chunks to come will have; read: the end of the state is in it, or was sent.
	ready [][]byte
	eof   bool
	// unacked holds the chunks sent and not acknowledged, encoded; the first has the number base.
	unacked      [][]byte
	base         uint32
	lastProgress port.Instant
	lastSent     port.Instant
	// lastNewChunk is when a chunk was last sent for the first time.
	lastNewChunk port.Instant
}

type pendingInstall struct {
	to          port.MemberID
	index       uint64
	delivered   bool
	deliveredAt port.Instant // when it was there
}

// NewSender makes a sender.
func NewSender(leader Leader, options SenderOptions) *Sender {
	options.Window, options.RetryTicks = cmp.Or(options.Window, 16), cmp.Or(options.RetryTicks, 5)
	return &Sender{leader: leader, options: options, streams: uint64(options.Begun)}
}

// Snapshot is what a follower is sent.
type Snapshot struct {
	Index   uint64 // of the entry that was applied last
	Message []byte // the raft message that the snapshot belongs to
	// State is read in the lane, and closed in a turn whatever becomes of the transfer: once, and
	// never while it is being read.
	State io.ReadCloser
	// Compress: the follower reads compressed streams, and may have files of values (Offer.Filed).
	Compress bool
}

var markTransferReplaced = mark.Rare("a newer snapshot takes the place of one that is on its way")

// Start begins to send a snapshot, in the place of one that may be on its way to that follower.
// incarnation is that of this run of the member.
func (s *Sender) Start(to port.MemberID, incarnation uint64, snapshot Snapshot) {
	markTransferReplaced.HitIf(slices.ContainsFunc(s.outgoing, func(o *outgoing) bool { return o.to == to }))
	s.drop(to)
	s.removePendingInstall(to)
	s.streams++
	o := &outgoing{to: to, stream: incarnation<<32 | s.streams, Snapshot: snapshot,
		source: newSource(snapshot, s.options), lastProgress: s.leader.Now()}
	at, _ := slices.BinarySearchFunc(s.outgoing, to, func(o *outgoing, to port.MemberID) int { return cmp.Compare(o.to, to) })
	s.outgoing = slices.Insert(s.outgoing, at, o)
	s.pendingInstalls = append(s.pendingInstalls, pendingInstall{to: to, index: o.Index})
	s.options.Logger.Log(port.Info, "sending snapshot to a follower that is too far behind", "to", to, "snapshot-index", o.Index)
	s.fillWindow(o)
}

// fillWindow keeps the window of a stream full. The first chunk travels alone: it says what the others are.
func (s *Sender) fillWindow(o *outgoing) {
	window := s.options.Window
	if o.base == 0 {
		window = 1
	}
	for len(o.unacked) < window && len(o.ready) > 0 {
		c := chunk{stream: o.stream, sequence: o.base + uint32(len(o.unacked)), data: o.ready[0]}
		c.last = o.eof && len(o.ready) == 1
		if c.sequence == 0 {
			c.message, c.compressed = o.Message, o.Compress
		}
		o.ready = slices.Delete(o.ready, 0, 1) // which lets go of it, as a slice from 1 on does not
		payload := c.encode()
		o.unacked = append(o.unacked, payload)
		o.lastNewChunk = s.leader.Now()
		s.send(o, payload)
	}
	s.readAhead(o)
}

func (s *Sender) send(o *outgoing, payload []byte) {
	o.lastSent = s.leader.Now()
	s.leader.Send(o.to, port.Bulk, payload)
}

var markReadDiscarded = mark.Rare("a snapshot is sent no more while the lane reads it")

// readAhead has the lane read what comes after the window, up to another window: an answer may be
// about all chunks under way, and then as many leave at once.
func (s *Sender) readAhead(o *outgoing) {
	maxChunks := s.options.Window - len(o.ready)
	if o.reading || o.eof || maxChunks == 0 {
		return
	}
	if o.base == 0 && len(o.unacked) == 0 {
		maxChunks = 1 // the first chunk leaves as soon as it can
	}
	o.reading = true
	source := o.source
	var result readResult
	s.options.Lane.Run(func() { result = source.read(maxChunks) }, func() {
		o.reading = false
		if !slices.Contains(s.outgoing, o) {
			markReadDiscarded.Hit()
			o.closeState()
			return
		}
		s.handleRead(o, result)
	})
}

// readBackoff is the time until a snapshot is sent again after one could not be read.
const readBackoff = 5 * time.Second

var markStateUnreadable = mark.Rare("a snapshot is given up, as this leader can't read its own state")

// handleRead goes on with what the lane has read.
func (s *Sender) handleRead(o *outgoing, result readResult) {
	if result.err != nil {
		markStateUnreadable.Hit()
		s.backoffUntil = s.leader.Now().Add(readBackoff)
		s.options.Logger.Log(port.Warn, "failed to read the local state for a snapshot to a "+
			"lagging follower; will retry: check the disk",
			"to", o.to, "snapshot-index", o.Index, "next-try-in", readBackoff, "error", result.err)
		s.finish(o.to, false)
		return
	}
	if len(o.unacked) == 0 {
		o.lastProgress = s.leader.Now() // it was not the follower who kept this waiting
	}
	o.ready, o.eof = append(o.ready, result.data...), result.last
	if o.eof {
		o.closeState() // the follower may take any time to install it
	}
	s.fillWindow(o)
}

// Mended says that what could not be read of the state is there again.
func (s *Sender) Mended() { s.backoffUntil = 0 }

// Paused says whether the state could not be read a moment ago. Then nothing should be started.
func (s *Sender) Paused() bool { return s.leader.Now() < s.backoffUntil }

var markTransferRejected = mark.Rare("a follower has lost the beginning of a snapshot that it is being sent")

// HandleAck takes a follower's answer, a message of KindAck.
func (s *Sender) HandleAck(from port.MemberID, payload []byte) error {
	a, err := decodeAck(payload)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(s.outgoing, func(o *outgoing) bool { return o.to == from && o.stream == a.stream })
	if i < 0 {
		return nil // late, of a stream that has ended
	}
	o := s.outgoing[i]
	switch {
	case a.state == ackComplete:
		s.finish(from, true)
	case a.state == ackRejected:
		markTransferRejected.Hit()
		s.finish(from, false)
	case a.next >= o.base && a.next-o.base <= uint32(len(o.unacked)):
		// Even an answer that wants nothing new says that the receiver lives.
		o.lastProgress = s.leader.Now()
		o.unacked = slices.Delete(o.unacked, 0, int(a.next-o.base))
		o.base = a.next
		s.fillWindow(o)
	}
	return nil
}

// finish ends the transfer to a follower, which has the snapshot or will not.
func (s *Sender) finish(to port.MemberID, delivered bool) {
	s.drop(to)
	if !delivered {
		s.removePendingInstall(to)
	}
	for i := range s.pendingInstalls {
		if a := &s.pendingInstalls[i]; a.to == to {
			a.delivered, a.deliveredAt = true, s.leader.Now()
		}
	}
	s.leader.Sent(to, delivered)
}

// drop forgets the stream to a follower.
func (s *Sender) drop(to port.MemberID) {
	s.outgoing = slices.DeleteFunc(s.outgoing, func(o *outgoing) bool {
		if o.to == to {
			o.closeState()
		}
		return o.to == to
	})
}

// closeState gives the state back, unless it is being read: then that is done when the lane has read it.
func (o *outgoing) closeState() {
	if !o.reading && o.State != nil {
		_ = o.State.Close() // nothing was written
		o.State = nil
	}
}

func (s *Sender) removePendingInstall(to port.MemberID) {
	s.pendingInstalls = slices.DeleteFunc(s.pendingInstalls, func(a pendingInstall) bool { return a.to == to })
}

// Stop ends all transfers: this member leads no more.
func (s *Sender) Stop() {
	for _, o := range s.outgoing {
		o.closeState()
	}
	s.outgoing, s.pendingInstalls = nil, nil
}

// Acknowledged returns how many chunks a follower has taken of the snapshot in flight, if any.
func (s *Sender) Acknowledged(follower port.MemberID) uint32 {
	for _, o := range s.outgoing {
		if o.to == follower {
			return o.base
		}
	}
	return 0
}

// Sending says whether a snapshot is on its way to anybody.
func (s *Sender) Sending() bool { return len(s.outgoing) > 0 }

var (
	markSendTimeout  = mark.Rare("a snapshot is given up, as its follower does not answer")
	markChunksResent = mark.New("pieces of a snapshot are sent again")
)

// Tick sends again where nothing moves, and gives up where nothing has moved for long. Where all is
// answered the follower waits for this member, whose disk is slow: then there is nothing to do.
// Should the follower give up, it refuses what comes.
func (s *Sender) Tick() {
	now := s.leader.Now()
	for _, o := range slices.Clone(s.outgoing) {
		if len(o.unacked) == 0 {
			continue
		}
		if !o.eof && now.Sub(o.lastNewChunk) >= stuckTicks*s.options.TickInterval {
			s.options.Logger.Log(port.Warn, "aborted sending a snapshot: the follower's disk is "+
				"busy or hung; will retry", "to", o.to, "snapshot-index", o.Index)
			s.finish(o.to, false)
			continue
		}
		if now.Sub(o.lastProgress) >= GiveUpTicks*s.options.TickInterval {
			markSendTimeout.Hit()
			s.options.Logger.Log(port.Warn, "aborted sending a snapshot: the follower is not responding", "to", o.to, "snapshot-index", o.Index)
			s.finish(o.to, false)
			continue
		}
		if now.Sub(max(o.lastProgress, o.lastSent)) >= time.Duration(s.options.RetryTicks)*s.options.TickInterval {
			markChunksResent.Hit()
			for _, payload := range o.unacked {
				s.send(o, payload)
			}
		}
	}
}

// Awaited returns the indexes of the snapshots that followers are being sent, or have and are not known to have installed: the entries after
// them will be wanted. match says how far a follower's log is known to be this leader's; one that is not in it is no member any more.
func (s *Sender) Awaited(match func() map[port.MemberID]uint64) (indexes []uint64) {
	if len(s.pendingInstalls) == 0 {
		return nil
	}
	now, matched := s.leader.Now(), match()
	s.pendingInstalls = slices.DeleteFunc(s.pendingInstalls, func(a pendingInstall) bool {
		matchIndex, isMember := matched[a.to]
		// One that was there long ago, and was never heard of again, is not waited for.
		return !isMember || matchIndex >= a.index || a.delivered && now.Sub(a.deliveredAt) >= GiveUpTicks*s.options.TickInterval
	})
	for _, a := range s.pendingInstalls {
		indexes = append(indexes, a.index)
	}
	return indexes
}

// HasBeyond says whether a follower has a snapshot of an entry after index, which it is not known to have installed.
func (s *Sender) HasBeyond(follower port.MemberID, index uint64) bool {
	return slices.ContainsFunc(s.pendingInstalls, func(a pendingInstall) bool { return a.to == follower && a.delivered && index < a.index })
}
