package node

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// ErrDataLost is what a member fails with when a message shows that logs do not fit together: entries that were acknowledged are missing, here or
// in the log that this member leads with. Raft takes for granted that this can't be, and would panic or go on with the wrong log.
var ErrDataLost = errors.New("acknowledged data is missing")

// ErrStaleData is the case of ErrDataLost that proves this member's own disk stale: it lacks what
// the member itself has acknowledged or proposed. Other cases can hit a member whose disk is sound.
var ErrStaleData = fmt.Errorf("%w", ErrDataLost)

// peers is how raft hears other members: what they send is held against what this member knows of its log before raft is stepped with it.
type peers struct {
	*core
	raft   *writableRaft // is stepped with what they send
	writer *writer
	eras   *eras
	still  func() bool // see standstill
	// swamped says that the member can take no more entries now; see valueFiles.
	swamped func() bool
	// outdated says of a message that it is better not heard; see transfers.
	outdated func(from port.MemberID, msg *raftpb.Message) bool
	// answered says of a follower's read round that raft is not needed for it; see reads.
	answered func(from port.MemberID, question *raftpb.Message) bool
	// handleReady does at once what raft has ready.
	handleReady func()
}

var markAskedTooEarly = mark.Staged("a sole voter is asked to confirm a read before an entry of its term is applied")

var markSwamped = mark.Rare("a follower takes no entries, as their values come faster than they leave its memory")

// receive steps raft with another member's message.
func (p *peers) receive(from port.MemberID, encoded []byte) error {
	msg, err := decodeRaft(encoded)
	if err != nil {
		return err
	}
	if msg.GetFrom() != uint64(from) || msg.GetTo() != uint64(p.config.ID) {
		return fmt.Errorf("misrouted message from %x to %x", msg.GetFrom(), msg.GetTo())
	}
	switch msg.GetType() {
	case raftpb.MsgSnap, raftpb.MsgProp:
		// Snapshots come in chunks, proposals as forwarded batches.
		return fmt.Errorf("unexpected message type %v", msg.GetType())
	case raftpb.MsgHeartbeatResp:
		// Raft reads a number there, without a look at the length.
		if n := len(msg.GetContext()); n != 0 && n < 8 {
			return fmt.Errorf("%v with a context of %d bytes", msg.GetType(), n)
		}
	case raftpb.MsgApp:
		if len(msg.GetEntries()) > 0 && p.swamped() {
			markSwamped.Hit()
			return nil // lost: the leader sends them again
		}
	case raftpb.MsgReadIndex:
		if p.answered(from, msg) {
			return nil
		}
		if p.soleVoter() && !p.appliedOwnTerm() {
			markAskedTooEarly.Hit()
			return nil // raft would answer at once: see reads.mayAsk. It is asked again
		}
	}
	if p.outdated(from, msg) {
		return nil
	}
	return p.stepPeer(from, msg)
}

var markRaftPanic = mark.Staged("raft panics on a message, since data was lost")

// stepPeer steps raft with a message of another member, unless that shows that data was lost: then the member ends.
func (p *peers) stepPeer(from port.MemberID, msg *raftpb.Message) (err error) {
	if p.failed != nil || p.still() || p.eras.refuses(from, msg) || p.contradicts(from, msg) {
		return nil
	}
	defer func() {
		cause := recover()
		if cause == nil {
			return
		}
		said, ok := cause.(raftPanic)
		if !ok {
			panic(cause)
		}
		markRaftPanic.Hit()
		// Raft can't be used any more, and is not: this member has ended.
		p.halt(fmt.Errorf("%w: raft can't go on with the %v that member %x has sent (term %d, entry %d, commit %d): %s. %s", ErrDataLost, msg.GetType(), uint64(from),
			msg.GetTerm(), msg.GetIndex(), msg.GetCommit(), string(said), dataLostAdvice))
	}()
	return p.raft.Step(msg)
}

const dataLostAdvice = "Some member runs on an old copy of its data, or has lost it. Do not " +
	"delete any data directory: it may hold writes that the others lack. Stop all members, and " +
	"put the right data directory back on that one (docs/disaster-recovery.md#stale-data-directory)"

const staleDataAdvice = "If the files it last ran with still exist, put the right data directory " +
	"back in place of this one. Otherwise move this one and its --wal-dir away, and start with " +
	"--repair-from-peers (see docs/disaster-recovery.md#replace-a-member)"

var (
	markLogTooShort    = mark.Staged("a leader knows that a member has acknowledged more than it has")
	markLeaderTooShort = mark.Staged("a member acknowledges entries beyond the leader's log")
)

// contradicts says whether a message tells that entries are missing that were acknowledged, and ends the member then.
func (p *peers) contradicts(from port.MemberID, msg *raftpb.Message) bool {
	switch {
	case msg.GetType() == raftpb.MsgHeartbeat && msg.GetTerm() >= p.raft.BasicStatus().GetTerm() && p.endsBefore(msg.GetCommit()):
		markLogTooShort.Hit()
		p.halt(fmt.Errorf("%w: leader %x (term %d) knows that this member had acknowledged the log up to entry %d at least, but its log ends with entry %d. %s",
			ErrStaleData, uint64(from), msg.GetTerm(), msg.GetCommit(), p.writer.lastIndex, staleDataAdvice))
	case msg.GetType() == raftpb.MsgAppResp && !msg.GetReject() && p.role == Leader && msg.GetTerm() == p.raft.BasicStatus().GetTerm() && p.endsBefore(msg.GetIndex()):
		markLeaderTooShort.Hit()
		p.halt(fmt.Errorf("%w: member %x (term %d) has the log up to entry %d, but this member, which leads, has it only up to entry %d: the data of this member, or of "+
			"the majority that has elected it, is not what it was. %s", ErrDataLost, uint64(from), msg.GetTerm(), msg.GetIndex(), p.writer.lastIndex, dataLostAdvice))
	default:
		p.checkLog(msg)
		return false
	}
	return true
}

// endsBefore says whether this member's log ends before an entry. Raft may have entries that it has not handed over yet: they are taken in first.
func (p *peers) endsBefore(index uint64) bool {
	if index <= p.writer.lastIndex {
		return false
	}
	p.handleReady()
	return p.failed == nil && index > p.writer.lastIndex
}
