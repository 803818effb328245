package transfer

import (
	"errors"
	"fmt"
	"io"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Follower is what a Receiver asks of the member that it receives for.
type Follower interface {
	// Now is the time of this turn.
	Now() port.Instant
	// Send is port.Network's.
	Send(to port.MemberID, class port.Class, payload []byte)
	// Judge says what to do with a snapshot that a leader offers. An error is that of a message which makes no sense.
	Judge(o *Offer) (Verdict, error)
	// Busy says whether an own snapshot is being written. Then the offer waits: see Receiver.Resume.
	Busy() bool
	// Begin returns what stores the snapshot of an offer that is taken. It does not block.
	Begin(o *Offer) Intake
	// NoRoom is told of an intake that was given up, as the disk had no room for it.
	NoRoom(of Intake)
	// Arrived is told of a snapshot that is durable on the disk. The member calls settled once what
	// it has made of the snapshot is durable, too: there says whether it has come as far. Only then
	// is the leader told, and another snapshot taken.
	Arrived(o *Offer, a *Arrived, settled func(delivered bool))
	// Failed says whether the member has ended. Work of a lane that is done later changes nothing then.
	Failed() bool
	// Fail ends the member: its disk failed.
	Fail(err error)
}

// Intake stores one snapshot as it comes. It is called in the lane, and blocks. It may be given up
// at any time, and is not told: the member removes what it has left. After port.ErrNoSpace or
// ErrNoMemory the snapshot is taken again later. Any other error ends the member.
type Intake interface {
	// Write takes the next piece of the state, and keeps no reference to it.
	io.Writer
	// Finish is called after the last piece. When it returns, the snapshot is durable.
	Finish() (*Arrived, error)
}

// ErrNoMemory is returned by an Intake whose state does not fit into memory beside the member's.
var ErrNoMemory = errors.New("not enough memory")

// Offer is a snapshot that a leader offers, as its first chunk tells.
type Offer struct {
	From    port.MemberID
	Message *raftpb.Message // a MsgSnap, whose snapshot holds no data
	Mark    wal.SnapshotMark
	// Filed says that its values may go to files, whatever format version the state has.
	Filed bool
}

// Verdict is what a member says of an offer.
type Verdict uint8

// Verdicts.
const (
	// Take it.
	Take Verdict = iota
	// Needless: the member has that state, or a newer one. The leader is told that it is complete.
	Needless
	// Stale: it is of a former leader, or cannot be judged yet. No answer.
	Stale
)

// Arrived is a received snapshot.
type Arrived struct {
	Mark    wal.SnapshotMark
	Machine *statemachine.Machine
	Bytes   int64    // of the file
	Files   []uint32 // of values, which it names
}

// Receiver receives a snapshot from a leader, one at a time.
type Receiver struct {
	follower Follower
	options  ReceiverOptions
	incoming *incoming
	// postponed is the first chunk of a stream that waits until an own snapshot is written; nil: none.
	postponed *postponedOffer
	// backoffUntil is when a snapshot is taken again after one was put off. Until then offers are
	// postponed.
	backoffUntil port.Instant
	// lastCompleted is the stream that was received last. What comes late of it, as when the answer was lost, is answered as its last chunk was.
	lastCompleted struct {
		from   port.MemberID
		stream uint64
	}
}

// ReceiverOptions are what a Receiver is told about its member.
type ReceiverOptions struct {
	Member       port.MemberID
	TickInterval time.Duration // of the member's ticks
	Lane         port.Lane     // runs the intakes
	Logger       port.Logger
}

type postponedOffer struct {
	from  port.MemberID
	chunk chunk
}

type incoming struct {
	*Offer
	stream uint64
	// next is the chunk wanted; written counts those that the intake has. waiting came while others
	// were being written.
	next, written uint32
	queued        [][]byte
	writing       bool
	receivedLast  bool // the last chunk is here
	lastProgress  port.Instant
	intake        Intake        // touched by the lane only
	decompressor  *decompressor // likewise; nil: the chunks hold the state as it is
	err           error         // set by the lane
}

// NewReceiver makes a receiver.
func NewReceiver(follower Follower, options ReceiverOptions) *Receiver {
	return &Receiver{follower: follower, options: options}
}

// Installing says whether a snapshot is on its way here, is being made durable, or is not settled.
func (r *Receiver) Installing() bool { return r.incoming != nil }

// Expecting says whether a snapshot is on its way here, or waits for an own one to be written. In the
// pause after one was put off, none is expected: an own snapshot may free the room that it lacks.
func (r *Receiver) Expecting() bool { return r.incoming != nil || r.postponed != nil && !r.inBackoff() }

func (r *Receiver) inBackoff() bool { return r.follower.Now() < r.backoffUntil }

var (
	markChunkAfterComplete = mark.Rare("a piece comes of a snapshot that is here already")
	markChunkRepeated      = mark.Rare("a piece of a snapshot comes twice, or out of its order")
)

// HandleChunk takes one piece of a snapshot from a leader, a message of KindChunk.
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
		// The beginning is not here (any more): the sender must start afresh. It sends no second chunk before the first is
		// acknowledged, so this is not a matter of order.
		r.sendAck(from, ack{stream: c.stream, state: ackRejected})
	case c.sequence != in.next || in.receivedLast:
		markChunkRepeated.Hit()
		// Repeated, or one before it was lost: say again what is wanted.
		r.ackProgress(in)
	default:
		r.acceptChunk(in, c)
	}
	return nil
}

var (
	markOfferWhileInstalling = mark.Rare("a snapshot is offered while an earlier one is being put in place")
	markOfferReplaces        = mark.Rare("a snapshot that is half received is given up for a newer one")
	markOfferPostponed       = mark.Rare("a snapshot is offered while an own one is being written")
)

// handleFirstChunk begins to receive a stream, unless it is of the past.
func (r *Receiver) handleFirstChunk(from port.MemberID, c chunk) error {
	o, err := r.decodeOffer(from, c.message)
	if err != nil {
		return err
	}
	o.Filed = c.compressed
	verdict, err := r.follower.Judge(o)
	switch verdict {
	case Needless:
		r.sendAck(from, ack{stream: c.stream, next: 1, state: ackComplete})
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

// decodeOffer reads the raft message that the first chunk holds.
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

// mustWait says whether an own snapshot is being written, or one was put off a moment ago.
func (r *Receiver) mustWait() bool { return r.follower.Busy() || r.inBackoff() }

// Resume goes on with the stream that had to wait, if that is over.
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

// acceptChunk takes the chunk that was wanted.
func (r *Receiver) acceptChunk(in *incoming, c chunk) {
	in.next++
	in.receivedLast = c.last
	in.lastProgress = r.follower.Now()
	in.queued = append(in.queued, c.data)
	r.maybeWrite(in)
}

// maybeWrite writes all chunks that wait, unless some are being written.
func (r *Receiver) maybeWrite(in *incoming) {
	if in.writing || len(in.queued) == 0 {
		return
	}
	chunks, receivedLast := in.queued, in.receivedLast
	in.queued, in.writing = nil, true
	var arrived *Arrived
	r.options.Lane.Run(func() {
		if in.writeChunks(chunks); receivedLast && in.err == nil {
			arrived, in.err = in.intake.Finish()
		}
	}, func() {
		noSpace, damaged := errors.Is(in.err, port.ErrNoSpace), errors.Is(in.err, errDamaged)
		noMemory := errors.Is(in.err, ErrNoMemory)
		switch {
		case r.follower.Failed():
		case in.err != nil && !noSpace && !noMemory && !damaged:
			// A disk that does not work, or a stream that does not hold what the leader has.
			r.follower.Fail(fmt.Errorf("receive a snapshot: %w", in.err))
		case r.incoming != in: // it was given up meanwhile
		case noSpace:
			markReceiveNoSpace.Hit()
			r.rejectAndBackOff(in, "not enough disk space for the snapshot that this member needs to catch "+
				"up; free disk space")
			r.follower.NoRoom(in.intake)
		case noMemory:
			markReceiveNoMemory.Hit()
			r.rejectAndBackOff(in, "the snapshot that this member needs to catch up does not fit into "+
				"memory alongside its current state; add memory")
		case damaged:
			markReceiveDamaged.Hit()
			r.rejectAndBackOff(in, "the snapshot that this member needs to catch up arrived damaged; will "+
				"retry")
		default:
			r.handleWritten(in, len(chunks), arrived)
		}
	})
}

// receiveBackoff is the time until a snapshot is taken again after one was put off.
const receiveBackoff = 10 * time.Second

var (
	markReceiveNoSpace = mark.Rare("there is no room for another member's snapshot: it is given up, and taken again later")
	// Nobody measures memory in the simulator.
	markReceiveNoMemory = mark.Rare("there is no memory for another member's snapshot: it is given up, and taken again later")
	// The simulator's network loses what is damaged, as port.Network asks for.
	markReceiveDamaged = mark.Staged("a chunk of a snapshot can't be read: the snapshot is given up, and taken again later")
)

// rejectAndBackOff gives up a snapshot that there is no room for, or that came damaged. The log does not
// point at it, and what is on the disk is as good as before. The leader sends another one.
func (r *Receiver) rejectAndBackOff(in *incoming, reason string) {
	r.options.Logger.Log(port.Warn, reason, "from", in.From, "snapshot-index", in.Mark.Index,
		"next-try-in", receiveBackoff, "error", in.err)
	r.backoffUntil = r.follower.Now().Add(receiveBackoff)
	r.incoming = nil
	r.sendAck(in.From, ack{stream: in.stream, state: ackRejected})
}

// writeChunks gives chunks to the intake. It runs in the lane.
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

// handleWritten goes on when the intake has taken chunks. a is the whole snapshot, nil if chunks are
// lacking yet.
func (r *Receiver) handleWritten(in *incoming, chunks int, arrived *Arrived) {
	in.writing = false
	in.lastProgress = r.follower.Now()
	if arrived == nil {
		in.written += uint32(chunks)
		r.ackProgress(in)
		r.maybeWrite(in)
		return
	}
	// The last chunks stay unanswered meanwhile, so the leader sends them again if the answer is lost.
	r.follower.Arrived(in.Offer, arrived, func(delivered bool) {
		r.incoming = nil
		if !delivered {
			r.sendAck(in.From, ack{stream: in.stream, state: ackRejected})
			return
		}
		r.lastCompleted.from, r.lastCompleted.stream = in.From, in.stream
		r.sendAck(in.From, ack{stream: in.stream, next: in.next, state: ackComplete})
	})
}

// ackProgress says which chunk is wanted next: the one after those that the intake has.
func (r *Receiver) ackProgress(in *incoming) {
	r.sendAck(in.From, ack{stream: in.stream, next: in.written, state: ackContinue})
}

func (r *Receiver) sendAck(to port.MemberID, a ack) { r.follower.Send(to, port.Urgent, a.encode()) }

var markReceiveTimeout = mark.Rare("a snapshot that is half received is given up, as nothing comes")

// Tick tells a leader that waits that this member lives, and gives up where nothing has come for long.
func (r *Receiver) Tick() {
	r.Resume()
	if p := r.postponed; p != nil {
		r.sendAck(p.from, ack{stream: p.chunk.stream, state: ackContinue})
	}
	in := r.incoming
	switch {
	case in == nil:
	case in.receivedLast:
		r.ackProgress(in) // it is being made durable and installed, which takes a while
	case r.follower.Now().Sub(in.lastProgress) >= GiveUpTicks*r.options.TickInterval:
		markReceiveTimeout.Hit()
		r.incoming = nil
	}
}
