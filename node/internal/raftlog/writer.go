package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/wal"
)

// appendRequest is a queued write, with the actions that wait until it is durable.
type appendRequest struct {
	batch     wal.Batch // without a hard state
	responses []*raftpb.Message
	// install, if not nil, replaces the state by a received snapshot. It is called when the batch
	// is durable, before the responses are delivered.
	install func()
	// done, if not nil, is called after the responses are delivered.
	done func()
}

// Append queues a MsgStorageAppend for the next Flush. If the message has a snapshot, install is
// called once the WAL records it. Otherwise install must be nil. A message that needs no write is
// answered at once.
func (w *Log) Append(msg *raftpb.Message, install func()) {
	r := appendRequest{install: install}
	if msg.Term != nil {
		w.hardState = &raftpb.HardState{Term: msg.Term, Vote: msg.Vote, Commit: msg.Commit}
	}
	if meta := msg.GetSnapshot().GetMetadata(); meta != nil {
		r.batch.Snapshot = &wal.SnapshotMark{
			Index:     meta.GetIndex(),
			Term:      meta.GetTerm(),
			ConfState: core.EncodeConfState(meta.GetConfState()),
		}
		w.lastIndex = meta.GetIndex()
		w.lastTerm = meta.GetTerm()
	}
	r.batch.Entries = msg.GetEntries() // the entries follow the snapshot
	w.note(r.batch.Entries)
	w.assertLastEntry(msg)
	r.responses = w.repeats.without(msg)
	if len(r.batch.Entries) == 0 && r.batch.Snapshot == nil && (len(r.responses) == 0 || w.idle()) {
		// Everything that the responses depend on is already durable. Queueing a rejection, or a
		// repeated acknowledgement, would cost an fsync.
		w.deliver(r.responses)
		return
	}
	w.queue = append(w.queue, r)
}

// AfterSync calls done once everything that Raft has handed over so far is fsynced.
func (w *Log) AfterSync(done func()) { w.queue = append(w.queue, appendRequest{done: done}) }

// AfterCommitSync calls done once the durable commit index has reached index, at once if it already
// has. The entry at index must be one that is being applied. Nothing else waits for the commit
// index, since a restarted member learns it from the leader.
func (w *Log) AfterCommitSync(index uint64, done func()) {
	if w.durable.GetCommit() >= index {
		done()
		return
	}
	w.AfterSync(done)
}

// Flush starts a write of all queued requests, unless a write is in flight. After Close, it closes
// the WAL if the queue is empty.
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

// Settle acts once the WAL has been idle for Limits.SettleAfter. It writes the pending commit
// index, and marks the WAL as synced up to its end, both in the WAL and in the watermark. Recovery
// can then distinguish later corruption from a torn write.
func (w *Log) Settle() {
	rests := !w.busy && len(w.queue) == 0 &&
		w.env.Now().Sub(w.wroteAt) >= w.env.Config().Limits.SettleAfter
	if !rests || !w.unsettled || w.closed || w.env.Err() != nil {
		return
	}
	w.unsettled = false
	w.write(true)
}

// Busy reports whether a write is in flight.
func (w *Log) Busy() bool { return w.busy }

// Writes counts the writes that have begun.
func (w *Log) Writes() uint64 { return w.writes }

// note records the last of entries as the end of the log.
func (w *Log) note(entries []*raftpb.Entry) {
	if n := len(entries); n > 0 {
		w.lastIndex = entries[n-1].GetIndex()
		w.lastTerm = entries[n-1].GetTerm()
	}
}

// idle reports whether all entries and snapshots so far are durable, as well as the current term
// and vote. These two count even if no queued request waits for them. The commit index does not.
func (w *Log) idle() bool {
	return !w.busy && len(w.queue) == 0 &&
		w.hardState.GetTerm() == w.durable.GetTerm() &&
		w.hardState.GetVote() == w.durable.GetVote()
}

// write starts a write of all queued requests, followed by the hard state if that has changed. If
// settle is set, it also marks the WAL as synced up to its end.
func (w *Log) write(settle bool) {
	requests := w.queue
	w.queue = w.spare
	w.spare = nil
	w.busy = true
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
	// During a tick or a pause, Raft may have a newer hard state that it has not handed over.
	if !settle && !w.still() {
		owed = w.env.RaftHardState()
	}
	w.underWay = requests
	w.tellWriting(requests, false)
	log := w.log
	file := w.reach.file
	slot := w.reach.next()
	var err error
	var at wal.Reach
	var has wal.HardState
	w.ports.WALLane.Run(func() {
		err = log.Write(batches...)
		if err == nil && settle {
			err = log.Settle()
		}
		if err == nil {
			at = log.Reach()
			has = log.HardState()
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
		w.durable = hardState
		w.wroteAt = w.env.Now()
		w.noteReach(at, marked, settle)
		clear(batches)
		w.batches = batches[:0]
		w.written(requests)
		clear(requests)
		w.spare = requests[:0]
	})
}

var markWriteShared = mark.New("entries and a snapshot's mark share a write of the log")

// written completes durable requests in order.
func (w *Log) written(requests []appendRequest) {
	w.underWay = nil
	w.tellWriting(requests, true)
	for i := range requests {
		r := &requests[i]
		markWriteShared.HitIf(r.batch.Snapshot != nil && len(requests) > 1)
		if r.install != nil {
			r.install()
			if w.env.Err() != nil {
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

// tellWriting reports the range of entries in requests to the observer. A later request may
// overwrite the entries of an earlier one.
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
