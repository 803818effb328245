package storage

import (
	"errors"
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/transfer"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Transfers connect raft with the transfer of snapshots (package transfer): raft says which follower needs one and decides on one that has arrived.
type Transfers struct {
	env    *core.Env
	ports  *Ports
	offers *offers
	writer *raftlog.Log
	values *valueFiles
	// newestOf is Hooks.PeerFormat.
	newestOf func(port.MemberID) format.Version
	sender   *transfer.Sender
	receiver *transfer.Receiver
	// taken is the snapshot that the receiver has begun with last. Its values go to the file
	// addsTo, or to newer ones.
	taken  snapshot.Info
	addsTo uint32
	// lack is how much room on the disk the next try should find, after one had too little; 0: the
	// collector has seen to that.
	lack int64
	// arrived is a snapshot that is durable, while raft decides on it.
	arrived *transfer.Arrived
	// saving says whether an own snapshot is being written.
	saving func() bool
	// stepPeer steps raft with a message of another member, handleReady does at once what raft makes of it.
	stepPeer    func(from port.MemberID, msg *raftpb.Message) error
	handleReady func()
	// report tells raft how the way of a snapshot has ended.
	report func(to port.MemberID, status raft.SnapshotStatus)
}

var (
	_ transfer.Leader   = (*Transfers)(nil)
	_ transfer.Follower = (*Transfers)(nil)
)

// open makes sender and receiver.
func (t *Transfers) open() {
	c := t.env.Config()
	// HistoryLane has nothing else to do than to read for followers, a few MB at a time. In
	// SnapshotLane a follower would wait behind snapshots and values, and in ScrubLane until
	// all keys are hashed.
	t.sender = transfer.NewSender(t, transfer.SenderOptions{ChunkBytes: c.ChunkBytes, TickInterval: c.TickInterval, Logger: t.env.Logger(),
		Lane: t.ports.HistoryLane, Window: c.Limits.ChunksUnderWay, RetryTicks: c.Limits.ChunkRetryTicks, Begun: c.Limits.NumberedFrom})
	t.receiver = transfer.NewReceiver(t, transfer.ReceiverOptions{Member: c.ID, TickInterval: c.TickInterval,
		Lane: t.ports.SnapshotLane, Logger: t.env.Logger()})
}

// BeginTerm ends what this member sends when it leads no more.
func (t *Transfers) BeginTerm(uint64) {
	if t.env.Role() != core.Leader {
		t.sender.Stop()
	}
}

func (t *Transfers) Tick(port.Instant) {
	t.sender.Tick()
	t.receiver.Tick()
}

// AfterApply goes on with what had to wait for an own snapshot.
func (t *Transfers) AfterApply(uint64) { t.receiver.Resume() }

func (t *Transfers) Stop() { t.sender.Stop() }

// Start begins to send the snapshot that raft wants a follower to have. Raft was offered it in this turn.
func (t *Transfers) Start(msg *raftpb.Message) {
	to, index := port.MemberID(msg.GetTo()), msg.GetSnapshot().GetMetadata().GetIndex()
	view := t.offers.of(index)
	if view == nil || t.sender.Paused() {
		t.report(to, raft.SnapshotFailure)
		return
	}
	encoded, err := proto.Marshal(msg)
	if err != nil {
		panic("node: snapshot message can't be encoded: " + err.Error())
	}
	t.ports.Observer.CatchingUp(to, true)
	t.sender.Start(to, t.env.Incarnation(), transfer.Snapshot{Index: index, Message: encoded,
		State: t.env.Config().Limits.SnapshotOf(view), Compress: t.mayFile(to)})
}

// mayFile says whether a follower may keep the values of this member's state in files. A restored
// cluster has files before its format version says so, and can't raise that while a member is away.
func (t *Transfers) mayFile(follower port.MemberID) bool {
	return t.env.Machine().Format() >= format.ValueFiles ||
		t.values.allowed() && t.newestOf(follower) >= format.ValueFiles
}

// awaited are the indexes of the snapshots after which followers will want the log.
func (t *Transfers) awaited() []uint64 {
	return t.sender.Awaited(func() map[port.MemberID]uint64 {
		match := make(map[port.MemberID]uint64)
		t.env.Raft().WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
			match[port.MemberID(id)] = pr.Match
		})
		return match
	})
}

var markRefusalOutdated = mark.Rare("a follower's refusal of entries comes after it got the snapshot that holds them")

var markAckOutdated = mark.Staged("a follower's acknowledgement of entries comes after it got the snapshot that holds them")

// Obsolete says whether a follower's answer to entries is older than the snapshot that it has
// confirmed since. Raft can't tell: it would go back to these entries, and send another snapshot.
// (Raft takes any message for lost that it is not told of.)
func (t *Transfers) Obsolete(from port.MemberID, msg *raftpb.Message) bool {
	if msg.GetType() != raftpb.MsgAppResp {
		return false
	}
	has, reached := msg.GetIndex(), markAckOutdated
	if msg.GetReject() {
		has, reached = msg.GetRejectHint(), markRefusalOutdated
	}
	outdated := t.sender.HasBeyond(from, has)
	reached.HitIf(outdated)
	return outdated
}

// Take returns the snapshot that raft has decided to install.
func (t *Transfers) Take(index, term uint64) *transfer.Arrived {
	a := t.arrived
	if a == nil || a.Mark.Index != index || a.Mark.Term != term {
		panic(fmt.Sprintf("node: raft installs a snapshot of entry %d (term %d) that did not arrive", index, term))
	}
	t.arrived = nil
	return a
}

// Now implements transfer.Leader and transfer.Follower.
func (t *Transfers) Now() port.Instant { return t.env.Now() }

// Send implements transfer.Leader and transfer.Follower.
func (t *Transfers) Send(to port.MemberID, class port.Class, payload []byte) {
	t.ports.Network.Send(to, class, payload)
}

// Sent implements transfer.Leader.
func (t *Transfers) Sent(to port.MemberID, there bool) {
	t.ports.Observer.SnapshotSent(to, there)
	status := raft.SnapshotFailure
	if there {
		status = raft.SnapshotFinish
	}
	t.report(to, status)
}

var (
	markOfferStale    = mark.Rare("a snapshot is offered by a leader of the past")
	markOfferNeedless = mark.Rare("a snapshot is offered to a follower that has come so far meanwhile")
)

// Judge implements transfer.Follower.
func (t *Transfers) Judge(o *transfer.Offer) (transfer.Verdict, error) {
	if o.Message.GetTerm() < t.env.Term() {
		markOfferStale.Hit()
		return transfer.Stale, nil
	}
	if applied, _ := t.env.Machine().Applied(); o.Mark.Index <= applied {
		markOfferNeedless.Hit()
		return transfer.Needless, t.stepPeer(o.From, o.Message) // raft answers with where this member is
	}
	return transfer.Take, nil
}

// Busy implements transfer.Follower.
func (t *Transfers) Busy() bool { return t.saving() }

// Begin implements transfer.Follower.
func (t *Transfers) Begin(o *transfer.Offer) transfer.Intake {
	t.taken, t.addsTo = snapshot.Info{Index: o.Mark.Index, Term: o.Mark.Term}, t.values.newest()
	t.values.outside.Filed = t.values.outside.Filed || o.Filed
	outside := beside(t.values.machine.Memory(), t.values.outside, t.ports.BothFit)
	return &intake{env: t.env, ports: t.ports, mark: o.Mark, files: t.values.files,
		restorer: statemachine.NewRestorer(t.env.Config().KnownFormat, outside)}
}

// NoRoom implements transfer.Follower. Nobody knows how much the state takes before it is all here.
// So each try is to find twice the room of the last one, and the past loses little more than it must.
func (t *Transfers) NoRoom(of transfer.Intake) {
	t.lack = 2 * min(max(1, of.(*intake).room), math.MaxInt64/4)
}

// takeLack returns lack, once.
func (t *Transfers) takeLack() (bytes int64) {
	bytes, t.lack = t.lack, 0
	return bytes
}

// mayAddTo says whether a file may have values of a state that is on its way in.
func (t *Transfers) mayAddTo(number uint32) bool {
	return t.receiver.Installing() && number >= t.addsTo
}

// arriving is the snapshot of that state, which may be on the disk by now; empty: there is none.
func (t *Transfers) arriving() []snapshot.Info {
	if !t.receiver.Installing() {
		return nil
	}
	return []snapshot.Info{t.taken}
}

var markArrivedForNothing = mark.Rare("a snapshot is received whole, and raft has no use for it any more")

// Arrived implements transfer.Follower: raft decides on the snapshot.
func (t *Transfers) Arrived(o *transfer.Offer, a *transfer.Arrived, settled func(there bool)) {
	// A leader of an older build may name another configuration than the state's.
	o.Message.Snapshot.Metadata.ConfState = core.ConfStateOf(a.Machine.Members())
	t.arrived = a
	if err := t.stepPeer(o.From, o.Message); err != nil {
		t.env.Log(port.Warn, "raft refused a snapshot", "from", o.From, "error", err)
	}
	t.handleReady()
	markArrivedForNothing.HitIf(t.arrived != nil)
	t.arrived = nil
	if t.env.Err() == nil {
		there := t.env.Raft().BasicStatus().GetCommit() >= o.Mark.Index
		t.writer.AfterSync(func() { settled(there) })
	}
}

// Failed implements transfer.Follower.
func (t *Transfers) Failed() bool { return t.env.Err() != nil }

// Fail implements transfer.Follower.
func (t *Transfers) Fail(err error) {
	if outdated := t.env.Config().ExplainOutdated(err); errors.Is(outdated, core.ErrOutdated) {
		t.env.Halt(outdated)
		return
	}
	t.env.Fail(err)
}

// HandleChunk takes a part of the leader's snapshot.
func (t *Transfers) HandleChunk(from port.MemberID, payload []byte) error {
	return t.receiver.HandleChunk(from, payload)
}

// Installing reports whether a snapshot is being received or installed.
func (t *Transfers) Installing() bool { return t.receiver.Installing() }

// Sender returns the leader's side of the transfers.
func (t *Transfers) Sender() *transfer.Sender { return t.sender }
