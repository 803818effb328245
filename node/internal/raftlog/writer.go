package raftlog

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// Log is the way of raft's storage messages into the log. One write is under way at a time; all that comes meanwhile shares the
// next one, and its sync. Answers that depend on a write leave when it is durable.
//
// Each write ends with the newest hard state. Raft hands one over only when it changes, and takes
// for granted that it is on the disk with whatever follows. A commit index that moves causes no
// write of its own: nobody waits for it.
type Log struct {
	env      *core.Env
	ports    *Ports
	entries  *entries
	catchUps catchUps
	stall    stall
	log      *wal.Log // touched by the lane only, once the member is open
	reach    reach
	// marked is the newest snapshot that the log points at: a restart begins from it.
	marked core.SavedSnapshot
	// deliver passes on raft's answers, once what they speak of is durable.
	deliver func([]*raftpb.Message)
	// still reports a standstill: finished writes step raft, but no Ready is taken from it.
	still   func() bool
	repeats repeats
	// queue waits for the write under way.
	queue, underWay []appendRequest
	busy            bool
	// spare and batches are the memory of the last write, for the next one.
	spare   []appendRequest
	batches []wal.Batch
	// writes counts those that have begun.
	writes uint64
	// hardState is the newest that raft has handed over. Invariant: nothing in it is ahead of the
	// entries that were handed over.
	hardState *raftpb.HardState
	// durable is the newest one whose write is done.
	durable *raftpb.HardState
	// lastIndex and lastTerm are those of the last entry that was put into the queue, or is in the log.
	lastIndex, lastTerm uint64
	// unsettled: there was a write since the log was last marked as settled; wroteAt is when the last one was done.
	unsettled bool
	wroteAt   port.Instant
	// closing: the log is closed as soon as nothing is left to write, and whenClosed is called then.
	closing    bool
	whenClosed func()
	closed     bool
}

type appendRequest struct {
	batch     wal.Batch // without a hard state
	responses []*raftpb.Message
	// install, if not nil, is called when the batch is durable, before the answers leave: it puts a received state in the present one's place.
	install func()
	// done, if not nil, is called when the batch is durable and the answers have left.
	done func()
}

// Append takes one MsgStorageAppend. install is what to do with the snapshot that it holds, nil if there is none.
func (w *Log) Append(msg *raftpb.Message, install func()) {
	r := appendRequest{install: install}
	if msg.Term != nil {
		w.hardState = &raftpb.HardState{Term: msg.Term, Vote: msg.Vote, Commit: msg.Commit}
	}
	if meta := msg.GetSnapshot().GetMetadata(); meta != nil {
		r.batch.Snapshot = &wal.SnapshotMark{Index: meta.GetIndex(), Term: meta.GetTerm(),
			ConfState: core.EncodeConfState(meta.GetConfState())}
		w.lastIndex, w.lastTerm = meta.GetIndex(), meta.GetTerm()
	}
	r.batch.Entries = msg.GetEntries() // they follow the snapshot
	w.note(r.batch.Entries)
	w.assertLastEntry(msg)
	r.responses = w.repeats.without(msg)
	if len(r.batch.Entries) == 0 && r.batch.Snapshot == nil && (len(r.responses) == 0 || w.idle()) {
		// What the answers speak of is durable already. A refusal, or an acknowledgement that the
		// leader asks for again, would else cost a sync.
		w.deliver(r.responses)
		return
	}
	w.queue = append(w.queue, r)
}

// note takes in which entry is the last of the log once these are in it.
func (w *Log) note(entries []*raftpb.Entry) {
	if n := len(entries); n > 0 {
		w.lastIndex, w.lastTerm = entries[n-1].GetIndex(), entries[n-1].GetTerm()
	}
}

// idle says that all that matters of what was given to the writer is durable: entries, snapshots, and the term and vote in which the
// member speaks, even where nothing else waits for these.
func (w *Log) idle() bool {
	return !w.busy && len(w.queue) == 0 &&
		w.hardState.GetTerm() == w.durable.GetTerm() && w.hardState.GetVote() == w.durable.GetVote()
}

// Installing says whether a received snapshot waits for the log to record it.
func (w *Log) Installing() bool {
	installs := func(r appendRequest) bool { return r.install != nil }
	return slices.ContainsFunc(w.underWay, installs) || slices.ContainsFunc(w.queue, installs)
}

// Flush begins a write of all that waits, unless one is under way.
func (w *Log) Flush() {
	switch {
	case w.busy || w.closed || w.env.Err() != nil:
	case len(w.queue) == 0:
		w.maybeClose()
	default:
		w.unsettled = true
		w.write(false)
	}
}

// write begins a write of all that waits. With settle, the log is then marked as synced up to its end.
func (w *Log) write(settle bool) {
	requests := w.queue
	w.queue, w.spare, w.busy = w.spare, nil, true
	w.writes++
	batches := slices.Grow(w.batches, len(requests)+1)[:len(requests)]
	marked := false
	for i := range requests {
		batches[i] = requests[i].batch
		marked = marked || batches[i].Snapshot != nil
	}
	hardState := w.hardState
	if hardState != w.durable {
		batches = append(batches, wal.Batch{HardState: hardState})
	}
	var owed wal.HardState
	if !settle && !w.still() { // at a tick or in a standstill, raft may hold back a newer one
		owed = w.env.RaftHardState()
	}
	w.underWay = requests
	w.tellWriting(requests, false)
	log, file, slot := w.log, w.reach.file, w.reach.next()
	var err error
	var at wal.Reach
	var has wal.HardState
	w.ports.WALLane.Run(func() {
		err = log.Write(batches...)
		if err == nil && settle {
			err = log.Settle()
		}
		if err == nil {
			at, has = log.Reach(), log.HardState()
			err = file.Put(slot, at)
		}
	}, func() {
		w.busy = false
		if w.env.Err() != nil {
			return
		}
		if err != nil {
			w.env.Fail(err)
			return
		}
		w.assertHardState(has, owed)
		w.durable, w.wroteAt = hardState, w.env.Now()
		w.noteReach(at, marked, settle)
		clear(batches)
		w.batches = batches[:0]
		w.written(requests)
		clear(requests)
		w.spare = requests[:0]
	})
}

// tellWriting tells the observer of the entries in these requests. Later ones may replace earlier ones.
func (w *Log) tellWriting(requests []appendRequest, durable bool) {
	var first, last uint64
	for i := range requests {
		if entries := requests[i].batch.Entries; len(entries) > 0 {
			last = entries[len(entries)-1].GetIndex()
			if at := entries[0].GetIndex(); first == 0 || at < first {
				first = at
			}
		}
	}
	if first > 0 {
		w.ports.Observer.Writing(first, last, durable)
	}
}

// RecordSnapshot makes the log record a durable snapshot, and then calls done.
func (w *Log) RecordSnapshot(mark wal.SnapshotMark, size int64, done func()) {
	w.queue = append(w.queue, appendRequest{
		batch: wal.Batch{Snapshot: &mark},
		done: func() {
			if mark.Index > w.marked.Index {
				w.marked = core.SavedSnapshot{mark.Index, mark.Term, size}
			}
			done()
		},
	})
}

// AfterCommitSync calls done once the disk says that the log is committed up to an entry that is being applied, at once if it does so already. Nobody else would wait for
// that: a start learns it from the leader.
func (w *Log) AfterCommitSync(index uint64, done func()) {
	if w.durable.GetCommit() >= index {
		done()
		return
	}
	w.AfterSync(done)
}

// AfterSync calls done once all is durable that raft has handed over so far.
func (w *Log) AfterSync(done func()) { w.queue = append(w.queue, appendRequest{done: done}) }

var markWriteShared = mark.New("entries and a snapshot's mark share a write of the log")

// written goes on with what waited for these requests to be durable, in their order.
func (w *Log) written(requests []appendRequest) {
	w.underWay = nil
	w.tellWriting(requests, true)
	for i := range requests {
		r := &requests[i]
		markWriteShared.HitIf(r.batch.Snapshot != nil && len(requests) > 1)
		if r.install != nil {
			if r.install(); w.env.Err() != nil {
				return
			}
		}
		w.entries.append(r.batch.Entries)
		w.deliver(r.responses)
		if r.done != nil {
			r.done()
		}
	}
}

// Settle writes what nothing waits for when the member is at rest, and marks the log as synced up to its end, in the log and beside it, so that
// damage to it is told from a torn tail.
func (w *Log) Settle() {
	rests := !w.busy && len(w.queue) == 0 && w.env.Now().Sub(w.wroteAt) >= w.env.Config().Limits.SettleAfter
	if !rests || !w.unsettled || w.closed || w.env.Err() != nil {
		return
	}
	w.unsettled = false
	w.write(true)
}

// maybeClose closes the log when the member stops and nothing is left to write.
func (w *Log) maybeClose() {
	if !w.closing || w.busy || w.closed {
		return
	}
	w.closed = true
	log, file := w.log, w.reach.file
	w.ports.WALLane.Run(func() { _ = log.Close() }, func() {
		// Errors matter no more: all was synced that was acknowledged.
		w.ports.ReachLane.Run(func() { _ = errors.Join(file.Sync(), file.Close()) }, w.whenClosed)
	})
}

// onLog has the log's lane do something, and then calls done in a turn. An error ends the member.
func (w *Log) onLog(what string, work func() error, done func()) {
	var err error
	w.ports.WALLane.Run(func() { err = work() }, func() {
		if w.env.Err() != nil {
			return
		}
		if err != nil {
			w.env.Fail(fmt.Errorf("%s: %w", what, err))
			return
		}
		done()
	})
}

// assertHardState holds the log after a write to the hard state that raft had when the write began.
func (w *Log) assertHardState(has, owed wal.HardState) {
	if has.Term < owed.Term || has.Term == owed.Term && has.Vote != owed.Vote || has.Commit < owed.Commit {
		w.env.Panicf("a write leaves the log with the hard state %+v, and raft had handed over %+v", has, owed)
	}
}

// assertLastEntry holds the writer's last entry to raft's, which a MsgStorageAppend names.
func (w *Log) assertLastEntry(msg *raftpb.Message) {
	for _, r := range msg.GetResponses() {
		named := r.GetType() == raftpb.MsgStorageAppendResp && r.GetIndex() != 0
		if named && (r.GetIndex() != w.lastIndex || r.GetLogTerm() != w.lastTerm) {
			w.env.Panicf("the writer's log ends with entry %d of term %d, and raft's with %d of term %d",
				w.lastIndex, w.lastTerm, r.GetIndex(), r.GetLogTerm())
		}
	}
}

// AssertDurable holds a vote or an acknowledgement that is about to leave to what is durable. One
// of an earlier term is overruled by the later term on the disk.
func (w *Log) AssertDurable(msg *raftpb.Message) {
	durable, kept := w.durable, false
	switch kind := msg.GetType(); {
	case kind == raftpb.MsgVote:
		kept = durable.GetVote() == msg.GetFrom()
	case kind == raftpb.MsgVoteResp && !msg.GetReject():
		kept = durable.GetVote() == msg.GetTo()
	case kind == raftpb.MsgAppResp && !msg.GetReject():
		kept = w.entries.last() >= msg.GetIndex()
	default:
		return
	}
	if durable.GetTerm() < msg.GetTerm() || durable.GetTerm() == msg.GetTerm() && !kept {
		w.env.Panicf("%v of term %d for entry %d leaves for %x; durable are %v and the entries up to %d",
			msg.GetType(), msg.GetTerm(), msg.GetIndex(), msg.GetTo(), durable, w.entries.last())
	}
}
