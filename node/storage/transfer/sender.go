package transfer

import (
	"cmp"
	"io"
	"math"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

const (
	// GiveUpTicks is either side's timeout, in ticks without progress. StallPolicy may extend it.
	// Storing a large snapshot takes a while, during which the receiver only repeats its ack. The
	// entries after a delivered snapshot are kept equally long for a silent follower. It is not
	// configurable, so that both sides and package node agree on it.
	GiveUpTicks = 100
	// stuckTicks is how long a follower may respond without accepting a chunk, while the sender
	// pins the state. A pinned state keeps compactions from freeing any space.
	stuckTicks = 2 * GiveUpTicks
)

// extraTicks extends the timeouts of a transfer that has delivered some chunks: the more work a
// restart would repeat, the longer both sides wait. By default that is up to two minutes.
func extraTicks(chunks uint32) time.Duration { return 10 * time.Duration(min(chunks, 110)) }

// Leader is a Sender's interface to its member.
type Leader interface {
	// Now returns the time of the current turn.
	Now() port.Instant
	// SendEncoded is port.Network.SendEncoded.
	SendEncoded(to port.MemberID, class port.Class, size int, encode func([]byte) []byte)
	// Sent is called when a transfer ends: the follower has the snapshot, rejected it or timed out,
	// or the leader's state was unreadable. It is not called for a transfer that Stop ends, or that
	// a newer one replaces.
	Sent(to port.MemberID, delivered bool)
}

// Sender sends snapshots to followers, one to each at a time.
type Sender struct {
	leader  Leader
	options SenderOptions
	// outgoing has one element per follower, sorted by id.
	outgoing []*outgoing
	// streams counts the streams that this process has started.
	streams uint64
	// pendingInstalls are the snapshots in flight, or delivered but not known to be installed.
	// Their followers will need the subsequent entries.
	pendingInstalls []pendingInstall
	// backoffUntil is the end of the backoff after a failed read of the state.
	backoffUntil port.Instant
	// wantWhole lists the followers that have refused stored forms, until they have a snapshot.
	wantWhole []port.MemberID
}

// SenderOptions configures a Sender.
type SenderOptions struct {
	ChunkBytes   int           // size of a chunk's data
	TickInterval time.Duration // of the member's ticks
	Logger       port.Logger
	// Lane reads and compresses the states, a few chunks at a time. Its other work should be short,
	// as followers wait for it.
	Lane port.Lane

	// Begun is the initial value of the stream counter.
	Begun int
	// Window is the maximum number of chunks in flight to one follower (default 16), enough to
	// overlap network and disk. As many again are read ahead.
	Window int
	// RetryTicks is the retransmission timeout, in ticks without progress (default 5).
	RetryTicks int
	// Stalls may be nil.
	Stalls StallPolicy
}

// StallPolicy decides whether a stalled transfer may outlast GiveUpTicks.
type StallPolicy interface {
	MayWaitForFollower(port.MemberID) bool
	MayWaitForLeader(*Offer) bool
}

type outgoing struct {
	to     port.MemberID
	stream uint64
	Snapshot
	// source belongs to the lane while reading is set, and to the sender otherwise.
	source  *source
	reading bool
	// ready holds the data of unsent chunks. eof is set once the whole state is read.
	ready [][]byte
	eof   bool
	// unacked holds the chunks in flight. The first has sequence number base.
	unacked      []chunk
	base         uint32
	lastProgress port.Instant
	lastSent     port.Instant
	// ackedBytes is the data of the chunks before base. Many of them may be short.
	ackedBytes int64
	// lastNewChunk is when a chunk was last sent for the first time.
	lastNewChunk port.Instant
	// retries counts the retransmissions since the last ack.
	retries int
	// stalled is set while no chunk has been accepted for GiveUpTicks.
	stalled bool

	startedAt, loggedAt port.Instant
	permille            int // of the state that has been read
}

type pendingInstall struct {
	to          port.MemberID
	index       uint64
	delivered   bool
	deliveredAt port.Instant
}

// NewSender returns a Sender.
func NewSender(leader Leader, options SenderOptions) *Sender {
	options.Window, options.RetryTicks = cmp.Or(options.Window, 16), cmp.Or(options.RetryTicks, 5)
	return &Sender{leader: leader, options: options, streams: uint64(options.Begun)}
}

// State is the encoded state of a Snapshot.
type State interface {
	io.ReadCloser
	// Permille estimates how much has been read.
	Permille() int
	// DiskReads counts the disk reads so far. The size does not bound them: each value takes one,
	// however small its stored form.
	DiskReads() int
}

// Snapshot is a snapshot to send to a follower.
type Snapshot struct {
	Index   uint64 // last applied index
	Message []byte // the snapshot's Raft message
	// State is read on the lane. It is closed exactly once, in a turn, however the transfer ends,
	// and never during a read.
	State State
	// Compress means that the stream is compressed, and that the follower may have value files
	// (Offer.AllowValueFiles).
	Compress bool
	// Stored means that State may contain values in their stored form.
	Stored bool
}

// WantsWhole reports whether a follower has refused a snapshot with stored forms.
func (s *Sender) WantsWhole(to port.MemberID) bool { return slices.Contains(s.wantWhole, to) }

var markTransferReplaced = mark.Rare("a newer snapshot replaces one in flight")

// Start starts sending a snapshot, and replaces any in flight to that follower. incarnation is the
// member's current one.
func (s *Sender) Start(to port.MemberID, incarnation uint64, snapshot Snapshot) {
	markTransferReplaced.HitIf(slices.ContainsFunc(s.outgoing, func(o *outgoing) bool { return o.to == to }))
	s.drop(to)
	s.removePendingInstall(to)
	s.streams++
	o := &outgoing{to: to, stream: incarnation<<32 | s.streams, Snapshot: snapshot,
		source: newSource(snapshot, s.options), lastProgress: s.leader.Now(),
		startedAt: s.leader.Now()}
	i, _ := slices.BinarySearchFunc(s.outgoing, to, func(o *outgoing, to port.MemberID) int { return cmp.Compare(o.to, to) })
	s.outgoing = slices.Insert(s.outgoing, i, o)
	s.pendingInstalls = append(s.pendingInstalls, pendingInstall{to: to, index: o.Index})
	s.options.Logger.Log(port.Info, "sending snapshot to a follower that is too far behind", "to", to, "snapshot-index", o.Index)
	s.fillWindow(o)
}

// fillWindow sends chunks until the window is full. The first chunk is sent alone, as it describes
// the others.
func (s *Sender) fillWindow(o *outgoing) {
	window := s.options.Window
	if o.base == 0 {
		window = 1
	}
	for len(o.unacked) < window && len(o.ready) > 0 {
		c := chunk{stream: o.stream, sequence: o.base + uint32(len(o.unacked)), data: o.ready[0]}
		c.last = o.eof && len(o.ready) == 1
		if c.sequence == 0 {
			c.message = o.Message
			c.compressed = o.Compress
			c.stored = o.Stored
		}
		o.ready = slices.Delete(o.ready, 0, 1) // unlike reslicing, this releases the data
		o.unacked = append(o.unacked, c)
		o.lastNewChunk = s.leader.Now()
		s.send(o, c)
	}
	s.readAhead(o)
}

func (s *Sender) send(o *outgoing, c chunk) {
	o.lastSent = s.leader.Now()
	s.leader.SendEncoded(o.to, port.Bulk, c.size(), c.append)
}

var markReadDiscarded = mark.Rare("a snapshot transfer ends while the lane reads its state")

// readAhead reads up to one further window on the lane. One ack may cover all chunks in flight, and
// as many are then sent at once.
func (s *Sender) readAhead(o *outgoing) {
	maxChunks := s.options.Window - len(o.ready)
	if o.reading || o.eof || maxChunks == 0 {
		return
	}
	if o.base == 0 && len(o.unacked) == 0 {
		maxChunks = 1 // send the first chunk as early as possible
	}
	o.reading = true
	source := o.source
	fast := isFast(o.ackedBytes, s.leader.Now().Sub(o.startedAt))
	var result readResult
	s.options.Lane.Run(func() { result = source.read(maxChunks, fast) }, func() {
		o.reading = false
		if !slices.Contains(s.outgoing, o) {
			markReadDiscarded.Hit()
			o.closeState()
			return
		}
		s.handleRead(o, result)
	})
}

// readBackoff is the delay before another snapshot is sent after a read error.
const readBackoff = 5 * time.Second

var markStateUnreadable = mark.Rare("a snapshot transfer is aborted because the leader's state is unreadable")

// handleRead processes the chunks that the lane has read.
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
		o.lastProgress = s.leader.Now() // the delay was not the follower's
	}
	o.ready = append(o.ready, result.data...)
	o.eof = result.last
	o.permille = result.permille
	if o.eof {
		o.closeState() // the follower may take arbitrarily long to install it
	}
	s.fillWindow(o)
}

// Repaired ends the read backoff, after the unreadable state was repaired.
func (s *Sender) Repaired() { s.backoffUntil = 0 }

// Paused reports whether the sender is backing off after a read error. No transfer should start
// then.
func (s *Sender) Paused() bool { return s.leader.Now() < s.backoffUntil }

var markTransferRejected = mark.Rare("a follower rejects a snapshot transfer")

// HandleAck handles a KindAck message from a follower.
func (s *Sender) HandleAck(from port.MemberID, payload []byte) error {
	a, err := decodeAck(payload)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(s.outgoing, func(o *outgoing) bool { return o.to == from && o.stream == a.stream })
	if i < 0 {
		return nil // a late ack for a finished stream
	}
	o := s.outgoing[i]
	switch {
	case a.state == ackComplete:
		s.wantWhole = slices.DeleteFunc(s.wantWhole, func(id port.MemberID) bool {
			return id == from
		})
		s.finish(from, true)
	case a.state == ackWantsWhole:
		s.wantWhole = append(s.wantWhole, from)
		s.finish(from, false)
	case a.state == ackRejected:
		markTransferRejected.Hit()
		s.finish(from, false)
	case a.next >= o.base && a.next-o.base <= uint32(len(o.unacked)):
		// Even a duplicate ack shows that the receiver is alive.
		o.lastProgress = s.leader.Now()
		for _, c := range o.unacked[:a.next-o.base] {
			o.ackedBytes += int64(len(c.data))
		}
		o.unacked = slices.Delete(o.unacked, 0, int(a.next-o.base))
		o.base = a.next
		o.retries = 0
		s.fillWindow(o)
	}
	return nil
}

// finish ends the transfer to a follower, and reports the result.
func (s *Sender) finish(to port.MemberID, delivered bool) {
	s.drop(to)
	if !delivered {
		s.removePendingInstall(to)
	}
	for i := range s.pendingInstalls {
		if p := &s.pendingInstalls[i]; p.to == to {
			p.delivered, p.deliveredAt = true, s.leader.Now()
		}
	}
	s.leader.Sent(to, delivered)
}

// Abort ends the transfers of the snapshots that match, and logs the reason. Raft retries them.
func (s *Sender) Abort(reason string, match func(*Snapshot) bool) {
	for _, o := range slices.Clone(s.outgoing) {
		if match(&o.Snapshot) {
			s.options.Logger.Log(port.Warn, "aborted sending a snapshot; will retry", "to", o.to,
				"snapshot-index", o.Index, "reason", reason)
			s.finish(o.to, false)
		}
	}
}

// drop discards the stream to a follower.
func (s *Sender) drop(to port.MemberID) {
	s.outgoing = slices.DeleteFunc(s.outgoing, func(o *outgoing) bool {
		if o.to == to {
			o.closeState()
		}
		return o.to == to
	})
}

// closeState closes the state. During a read, it leaves that to the read's completion.
func (o *outgoing) closeState() {
	if !o.reading && o.State != nil {
		_ = o.State.Close() // read-only
		o.State = nil
	}
}

func (s *Sender) removePendingInstall(to port.MemberID) {
	s.pendingInstalls = slices.DeleteFunc(s.pendingInstalls, func(p pendingInstall) bool { return p.to == to })
}

// Stop ends all transfers, when the member loses leadership.
func (s *Sender) Stop() {
	for _, o := range s.outgoing {
		o.closeState()
	}
	s.outgoing = nil
	s.pendingInstalls = nil
	s.wantWhole = nil
}

// Acknowledged returns how many chunks of the snapshot in flight, if any, a follower has
// acknowledged.
func (s *Sender) Acknowledged(follower port.MemberID) uint32 {
	for _, o := range s.outgoing {
		if o.to == follower {
			return o.base
		}
	}
	return 0
}

// Sending reports whether any snapshot is in flight.
func (s *Sender) Sending() bool { return len(s.outgoing) > 0 }

// Active is like Sending, but ignores the transfers that only wait for their follower to return.
func (s *Sender) Active() bool {
	return slices.ContainsFunc(s.outgoing, func(o *outgoing) bool { return !o.stalled })
}

var (
	markSendTimeout  = mark.Rare("a snapshot transfer times out waiting for the follower")
	markChunksResent = mark.New("snapshot chunks are retransmitted")
)

// Tick retransmits stalled transfers, and aborts them after a timeout. If all chunks are
// acknowledged, the follower is waiting for this member's disk, and Tick does nothing. A follower
// that times out meanwhile rejects the later chunks.
func (s *Sender) Tick() {
	now := s.leader.Now()
	for _, o := range slices.Clone(s.outgoing) {
		s.maybeLogProgress(o, now)
		o.stalled = o.base > 0 && now.Sub(o.lastNewChunk) >= GiveUpTicks*s.options.TickInterval
		if len(o.unacked) == 0 {
			continue
		}
		var extra time.Duration
		if s.options.Stalls != nil && s.options.Stalls.MayWaitForFollower(o.to) {
			extra = extraTicks(o.base)
		}
		if !o.eof && now.Sub(o.lastNewChunk) >= (stuckTicks+extra)*s.options.TickInterval {
			s.options.Logger.Log(port.Warn, "aborted sending a snapshot: the follower's disk is "+
				"busy or hung; will retry", "to", o.to, "snapshot-index", o.Index)
			s.finish(o.to, false)
			continue
		}
		if now.Sub(o.lastProgress) >= (GiveUpTicks+extra)*s.options.TickInterval {
			markSendTimeout.Hit()
			s.options.Logger.Log(port.Warn, "aborted sending a snapshot: the follower is not responding", "to", o.to, "snapshot-index", o.Index)
			s.finish(o.to, false)
			continue
		}
		if now.Sub(max(o.lastProgress, o.lastSent)) >= time.Duration(s.options.RetryTicks)*s.options.TickInterval {
			markChunksResent.Hit()
			s.retransmit(o)
		}
	}
}

// retransmit resends the window. A follower that stays silent then gets empty probes, as chunks
// would pile up in the network. It responds to one as to any chunk out of order.
func (s *Sender) retransmit(o *outgoing) {
	o.retries++
	if o.retries > 1 && o.base > 0 {
		s.send(o, chunk{stream: o.stream, sequence: math.MaxUint32})
		return
	}
	for _, c := range o.unacked {
		s.send(o, c)
	}
}

// Awaited returns the indexes of the snapshots that are in flight, or delivered but not known to be
// installed. Followers will need the subsequent entries. match returns each follower's match index;
// a follower that it omits is no longer a member.
func (s *Sender) Awaited(match func() map[port.MemberID]uint64) (indexes []uint64) {
	if len(s.pendingInstalls) == 0 {
		return nil
	}
	now, matched := s.leader.Now(), match()
	s.pendingInstalls = slices.DeleteFunc(s.pendingInstalls, func(p pendingInstall) bool {
		matchIndex, isMember := matched[p.to]
		// Stop waiting for a follower that stays silent long after delivery.
		return !isMember || matchIndex >= p.index || p.delivered && now.Sub(p.deliveredAt) >= GiveUpTicks*s.options.TickInterval
	})
	for _, p := range s.pendingInstalls {
		indexes = append(indexes, p.index)
	}
	return indexes
}

// HasBeyond reports whether a follower has received a snapshot after index, and is not known to
// have installed it.
func (s *Sender) HasBeyond(follower port.MemberID, index uint64) bool {
	return slices.ContainsFunc(s.pendingInstalls, func(p pendingInstall) bool { return p.to == follower && p.delivered && index < p.index })
}
