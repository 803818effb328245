package peer

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/storage/raftlog"
)

// maxMergedBytes limits the entries of a merged MsgApp. A larger message saves hardly more, and
// would leave the link idle while it is collected.
var maxMergedBytes = mark.NewThreshold("peer.maxMergedBytes", 1, 256<<10)

var (
	markAppendsMerged = mark.New("two appends to a follower are merged")
	markProbeDropped  = mark.New("an append is resent at most once in a tick")
	markAcksMerged    = mark.New("an acknowledgement supersedes one that is not yet sent")
	markAppendHeld    = mark.New("an append waits for the leader's WAL write or the next commit")
)

// Outbox sends Raft's messages, and merges those of log replication. Raft emits a MsgApp per
// proposal and per commit, and a MsgAppResp for each of them. Every message costs two system calls
// and a turn of its receiver, although many of them share one fsync.
//
// To Raft, a merged or held message looks like a delay in the network.
type Outbox struct {
	send func(*raftpb.Message)
	// maxBytes limits the entries of a merged message.
	maxBytes int64
	// streams has the peers that were recently sent such messages, in order of first use.
	streams []stream
}

// stream is the state of replication messages to one peer.
type stream struct {
	to uint64
	// pending is the MsgApp or MsgAppResp that later ones may be merged into, or nil.
	pending *raftpb.Message
	// bytes is the total EntryBytes of pending.
	bytes int64
	// resend is set if the follower may already have the first entry of pending.
	resend bool
	// sentCommit and sentLast are the commit index and the last index of the last message sent.
	sentCommit, sentLast uint64
	// resent identifies the last append that was resent since the last tick.
	resent struct{ term, index uint64 }
	// used is set if a message was added since the last tick.
	used bool
}

// NewOutbox returns an outbox that passes messages to send. appendBytes is Limits.AppendBytes.
func NewOutbox(appendBytes int, send func(*raftpb.Message)) *Outbox {
	return &Outbox{send: send, maxBytes: int64(min(appendBytes, maxMergedBytes.Get()))}
}

// Add takes ownership of a message to a peer. A MsgApp or MsgAppResp waits for Flush. Any other
// message is sent at once.
func (o *Outbox) Add(msg *raftpb.Message) {
	if msg.GetType() != raftpb.MsgApp && msg.GetType() != raftpb.MsgAppResp {
		o.send(msg)
		return
	}
	var bytes int64
	for _, e := range msg.GetEntries() {
		bytes += raftlog.EntryBytes(e)
	}
	s := o.streamTo(msg.GetTo())
	s.used = true
	switch {
	case supersedes(msg, s.pending):
		markAcksMerged.Hit()
		s.pending = msg
	case continues(msg, s.pending) && (bytes == 0 || s.bytes+bytes <= o.maxBytes):
		markAppendsMerged.Hit()
		s.pending.Entries = append(s.pending.Entries, msg.GetEntries()...)
		s.pending.Commit = msg.Commit
		s.bytes += bytes
	case bytes > 0 && s.resent.term == msg.GetTerm() && s.resent.index == msg.GetIndex():
		// Raft repeats a probe at each heartbeat response, so at each read, until it is acknowledged.
		markProbeDropped.Hit()
	default:
		o.sendPending(s)
		msg.Entries = slices.Clip(msg.Entries) // the array belongs to Raft's log
		s.pending = msg
		s.bytes = bytes
		s.resend = msg.GetIndex() < max(s.sentLast, msg.GetCommit())
		if s.resend && bytes > 0 {
			s.resent.term, s.resent.index = msg.GetTerm(), msg.GetIndex()
		}
	}
}

// Flush sends the pending messages, except for appends that can wait if the leader's WAL write ends
// soon. It reports whether any does: then the caller must flush again within a bounded time.
//
// An append waits if the follower is still working on earlier, uncommitted entries. It could not
// write the new ones before that fsync ends, and the leader's own fsync is the estimate of when
// that is. A new commit index ends the wait too. The write of a lone client never waits, as all
// earlier entries are committed.
func (o *Outbox) Flush(writeEndsSoon bool) (held bool) {
	for i := range o.streams {
		s := &o.streams[i]
		if writeEndsSoon && s.canWait() && s.bytes < o.maxBytes {
			markAppendHeld.Hit()
			held = true
			continue
		}
		o.sendPending(s)
	}
	return held
}

// Tick forgets the peers that were sent nothing since the last tick.
func (o *Outbox) Tick() {
	unused := func(s stream) bool { return !s.used && s.pending == nil }
	o.streams = slices.DeleteFunc(o.streams, unused)
	for i := range o.streams {
		o.streams[i].used = false
		o.streams[i].resent.term = 0
	}
}

func (o *Outbox) streamTo(to uint64) *stream {
	for i := range o.streams {
		if o.streams[i].to == to {
			return &o.streams[i]
		}
	}
	o.streams = append(o.streams, stream{to: to})
	return &o.streams[len(o.streams)-1]
}

func (o *Outbox) sendPending(s *stream) {
	msg := s.pending
	if msg == nil {
		return
	}
	s.pending = nil
	s.sentCommit = msg.GetCommit()
	s.sentLast = msg.GetIndex() + uint64(len(msg.GetEntries()))
	o.send(msg)
}

// canWait reports whether the pending message is an append that follows uncommitted entries, is not
// a resend, and has no new commit index.
func (s *stream) canWait() bool {
	msg := s.pending
	return msg != nil && msg.GetType() == raftpb.MsgApp && !s.resend &&
		msg.GetIndex() > msg.GetCommit() && msg.GetCommit() == s.sentCommit
}

// supersedes reports whether the acknowledgement next implies the acknowledgement prev.
func supersedes(next, prev *raftpb.Message) bool {
	return sameKind(next, prev, raftpb.MsgAppResp) && !next.GetReject() && !prev.GetReject() &&
		next.GetIndex() >= prev.GetIndex()
}

// continues reports whether the append next begins where the append prev ends.
func continues(next, prev *raftpb.Message) bool {
	return sameKind(next, prev, raftpb.MsgApp) &&
		next.GetIndex() == prev.GetIndex()+uint64(len(prev.GetEntries()))
}

// sameKind reports whether both messages exist, and have the given type and the same term.
func sameKind(next, prev *raftpb.Message, kind raftpb.MessageType) bool {
	return prev != nil && prev.GetType() == kind && next.GetType() == kind &&
		next.GetTerm() == prev.GetTerm()
}
