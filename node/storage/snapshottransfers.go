package storage

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/transfer"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// Transfers connects Raft to package transfer, which sends and receives snapshots. Raft decides
// which follower needs a snapshot, and whether to install one that has arrived.
type Transfers struct {
	env      *core.Env
	ports    *Ports
	offers   *offers
	log      *raftlog.Log
	values   *valueFiles
	history  *history
	sender   *transfer.Sender
	receiver *transfer.Receiver

	// mustUnpin is Hooks.MustUnpin.
	mustUnpin func(compacted int64) bool
	// saving reports whether a local snapshot is being written or recorded.
	saving func() bool
	// stepPeer is Hooks.StepPeer.
	stepPeer func(from port.MemberID, msg *raftpb.Message) error
	// handleReady is Hooks.HandleReady.
	handleReady func()
	// report tells Raft the outcome of a transfer.
	report func(to port.MemberID, status raft.SnapshotStatus)

	// incoming is the last snapshot that the receiver began.
	incoming snapshot.Info
	// firstFile is the oldest value file that may receive values of that snapshot.
	firstFile uint32
	// wantedFree is how many bytes should be free for the next attempt, after one ran out of space.
	// It is 0 once the collector has taken it.
	wantedFree int64
	// arrived is a received, durable snapshot on which Raft is deciding.
	arrived *transfer.Arrived

	// refusedBytes is the memory that an ingest was refused, or 0. SnapshotLane sets it. It is
	// valid while the applied index is appliedAtBegin.
	refusedBytes   atomic.Int64
	appliedAtBegin uint64
	offerAt        port.Instant // the earliest time for the next Offer
	// spool is the intake of the incoming snapshot if an ingest was refused, and else nil.
	spool *spool
}

var (
	_ transfer.Leader   = (*Transfers)(nil)
	_ transfer.Follower = (*Transfers)(nil)
)

// BeginTerm stops all outgoing transfers if the member is not the leader.
func (t *Transfers) BeginTerm(uint64) {
	if t.env.Role() != core.Leader {
		t.sender.Stop()
	}
}

// Tick implements core.Task.
func (t *Transfers) Tick(port.Instant) {
	t.sender.Abort("it keeps too many compacted revisions; if this repeats, pause writes, or add "+
		"memory, disk space or quota",
		func(s *transfer.Snapshot) bool {
			state, open := s.State.(*countedSnapshot)
			return open && t.mustUnpin(state.compacted)
		})
	t.sender.Tick()
	t.receiver.Tick()
	if !t.receiver.Installing() {
		t.discardSpool()
	}
}

// AfterApply resumes an incoming transfer that waited for a local snapshot.
func (t *Transfers) AfterApply(uint64) { t.receiver.Resume() }

// Stop stops all outgoing transfers.
func (t *Transfers) Stop() { t.sender.Stop() }

var markDeposed = mark.Staged("a leader is deposed in the turn in which Raft requests a snapshot")

// Start begins the transfer that Raft requests with a MsgSnap. The snapshot must have been offered
// in this turn; otherwise the transfer fails.
func (t *Transfers) Start(msg *raftpb.Message) {
	if !t.env.IsLeaderIn(msg.GetTerm()) {
		markDeposed.Hit() // BeginTerm has run already, and would not stop this transfer
		return
	}
	to := port.MemberID(msg.GetTo())
	index := msg.GetSnapshot().GetMetadata().GetIndex()
	view := t.offers.viewAt(index)
	if view == nil || t.sender.Paused() {
		t.report(to, raft.SnapshotFailure)
		return
	}
	encoded, err := proto.Marshal(msg)
	if err != nil {
		panic("node: snapshot message can't be encoded: " + err.Error())
	}
	t.ports.Observer.CatchingUp(to, true)
	state := &countedSnapshot{SnapshotReader: t.env.Config().Limits.SnapshotOf(view)}
	state.compacted = view.CompactRevision()
	stored := view.Format() >= format.StoredValues && !t.sender.WantsWhole(to)
	if stored {
		read := t.StoredReader()
		state.ReadStored = func(p store.Extent) ([]byte, error) {
			state.reads++
			return read(p)
		}
	}
	t.sender.Start(to, t.env.Incarnation(), transfer.Snapshot{
		Index:    index,
		Message:  encoded,
		State:    state,
		Stored:   stored,
		Compress: t.values.allowed(),
	})
}

// StoredReader returns a reader of stored forms, for one copy of all values.
func (t *Transfers) StoredReader() func(store.Extent) ([]byte, error) {
	// The budget is at most half of the memory.
	fitInCache := t.values.machine.ValuesInFiles()/2 < t.values.external.Budget
	return t.values.files.StoredReader(fitInCache)
}

// FirstOpenFile returns the number of the first value file that may get more values, or have some
// that the state does not know yet.
func (t *Transfers) FirstOpenFile() uint32 {
	for _, f := range t.values.files.List() {
		if t.values.mayAppendTo(f.Number) || t.mayAppendTo(f.Number) {
			return f.Number
		}
	}
	return t.values.newest()
}

// countedSnapshot counts the reads of stored forms, so that the sender can bound its jobs by them.
type countedSnapshot struct {
	*statemachine.SnapshotReader
	reads int
	// compacted is the CompactRevision of the reader's view.
	compacted int64
}

// DiskReads is called on the lane that reads the snapshot.
func (s *countedSnapshot) DiskReads() int { return s.reads }

var markUnrequested = mark.Staged("a full follower is sent a snapshot that frees its disk")

// offerTimeouts is the pause between a transfer and the next Offer, in election timeouts.
const offerTimeouts = 10

// Offer sends the current state to a follower, although Raft has not requested that. The follower
// installs and acknowledges it like any snapshot, and keeps its term and vote. It does nothing
// during other transfers, or soon after them.
func (t *Transfers) Offer(to port.MemberID) {
	busy := t.sender.Active()
	if !busy && t.sender.Acknowledged(to) > 0 {
		return // its transfer is stalled, which must not delay the offers to others
	}
	due := t.env.Now() >= t.offerAt && !busy
	if due || busy {
		t.offerAt = t.env.Now().Add(offerTimeouts * t.env.ElectionTimeout())
	}
	if !due || t.env.Stopping() {
		return
	}
	snapshot, err := t.offers.offer()
	if err != nil {
		return // nothing is applied yet
	}
	markUnrequested.Hit()
	t.Start(&raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), From: new(uint64(t.env.ID())), To: new(uint64(to)),
		Term: new(t.env.Term()), Snapshot: snapshot,
	})
}

var (
	markRejectObsolete = mark.Rare(
		"a follower's rejection of entries arrives after it has confirmed a later snapshot")
	markAckObsolete = mark.Staged(
		"a follower's acknowledgement of entries arrives after it has confirmed a later snapshot")
)

// Obsolete reports whether a follower's MsgAppResp is older than a snapshot that the follower has
// confirmed since. Raft cannot detect this: it would return to those entries, and send another
// snapshot. Dropping the message is safe, as Raft tolerates the loss of any message.
func (t *Transfers) Obsolete(from port.MemberID, msg *raftpb.Message) bool {
	if msg.GetType() != raftpb.MsgAppResp {
		return false
	}
	index := msg.GetIndex()
	obsoleteMark := markAckObsolete
	if msg.GetReject() {
		index = msg.GetRejectHint()
		obsoleteMark = markRejectObsolete
	}
	obsolete := t.sender.HasBeyond(from, index)
	obsoleteMark.HitIf(obsolete)
	return obsolete
}

// Take returns the snapshot that Raft has decided to install.
func (t *Transfers) Take(index, term uint64) *transfer.Arrived {
	a := t.arrived
	if a == nil || a.Mark.Index != index || a.Mark.Term != term {
		panic(fmt.Sprintf("node: raft installs a snapshot of entry %d (term %d) that did not "+
			"arrive", index, term))
	}
	t.arrived = nil
	return a
}

// Now implements transfer.Leader and transfer.Follower.
func (t *Transfers) Now() port.Instant { return t.env.Now() }

// Send implements transfer.Follower.
func (t *Transfers) Send(to port.MemberID, class port.Class, payload []byte) {
	t.ports.Network.Send(to, class, payload)
}

// SendEncoded implements transfer.Leader, for the sender's chunks.
func (t *Transfers) SendEncoded(
	to port.MemberID, class port.Class, size int, encode func([]byte) []byte,
) {
	t.ports.Network.SendEncoded(to, class, size+wire.SealBytes, encode)
}

// Sent implements transfer.Leader.
func (t *Transfers) Sent(to port.MemberID, ok bool) {
	t.ports.Observer.SnapshotSent(to, ok)
	status := raft.SnapshotFailure
	if ok {
		status = raft.SnapshotFinish
	}
	t.report(to, status)
}

var (
	markOfferStale    = mark.Rare("a snapshot is offered by the leader of an earlier term")
	markOfferNeedless = mark.Rare(
		"a snapshot is offered to a follower that has already applied its index")
)

// Judge implements transfer.Follower.
func (t *Transfers) Judge(o *transfer.Offer) (transfer.Verdict, error) {
	if o.Message.GetTerm() < t.env.Term() {
		markOfferStale.Hit()
		return transfer.Stale, nil
	}
	if applied, _ := t.env.Machine().Applied(); o.Mark.Index <= applied {
		if o.Mark.Index > t.log.SyncedIndex() {
			// The leader would rely on the answer after a crash too. It repeats its offer.
			return transfer.Stale, nil
		}
		markOfferNeedless.Hit()
		// Raft responds with this member's commit index.
		return transfer.Obsolete, t.stepPeer(o.From, o.Message)
	}
	if t.lacksMemory() && o.Stored { // a spool becomes a snapshot file, which has no stored forms
		return transfer.WantWhole, t.reportCommit(o)
	}
	if t.lacksMemory() {
		return transfer.Take, t.reportCommit(o)
	}
	return transfer.Take, nil
}

// lacksMemory reports whether a snapshot has not fit beside the current state.
func (t *Transfers) lacksMemory() bool {
	applied, _ := t.env.Machine().Applied()
	return t.refusedBytes.Load() > 0 && applied == t.appliedAtBegin && applied > 0
}

// reportCommit makes Raft send its commit index, as it does for an obsolete snapshot. A spooled
// snapshot is never acknowledged, so the leader would otherwise follow each one with another.
func (t *Transfers) reportCommit(o *transfer.Offer) error {
	index, term := t.env.Machine().Applied()
	msg := proto.CloneOf(o.Message)
	msg.Snapshot.Metadata.Index = &index
	msg.Snapshot.Metadata.Term = &term
	return t.stepPeer(o.From, msg)
}

// Busy implements transfer.Follower.
func (t *Transfers) Busy() bool { return t.saving() }

// Begin implements transfer.Follower.
func (t *Transfers) Begin(o *transfer.Offer) transfer.Intake {
	t.incoming = snapshot.Info{Index: o.Mark.Index, Term: o.Mark.Term}
	t.firstFile = t.values.newest()
	t.values.external.FilesAllowed = t.values.external.FilesAllowed || o.AllowValueFiles
	external := shareMemory(t.values.machine.Memory(), t.values.external, t.recordingFit())
	in := &ingest{
		env:      t.env,
		ports:    t.ports,
		mark:     o.Mark,
		files:    t.values.files,
		restorer: statemachine.NewRestorer(t.env.Config().KnownFormat, external),
	}
	t.discardSpool()
	if o.Stored {
		in.restorer.AcceptStored(in.files)
	} else if t.lacksMemory() {
		t.spool = &spool{
			ingest:       in,
			refusedBytes: t.refusedBytes.Load(),
			oldBytes:     t.values.machine.Memory(),
		}
		return t.spool
	}
	t.refusedBytes.Store(0)
	t.appliedAtBegin, _ = t.env.Machine().Applied()
	return in
}

// An old state below 1/negligibleDivisor of the refused memory is not worth a restart. The new
// state would hardly fit by itself, and the member would then refuse to start.
const negligibleDivisor = 8

// recordingFit wraps Ports.CheckSnapshotMemory, to set refusedBytes.
func (t *Transfers) recordingFit() func(int64) error {
	fit := t.ports.CheckSnapshotMemory
	if fit == nil {
		return nil
	}
	old := t.values.machine.Memory()
	return func(bytes int64) error {
		err := fit(bytes)
		if err != nil && old >= bytes/negligibleDivisor {
			t.refusedBytes.Store(bytes)
		} else if errors.Is(err, space.ErrMayNotFit) {
			return nil // there is no safer way to catch up
		}
		return err
	}
}

// discardSpool releases a spool whose transfer has ended. The collector deletes any file that is
// left, such as a snapshot that Raft did not use.
func (t *Transfers) discardSpool() {
	s := t.spool
	if s == nil {
		return
	}
	t.spool = nil
	t.history.hasGarbage = true
	t.ports.SnapshotLane.Run(func() { _ = s.abort() }, func() {})
}

// NoSpace implements transfer.Follower. It asks the collector to free space for the next attempt.
func (t *Transfers) NoSpace(failed transfer.Intake) {
	if s, ok := failed.(*spool); ok {
		failed = s.ingest
	}
	t.wantedFree = space.IngestRetry(failed.(*ingest).freeAtStart)
}

var markArrivedUnused = mark.Rare("a snapshot is fully received, and Raft no longer needs it")

// Arrived implements transfer.Follower. It lets Raft decide whether to install the snapshot.
func (t *Transfers) Arrived(o *transfer.Offer, a *transfer.Arrived, done func(installed bool)) {
	// A leader of an older build may send a ConfState that differs from the state's.
	o.Message.Snapshot.Metadata.ConfState = core.ConfStateOf(a.Machine.Members())
	t.arrived = a
	if err := t.stepPeer(o.From, o.Message); err != nil {
		t.env.Log(port.Warn, "raft refused a snapshot", "from", o.From, "error", err)
	}
	t.handleReady()
	markArrivedUnused.HitIf(t.arrived != nil)
	t.arrived = nil
	if t.env.Err() == nil {
		installed := t.env.Raft().BasicStatus().GetCommit() >= o.Mark.Index
		t.log.AfterSync(func() { done(installed) })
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

// HandleChunk receives a chunk of the leader's snapshot.
func (t *Transfers) HandleChunk(from port.MemberID, payload []byte) error {
	return t.receiver.HandleChunk(from, payload)
}

// Installing reports whether a snapshot is being received or installed.
func (t *Transfers) Installing() bool { return t.receiver.Installing() }

// Sender returns the leader's side of the transfers.
func (t *Transfers) Sender() *transfer.Sender { return t.sender }

// open creates the sender and the receiver.
func (t *Transfers) open() {
	c := t.env.Config()
	t.sender = transfer.NewSender(t, transfer.SenderOptions{
		ChunkBytes:   c.ChunkBytes,
		TickInterval: c.TickInterval,
		Logger:       t.env.Logger(),
		// HistoryLane only reads for followers, a few MB at a time. On SnapshotLane a follower
		// would wait behind snapshots and values, and on ScrubLane until all keys are hashed.
		Lane:       t.ports.HistoryLane,
		Window:     c.Limits.ChunksInFlight,
		RetryTicks: c.Limits.ChunkRetryTicks,
		Begun:      c.Limits.FirstSequence,
		Stalls:     t,
	})
	t.receiver = transfer.NewReceiver(t, transfer.ReceiverOptions{
		Member:       c.ID,
		TickInterval: c.TickInterval,
		Lane:         t.ports.SnapshotLane,
		Logger:       t.env.Logger(),
		Stalls:       t,
	})
}

// MayWaitForFollower reports whether a stalled transfer may resume.
func (t *Transfers) MayWaitForFollower(to port.MemberID) bool {
	return !t.env.Machine().Removed(uint64(to))
}

// MayWaitForLeader reports whether a stalled transfer may resume, and is still needed.
func (t *Transfers) MayWaitForLeader(o *transfer.Offer) bool {
	applied, _ := t.env.Machine().Applied()
	return o.Message.GetTerm() >= t.env.Term() && applied == t.appliedAtBegin
}

// awaited returns the indexes of the sent snapshots after which followers will need the WAL.
func (t *Transfers) awaited() []uint64 {
	return t.sender.Awaited(func() map[port.MemberID]uint64 {
		match := make(map[port.MemberID]uint64)
		t.env.Raft().WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
			match[port.MemberID(id)] = pr.Match
		})
		return match
	})
}

// takeWantedFree returns the free space that an incoming snapshot has asked for, and resets it.
func (t *Transfers) takeWantedFree() int64 {
	bytes := t.wantedFree
	t.wantedFree = 0
	return bytes
}

// mayAppendTo reports whether a value file may contain values of an incoming state.
func (t *Transfers) mayAppendTo(number uint32) bool {
	return t.receiver.Installing() && number >= t.firstFile
}

// arriving returns the snapshot of the incoming state, if any. Its file may already exist.
func (t *Transfers) arriving() []snapshot.Info {
	if !t.receiver.Installing() {
		return nil
	}
	return []snapshot.Info{t.incoming}
}
