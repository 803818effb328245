package transfer

import (
	"errors"
	"fmt"
	"io"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
)

// Follower is a Receiver's interface to its member.
type Follower interface {
	// Now returns the time of the current turn.
	Now() port.Instant
	// Send is port.Network.Send.
	Send(to port.MemberID, class port.Class, payload []byte)
	// Judge decides whether to accept a snapshot that a leader offers. It returns an error for an
	// invalid message.
	Judge(o *Offer) (Verdict, error)
	// Busy reports whether a local snapshot is being written. An offer then waits; see
	// Receiver.Resume.
	Busy() bool
	// Begin returns the Intake that stores an accepted snapshot. It does not block.
	Begin(o *Offer) Intake
	// NoSpace is called for an intake that was abandoned for lack of disk space.
	NoSpace(intake Intake)
	// Arrived is called once a snapshot is durable. The member calls settled once the snapshot's
	// effect is durable too. delivered reports whether the member has reached the snapshot's state.
	// Only then does the receiver send the final ack, and accept another snapshot.
	Arrived(o *Offer, a *Arrived, settled func(delivered bool))
	// Failed reports whether the member has stopped. Lane work that completes afterwards has no
	// effect.
	Failed() bool
	// Fail stops the member after a disk failure.
	Fail(err error)
}

// Intake is the sink that stores one incoming snapshot. It runs on the lane, and blocks. It may be
// abandoned at any time without notice; the member removes its leftovers. After port.ErrNoSpace,
// ErrNoMemory or statemachine.ErrStoredValue the transfer is retried later. Any other error stops
// the member.
type Intake interface {
	// Write consumes the next part of the state, and does not retain it.
	io.Writer
	// Finish is called after the last Write. When it returns, the snapshot is durable.
	Finish() (*Arrived, error)
}

// ErrNoMemory is returned by an Intake whose state does not fit into memory beside the member's.
var ErrNoMemory = errors.New("not enough memory")

// Offer describes a snapshot that a leader offers in its first chunk.
type Offer struct {
	From    port.MemberID
	Message *raftpb.Message // a MsgSnap, whose snapshot holds no data
	Mark    wal.SnapshotMark
	// AllowValueFiles reports that the values may be stored in value files, whatever the state's
	// format version.
	AllowValueFiles bool
	// Stored reports that values may be in their stored form.
	Stored bool
}

// Verdict is a member's decision on an offer.
type Verdict uint8

// Verdicts.
const (
	// Take accepts the snapshot.
	Take Verdict = iota
	// Obsolete means that the member has that state or a newer one. The transfer is acknowledged as
	// complete.
	Obsolete
	// Stale means that the offer is from a former leader, or cannot be decided yet. No ack is sent.
	Stale
	// WantWhole asks for another snapshot, without stored forms.
	WantWhole
)

// Arrived is a received snapshot.
type Arrived struct {
	Mark    wal.SnapshotMark
	Machine *statemachine.Machine
	Bytes   int64    // file size
	Files   []uint32 // referenced value files
	// Spooled reports that Machine has no keys, which are only in the file.
	Spooled bool
}

// Receiver receives snapshots from a leader, one at a time.
type Receiver struct {
	follower Follower
	options  ReceiverOptions
	incoming *incoming
	// postponed is the first chunk of a stream that must wait (see mustWait), or nil.
	postponed *postponedOffer
	// backoffUntil is the end of the backoff after a failed receive. Until then offers are
	// postponed.
	backoffUntil port.Instant
	// lastCompleted is the last stream received. Its late chunks, as after a lost ack, are
	// acknowledged as complete.
	lastCompleted struct {
		from   port.MemberID
		stream uint64
	}
}

// ReceiverOptions configures a Receiver.
type ReceiverOptions struct {
	Member       port.MemberID
	TickInterval time.Duration // of the member's ticks
	Lane         port.Lane     // runs the intakes
	Logger       port.Logger
	Stalls       StallPolicy // may be nil
}

type postponedOffer struct {
	from  port.MemberID
	chunk chunk
}

type incoming struct {
	*Offer
	stream uint64
	// next is the expected sequence number, and written counts the chunks that the intake has.
	// queued holds chunks that arrived during a write.
	next, written uint32
	queued        [][]byte
	writing       bool
	receivedLast  bool
	lastProgress  port.Instant
	intake        Intake        // used only on the lane
	decompressor  *decompressor // likewise; nil for an uncompressed stream
	err           error         // set by the lane
}

// NewReceiver returns a Receiver.
func NewReceiver(follower Follower, options ReceiverOptions) *Receiver {
	return &Receiver{follower: follower, options: options}
}

// Installing reports whether a snapshot is being received, made durable or installed.
func (r *Receiver) Installing() bool { return r.incoming != nil }

// Expecting reports whether a snapshot is incoming, or waits for a local one to be written. It is
// false during the backoff, as a local snapshot may free the missing space.
func (r *Receiver) Expecting() bool { return r.incoming != nil || r.postponed != nil && !r.inBackoff() }

func (r *Receiver) inBackoff() bool { return r.follower.Now() < r.backoffUntil }

var (
	markChunkAfterComplete = mark.Rare("a chunk arrives for a completed snapshot transfer")
	markChunkRepeated      = mark.Rare("a snapshot chunk is duplicated or out of order")
)

// HandleChunk handles a KindChunk message from a leader.
func (r *Receiver) HandleChunk(from port.MemberID, payload []byte) error {
	c, err := decodeChunk(payload)
	if err != nil {
		return err
	}
	in := r.incoming
	isCurrent := in != nil && in.From == from && in.stream == c.stream
	switch {
	case !isCurrent && r.lastCompleted.from == from && r.lastCompleted.stream == c.stream:
		markChunkAfterComplete.Hit()
		r.sendAck(from, ack{stream: c.stream, state: ackComplete})
	case !isCurrent && c.sequence == 0:
		return r.handleFirstChunk(from, c)
	case !isCurrent:
		// The receiver never had this stream, or has abandoned it, so the sender must restart. This
		// is not reordering: no other chunk is sent before the first is acknowledged.
		r.sendAck(from, ack{stream: c.stream, state: ackRejected})
	case c.sequence != in.next || in.receivedLast:
		markChunkRepeated.Hit()
		// The chunk is a duplicate, or an earlier one was lost. Repeat the ack.
		r.ackProgress(in)
	default:
		r.acceptChunk(in, c)
	}
	return nil
}

var (
	markOfferWhileInstalling = mark.Rare("a snapshot is offered while an earlier one is being installed")
	markOfferReplaces        = mark.Rare("a partly received snapshot is abandoned for a newer one")
	markOfferPostponed       = mark.Rare("a snapshot is offered while a local one is being written")
)

// handleFirstChunk starts receiving a stream, unless it is obsolete.
func (r *Receiver) handleFirstChunk(from port.MemberID, c chunk) error {
	o, err := r.decodeOffer(from, c.message)
	if err != nil {
		return err
	}
	o.AllowValueFiles = c.compressed
	o.Stored = c.stored
	verdict, err := r.follower.Judge(o)
	switch verdict {
	case Obsolete:
		r.sendAck(from, ack{stream: c.stream, next: 1, state: ackComplete})
		return err
	case WantWhole:
		r.sendAck(from, ack{stream: c.stream, state: ackWantsWhole})
		return err
	case Stale:
		return err
	}
	if old := r.incoming; old != nil {
		markOfferWhileInstalling.HitIf(old.receivedLast)
		if o.Message.GetTerm() < old.Message.GetTerm() || from == old.From && c.stream < old.stream || old.receivedLast {
			return nil
		}
		markOfferReplaces.Hit()
		r.incoming = nil
	}
	r.postponed = nil
	if r.mustWait() {
		markOfferPostponed.HitIf(r.follower.Busy())
		r.postponed = &postponedOffer{from, c}
		r.sendAck(from, ack{stream: c.stream, state: ackContinue})
		return nil
	}
	in := &incoming{Offer: o, stream: c.stream, lastProgress: r.follower.Now(), intake: r.follower.Begin(o)}
	if c.compressed {
		in.decompressor = newDecompressor()
	}
	r.incoming = in
	r.options.Logger.Log(port.Info, "receiving snapshot", "from", from, "snapshot-index", in.Mark.Index)
	r.acceptChunk(in, c)
	return nil
}

// decodeOffer decodes the Raft message in the first chunk.
func (r *Receiver) decodeOffer(from port.MemberID, message []byte) (*Offer, error) {
	msg := &raftpb.Message{}
	if err := proto.Unmarshal(message, msg); err != nil {
		return nil, err
	}
	meta := msg.GetSnapshot().GetMetadata()
	if msg.GetType() != raftpb.MsgSnap || msg.GetFrom() != uint64(from) || msg.GetTo() != uint64(r.options.Member) || meta.GetIndex() == 0 {
		return nil, fmt.Errorf("unexpected %v from %x in the first snapshot chunk", msg.GetType(), msg.GetFrom())
	}
	confState, err := proto.MarshalOptions{Deterministic: true}.Marshal(meta.GetConfState())
	if err != nil {
		return nil, err
	}
	return &Offer{From: from, Message: msg, Mark: wal.SnapshotMark{Index: meta.GetIndex(), Term: meta.GetTerm(), ConfState: confState}}, nil
}

// mustWait reports whether a local snapshot is being written, or the receiver is backing off.
func (r *Receiver) mustWait() bool { return r.follower.Busy() || r.inBackoff() }

// Resume starts the postponed stream, if it no longer has to wait.
func (r *Receiver) Resume() {
	p := r.postponed
	if p == nil || r.mustWait() {
		return
	}
	r.postponed = nil
	if err := r.handleFirstChunk(p.from, p.chunk); err != nil {
		r.options.Logger.Log(port.Warn, "dropped a snapshot's first chunk", "from", p.from, "error", err)
	}
}

// acceptChunk queues the expected chunk for writing.
func (r *Receiver) acceptChunk(in *incoming, c chunk) {
	in.next++
	in.receivedLast = c.last
	in.lastProgress = r.follower.Now()
	in.queued = append(in.queued, c.data)
	r.maybeWrite(in)
}

// maybeWrite writes all queued chunks, unless a write is in progress.
func (r *Receiver) maybeWrite(in *incoming) {
	if in.writing || len(in.queued) == 0 {
		return
	}
	chunks, receivedLast := in.queued, in.receivedLast
	in.queued = nil
	in.writing = true
	var arrived *Arrived
	r.options.Lane.Run(func() {
		in.writeChunks(chunks)
		if receivedLast && in.err == nil {
			arrived, in.err = in.intake.Finish()
		}
	}, func() {
		noSpace := errors.Is(in.err, port.ErrNoSpace)
		damaged := errors.Is(in.err, errDamaged) || errors.Is(in.err, statemachine.ErrStoredValue)
		noMemory := errors.Is(in.err, ErrNoMemory)
		switch {
		case r.follower.Failed():
		case in.err != nil && !noSpace && !noMemory && !damaged:
			// The disk has failed, or the stream does not hold the leader's state.
			r.follower.Fail(fmt.Errorf("receive a snapshot: %w", in.err))
		case r.incoming != in: // abandoned meanwhile
		case noSpace:
			markReceiveNoSpace.Hit()
			r.rejectAndBackOff(in, "not enough disk space for the snapshot that this member needs to catch "+
				"up; free disk space")
			r.follower.NoSpace(in.intake)
		case noMemory:
			markReceiveNoMemory.Hit()
			r.rejectAndBackOff(in, "the snapshot that this member needs to catch up does not fit into "+
				"memory alongside its current state; will retry")
		case damaged:
			markReceiveDamaged.Hit()
			r.rejectAndBackOff(in, "the snapshot that this member needs to catch up arrived damaged; will "+
				"retry")
		default:
			r.handleWritten(in, len(chunks), arrived)
		}
	})
}

// receiveBackoff is the delay before another snapshot is accepted after a failed one.
const receiveBackoff = 10 * time.Second

var (
	markReceiveNoSpace = mark.Rare("an incoming snapshot is rejected for lack of disk space")
	// The simulator does not measure memory.
	markReceiveNoMemory = mark.Rare("an incoming snapshot is rejected for lack of memory")
	// The simulated network drops damaged messages, as port.Network requires.
	markReceiveDamaged = mark.Staged("an incoming snapshot is rejected because a chunk is damaged")
)

// rejectAndBackOff abandons a snapshot that does not fit, or arrived damaged. The WAL does not
// reference it, so the data on disk stays valid. The leader sends another one.
func (r *Receiver) rejectAndBackOff(in *incoming, reason string) {
	r.options.Logger.Log(port.Warn, reason, "from", in.From, "snapshot-index", in.Mark.Index,
		"next-try-in", receiveBackoff, "error", in.err)
	r.backoffUntil = r.follower.Now().Add(receiveBackoff)
	r.incoming = nil
	state := ackRejected
	if errors.Is(in.err, statemachine.ErrStoredValue) {
		state = ackWantsWhole // the leader then decodes the value too, and repairs it if it must
	}
	r.sendAck(in.From, ack{stream: in.stream, state: state})
}

// writeChunks passes chunks to the intake. It runs on the lane.
func (in *incoming) writeChunks(chunks [][]byte) {
	for _, data := range chunks {
		if in.err == nil && in.decompressor != nil {
			data, in.err = in.decompressor.decompress(data)
		}
		if in.err != nil {
			return
		}
		_, in.err = in.intake.Write(data)
	}
}

// handleWritten continues after the intake has consumed chunks. arrived is nil until the snapshot
// is complete.
func (r *Receiver) handleWritten(in *incoming, chunks int, arrived *Arrived) {
	in.writing = false
	in.lastProgress = r.follower.Now()
	if arrived == nil {
		in.written += uint32(chunks)
		r.ackProgress(in)
		r.maybeWrite(in)
		return
	}
	// The last chunks stay unacknowledged meanwhile, so the leader resends them if the ack is lost.
	r.follower.Arrived(in.Offer, arrived, func(delivered bool) {
		r.incoming = nil
		if !delivered {
			r.sendAck(in.From, ack{stream: in.stream, state: ackRejected})
			return
		}
		r.lastCompleted.from = in.From
		r.lastCompleted.stream = in.stream
		r.sendAck(in.From, ack{stream: in.stream, next: in.next, state: ackComplete})
	})
}

// ackProgress acknowledges the chunks that the intake has.
func (r *Receiver) ackProgress(in *incoming) {
	r.sendAck(in.From, ack{stream: in.stream, next: in.written, state: ackContinue})
}

func (r *Receiver) sendAck(to port.MemberID, a ack) { r.follower.Send(to, port.Urgent, a.encode()) }

var markReceiveTimeout = mark.Rare("a partly received snapshot times out")

// Tick sends keepalive acks to a waiting leader, and abandons a stalled transfer.
func (r *Receiver) Tick() {
	r.Resume()
	if p := r.postponed; p != nil {
		r.sendAck(p.from, ack{stream: p.chunk.stream, state: ackContinue})
	}
	in := r.incoming
	switch {
	case in == nil:
	case in.receivedLast:
		r.ackProgress(in) // syncing and installing take a while
	case r.follower.Now().Sub(in.lastProgress) >= r.timeout(in):
		markReceiveTimeout.Hit()
		r.incoming = nil
	case in.writing:
		r.ackProgress(in) // or the leader would take a slow disk for lost chunks
	}
}

func (r *Receiver) timeout(in *incoming) time.Duration {
	ticks := time.Duration(GiveUpTicks)
	if r.options.Stalls != nil && r.options.Stalls.MayWaitForLeader(in.Offer) {
		ticks += extraTicks(in.written)
	}
	return ticks * r.options.TickInterval
}
