package peer

import (
	"bytes"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/wire"
)

const dataLostAdvice = "Some member runs on an old copy of its data, or has lost it. Do not " +
	"delete any data directory: it may hold writes that the others lack. Stop all members, and " +
	"put the right data directory back on that one (docs/disaster-recovery.md#stale-data-directory)"

var (
	markReadIndexTooEarly = mark.Staged(
		"a sole voter receives a MsgReadIndex before an entry of its term is applied")
	markBackpressure   = mark.Rare("a follower drops entries to apply backpressure")
	markRaftPanic      = mark.Staged("Raft panics on a message because data was lost")
	markLogTooShort    = mark.Staged("a heartbeat shows that a member has lost acknowledged entries")
	markLeaderTooShort = mark.Staged("a member acknowledges entries beyond the leader's log")
)

// Inbox passes the messages of peers to Raft. It first validates each message, and checks it
// against this member's log.
type Inbox struct {
	env   *core.Env
	ports *Ports
	raft  *core.RawNode
	log   *raftlog.Log
	hooks Hooks
	// logCheck is what leaders' messages have shown about the log with which this run started.
	logCheck logCheck
	// ahead has the followers that were found ahead since their last handshake. It is never
	// iterated.
	ahead map[port.MemberID]followerAhead
	// lastReceived is the index of the last entry in the latest MsgApp that had entries.
	lastReceived uint64
}

// Hooks are the calls that an Inbox makes to other layers.
type Hooks struct {
	// Paused reports that Raft must not be stepped for now.
	Paused func() bool
	// Backpressure reports that the member cannot take a message's entries now.
	Backpressure func(*raftpb.Message) bool
	// Obsolete reports that a snapshot transfer or a removal has made a follower's response
	// obsolete.
	Obsolete func(from port.MemberID, msg *raftpb.Message) bool
	// Hold is Census.Hold.
	Hold func(*raftpb.Message) bool
	// AnswerReadIndex answers a follower's MsgReadIndex without Raft, and reports whether it did.
	AnswerReadIndex func(from port.MemberID, request *raftpb.Message) bool
	// RejectEra reports that a message is from another history that began before data format 13.
	RejectEra func(from port.MemberID, msg *raftpb.Message) bool
	// Responded records a follower's response to an append or a heartbeat.
	Responded func(from port.MemberID)
	// Heartbeat takes a heartbeat or its response after Raft, with its health report or nil.
	Heartbeat func(from port.MemberID, msg *raftpb.Message, report []byte) error
	// HandleReady processes Raft's Ready at once.
	HandleReady func()
}

// logCheck keeps a member on an old copy of its data from proposing before a heartbeat exposes it.
// Its request would carry the incarnation that the right data directory uses next, and that
// directory would then be refused as stale.
type logCheck uint8

const (
	logUnchecked logCheck = iota
	logSuspect            // the leader assumed a longer log: the member lags, or is an old copy
	logAccepted           // a heartbeat has not contradicted the log
)

// NewInbox returns the filter between the network and Raft.
func NewInbox(
	env *core.Env, ports *Ports, raft *core.RawNode, log *raftlog.Log, hooks Hooks,
) *Inbox {
	return &Inbox{
		env:   env,
		raft:  raft,
		log:   log,
		hooks: hooks,
		ports: ports,
		ahead: make(map[port.MemberID]followerAhead),
	}
}

// LogSuspect reports that a leader assumed a longer log: the member lags, or is an old copy.
func (in *Inbox) LogSuspect() bool { return in.logCheck == logSuspect }

// Receive decodes and validates a Raft message from a peer, and passes it to Step.
func (in *Inbox) Receive(from port.MemberID, encoded []byte) error {
	encoded, report := wire.CutReport(encoded)
	msg, err := wire.DecodeRaft(encoded)
	if err != nil {
		return err
	}
	if msg.GetFrom() != uint64(from) || msg.GetTo() != uint64(in.env.ID()) {
		return fmt.Errorf("misrouted message from %x to %x", msg.GetFrom(), msg.GetTo())
	}
	if notice, isAhead := in.ahead[from]; isAhead {
		in.ports.Network.Send(from, port.Urgent, notice.encode()) // the last one may be lost
		return nil
	}
	switch msg.GetType() {
	case raftpb.MsgSnap, raftpb.MsgProp:
		// Snapshots arrive in chunks, and proposals as forwarded batches.
		return fmt.Errorf("unexpected message type %v", msg.GetType())
	case raftpb.MsgHeartbeatResp:
		// Raft decodes a uint64 from the context without checking its length.
		if n := len(msg.GetContext()); n != 0 && n < 8 {
			return fmt.Errorf("%v with a context of %d bytes", msg.GetType(), n)
		}
	case raftpb.MsgApp:
		if len(msg.GetEntries()) > 0 && in.hooks.Backpressure(msg) {
			markBackpressure.Hit()
			return nil // the leader resends the entries
		}
		in.detachResent(msg.GetEntries())
	case raftpb.MsgReadIndex:
		answered := in.hooks.AnswerReadIndex(from, msg)
		if answered {
			return nil
		}
		if in.env.SoleVoter() && !in.env.AppliedOwnTerm() {
			// Raft would respond at once, with a commit index that may be stale. The peer retries.
			markReadIndexTooEarly.Hit()
			return nil
		}
	}
	if in.hooks.Obsolete(from, msg) || in.hooks.Hold(msg) {
		return nil
	}
	err = in.Step(from, msg)
	heartbeat := msg.GetType() == raftpb.MsgHeartbeat || msg.GetType() == raftpb.MsgHeartbeatResp
	if err != nil || !heartbeat || in.env.Err() != nil {
		return err
	}
	return in.hooks.Heartbeat(from, msg, report)
}

// splitsBootstrap reports whether a message could commit only some of a cluster's first entries.
// These add the initial members one by one, so a prefix is a configuration that never existed, in
// which this member might elect itself. They are committed with the first leader's entry instead.
func (in *Inbox) splitsBootstrap(msg *raftpb.Message) bool {
	switch entries := msg.GetEntries(); {
	case in.log.DurableHardState().GetCommit() > 0 || msg.GetCommit() == 0:
		return false
	case msg.GetType() == raftpb.MsgHeartbeat:
		return in.log.TermOf(msg.GetCommit()) == core.FirstTerm
	case len(entries) > 0:
		return entries[len(entries)-1].GetTerm() == core.FirstTerm
	}
	return msg.GetLogTerm() == core.FirstTerm
}

// detachResent copies entries out of a message that repeats earlier ones. Raft keeps only the new
// entries, but they would keep the whole message in memory. A probing leader resends its backlog at
// every heartbeat, so a slow follower's memory would grow with the square of that backlog.
func (in *Inbox) detachResent(entries []*raftpb.Entry) {
	if len(entries) == 0 {
		return
	}
	// The log does not have this turn's entries yet.
	if entries[0].GetIndex() <= max(in.log.LastIndex(), in.lastReceived) {
		for _, e := range entries {
			e.Data = bytes.Clone(e.Data)
		}
	}
	in.lastReceived = entries[len(entries)-1].GetIndex()
}

// Step steps Raft with a message from a peer. If the message shows that acknowledged data was lost,
// it is rejected.
func (in *Inbox) Step(from port.MemberID, msg *raftpb.Message) (err error) {
	if in.env.Err() != nil || in.hooks.Paused() {
		return nil
	}
	if in.splitsBootstrap(msg) {
		msg.Commit = new(uint64)
	}
	rejected := in.hooks.RejectEra(from, msg)
	if rejected {
		return nil
	}
	rejected = in.rejectIfDataLost(from, msg)
	if rejected {
		return nil
	}
	if msg.GetType() == raftpb.MsgAppResp || msg.GetType() == raftpb.MsgHeartbeatResp {
		in.hooks.Responded(from)
	}
	if msg.GetType() == raftpb.MsgApp {
		skipCommitted(msg, in.raft.BasicStatus().GetCommit())
	}
	defer func() {
		cause := recover()
		if cause == nil {
			return
		}
		raftPanic, ok := cause.(core.RaftPanic)
		if !ok {
			panic(cause)
		}
		markRaftPanic.Hit()
		// Raft is unusable after a panic. A halted member never calls it again.
		in.env.Halt(fmt.Errorf("%w: raft can't go on with the %v that member %x has sent "+
			"(term %d, entry %d, commit %d): %s. %s",
			core.ErrDataLost, msg.GetType(), uint64(from),
			msg.GetTerm(), msg.GetIndex(), msg.GetCommit(), string(raftPanic), dataLostAdvice))
	}()
	return in.raft.Step(msg)
}

var markResentCommitted = mark.New("a resent append begins below the follower's commit index")

// skipCommitted makes an append begin at the follower's commit index, as Raft ignores all of one
// that begins below it. A leader resends from the last acknowledged entry, and a follower with a
// slow disk has committed more than that.
func skipCommitted(msg *raftpb.Message, commit uint64) {
	entries := msg.GetEntries()
	if msg.GetIndex() >= commit || commit-msg.GetIndex() >= uint64(len(entries)) {
		return
	}
	markResentCommitted.Hit()
	n := commit - msg.GetIndex()
	msg.Index = new(commit)
	msg.LogTerm = new(entries[n-1].GetTerm())
	msg.Entries = entries[n:]
}

// rejectIfDataLost reports whether a message proves that acknowledged entries are missing from this
// member's log or its leader's. Either way the follower halts: see staleleader.go.
func (in *Inbox) rejectIfDataLost(from port.MemberID, msg *raftpb.Message) bool {
	switch {
	case msg.GetType() == raftpb.MsgHeartbeat && msg.GetTerm() >= in.raft.BasicStatus().GetTerm():
		missing := in.logEndsBefore(msg.GetCommit())
		if missing {
			markLogTooShort.Hit()
			in.env.Halt(fmt.Errorf("%w: leader %x (term %d) knows that this member had "+
				"acknowledged the log up to entry %d at least, but its log ends with entry %d. %s",
				core.ErrStaleData, uint64(from), msg.GetTerm(),
				msg.GetCommit(), in.log.LastIndex(), core.StaleDataAdvice))
			return true
		}
	case msg.GetType() == raftpb.MsgApp && in.overwritesApplied(msg):
		in.haltAsAhead(from, msg.GetTerm())
		return true
	case msg.GetType() == raftpb.MsgAppResp && !msg.GetReject() &&
		in.env.Role() == core.Leader && msg.GetTerm() == in.raft.BasicStatus().GetTerm():
		missing := in.logEndsBefore(msg.GetIndex())
		if missing {
			markLeaderTooShort.Hit()
			in.recordAhead(from, msg.GetIndex())
			return true
		}
	}
	in.checkLog(msg)
	return false
}

// logEndsBefore reports whether this member's log ends before index. Raft may hold entries that it
// has not returned in a Ready yet, so the Ready is handled before the log counts as too short.
func (in *Inbox) logEndsBefore(index uint64) bool {
	if index <= in.log.LastIndex() {
		return false
	}
	in.hooks.HandleReady()
	return in.env.Err() == nil && index > in.log.LastIndex()
}

// checkLog updates logCheck from a Raft message that has not exposed the member as an old copy.
func (in *Inbox) checkLog(msg *raftpb.Message) {
	if in.logCheck == logAccepted || msg.GetTerm() < in.env.Term() {
		return
	}
	switch msg.GetType() {
	case raftpb.MsgHeartbeat:
		in.logCheck = logAccepted
	case raftpb.MsgApp:
		in.logCheck = logUnchecked
		if msg.GetIndex() > in.log.LastIndex() {
			in.logCheck = logSuspect
		}
	}
}
