package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/wal"
)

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

// AfterSync calls done once all is durable that raft has handed over so far.
func (w *Log) AfterSync(done func()) { w.queue = append(w.queue, appendRequest{done: done}) }

// AfterCommitSync calls done once the disk says that the log is committed up to an entry that is being applied, at once if it does so already. Nobody else would wait for
// that: a start learns it from the leader.
func (w *Log) AfterCommitSync(index uint64, done func()) {
	if w.durable.GetCommit() >= index {
		done()
		return
	}
	w.AfterSync(done)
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

// Busy reports whether a write is in flight.
func (w *Log) Busy() bool { return w.busy }

// Writes counts the writes that have begun.
func (w *Log) Writes() uint64 { return w.writes }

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
