package raftlog

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/wal"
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
	// barrier is set if Raft must not apply the request, or later ones, before it is durable.
	barrier bool
	// bytes is the total EntryBytes of the entries.
	bytes int64
}

// Append queues a MsgStorageAppend for the next Flush. If the message has a snapshot, install is
// called once the WAL records it. Otherwise install must be nil. A message that needs no write is
// answered at once.
func (l *Log) Append(msg *raftpb.Message, install func()) {
	r := appendRequest{install: install}
	if msg.Term != nil {
		l.hardState = &raftpb.HardState{Term: msg.Term, Vote: msg.Vote, Commit: msg.Commit}
	}
	if meta := msg.GetSnapshot().GetMetadata(); meta != nil {
		r.batch.Snapshot = &wal.SnapshotMark{
			Index:     meta.GetIndex(),
			Term:      meta.GetTerm(),
			ConfState: core.EncodeConfState(meta.GetConfState()),
		}
		l.lastIndex = meta.GetIndex()
		l.lastTerm = meta.GetTerm()
	}
	r.batch.Entries = msg.GetEntries() // the entries follow the snapshot
	l.advanceLast(r.batch.Entries)
	l.assertLastEntry(msg)
	r.responses = l.dedup.filter(msg)
	if len(r.batch.Entries) == 0 && r.batch.Snapshot == nil && (len(r.responses) == 0 || l.idle()) {
		// Everything that the responses depend on is already durable. Queueing a rejection, or a
		// repeated acknowledgement, would cost an fsync.
		l.deliver(r.responses)
		return
	}
	r.barrier = install != nil || l.hasBarrier(r.batch.Entries)
	l.enqueue(r)
	l.releaseBeforeSync()
}

// enqueue adds a request to the next write, and accounts for any entries.
func (l *Log) enqueue(r appendRequest) {
	for _, e := range r.batch.Entries {
		r.bytes += EntryBytes(e)
	}
	l.lowerSynced(r.batch.Entries)
	l.queue = append(l.queue, r)
}

// AfterSync calls done once everything that Raft has handed over so far is fsynced.
func (l *Log) AfterSync(done func()) { l.queue = append(l.queue, appendRequest{done: done}) }

// AfterCommitSync calls done once the durable commit index has reached index, at once if it already
// has. The entry at index must be one that is being applied. Nothing else waits for the commit
// index, since a restarted member learns it from the leader.
func (l *Log) AfterCommitSync(index uint64, done func()) {
	if l.durable.GetCommit() >= index {
		done()
		return
	}
	l.AfterSync(done)
}

// Flush starts a write of all queued requests, unless a write is in flight. After Close, it closes
// the WAL if the queue is empty.
func (l *Log) Flush() {
	switch {
	case l.busy || l.closed || l.env.Err() != nil:
	case len(l.queue) == 0:
		l.maybeClose()
	default:
		l.unsettled = true
		l.write(false)
	}
}

// Settle acts once the WAL has been idle for Limits.IdleAfter. It writes the pending commit
// index, and marks the WAL as synced up to its end, both in the WAL and in the watermark. Recovery
// can then distinguish later corruption from a torn write.
func (l *Log) Settle() {
	quiet := !l.busy && len(l.queue) == 0 &&
		l.env.Now().Sub(l.lastWriteAt) >= l.env.Config().Limits.IdleAfter
	if !quiet || !l.unsettled || l.closed || l.env.Err() != nil {
		return
	}
	l.unsettled = false
	l.write(true)
}

// Busy reports whether a write is in flight.
func (l *Log) Busy() bool { return l.busy }

// A WAL write that takes slowWriteThreshold or longer is not worth waiting for.
const slowWriteThreshold = 10 * time.Millisecond

// FastWriteLeft returns the time until the write in flight counts as slow. It returns 0 if there is
// none, or if the last one was slow.
func (l *Log) FastWriteLeft() time.Duration {
	if !l.busy || l.lastWriteDuration >= slowWriteThreshold {
		return 0
	}
	return max(0, slowWriteThreshold-l.env.Now().Sub(l.writeStartedAt))
}

// Writes counts the writes that have begun.
func (l *Log) Writes() uint64 { return l.writes }

// advanceLast records the last of entries as the end of the log.
func (l *Log) advanceLast(entries []*raftpb.Entry) {
	if n := len(entries); n > 0 {
		l.lastIndex = entries[n-1].GetIndex()
		l.lastTerm = entries[n-1].GetTerm()
	}
}

// idle reports whether all entries and snapshots so far are durable, as well as the current term
// and vote. These two count even if no queued request waits for them. The commit index does not.
func (l *Log) idle() bool {
	return !l.busy && len(l.queue) == 0 &&
		l.hardState.GetTerm() == l.durable.GetTerm() &&
		l.hardState.GetVote() == l.durable.GetVote()
}

// write starts a write of all queued requests, followed by the hard state if that has changed. If
// settle is set, it also marks the WAL as synced up to its end.
func (l *Log) write(settle bool) {
	requests := l.queue
	l.queue = l.nextQueue
	l.nextQueue = nil
	l.busy = true
	l.writes++
	l.writeStartedAt = l.env.Now()
	batches := slices.Grow(l.batches, len(requests)+1)[:len(requests)]
	hasSnapshot := false
	for i := range requests {
		batches[i] = requests[i].batch
		hasSnapshot = hasSnapshot || batches[i].Snapshot != nil
	}
	hardState := l.hardState
	if hardState != l.durable {
		batches = append(batches, wal.Batch{HardState: hardState})
	}
	var want wal.HardState
	// During a tick or a pause, Raft may have a newer hard state that it has not handed over.
	if !settle && !l.paused() {
		want = l.env.RaftHardState()
	}
	l.inFlight = requests
	l.observeWrite(requests, false)
	log := l.wal
	file := l.watermark.file
	slot := l.watermark.nextSlot()
	var err error
	var watermark wal.Watermark
	var got wal.HardState
	l.ports.WALLane.Run(func() {
		err = log.Write(batches...)
		if err == nil && settle {
			err = log.Settle()
		}
		if err == nil {
			watermark = log.Watermark()
			got = log.HardState()
			err = file.Put(slot, watermark)
		}
	}, func() {
		l.busy = false
		if l.env.Err() != nil {
			return
		}
		if err != nil {
			l.env.Fail(err)
			return
		}
		l.assertHardState(got, want)
		l.durable = hardState
		l.lastWriteAt = l.env.Now()
		l.lastWriteDuration = l.lastWriteAt.Sub(l.writeStartedAt)
		l.advanceWatermark(watermark, hasSnapshot, settle)
		clear(batches)
		l.batches = batches[:0]
		l.complete(requests)
		clear(requests)
		l.nextQueue = requests[:0]
	})
}

var markWriteShared = mark.New("a snapshot record shares a WAL write with other requests")

// complete responds to durable requests in order. It first installs a request's snapshot, and adds
// its entries to Storage unless releaseBeforeSync already has.
func (l *Log) complete(requests []appendRequest) {
	l.observeWrite(requests, true)
	for i := range requests {
		r := &requests[i]
		markWriteShared.HitIf(r.batch.Snapshot != nil && len(requests) > 1)
		if r.install != nil {
			r.install()
			if l.env.Err() != nil {
				return
			}
		}
		if l.released.count > 0 {
			l.released.count--
			l.released.bytes -= r.bytes
		} else {
			l.entries.append(r.batch.Entries)
		}
		if n := len(r.batch.Entries); n > 0 {
			l.durableLast = r.batch.Entries[n-1].GetIndex()
		}
		l.inFlight = requests[i+1:]
		l.deliver(r.responses)
		if r.done != nil {
			r.done()
		}
	}
	l.inFlight = nil
	l.advanceSynced()
	l.trim()
	l.releaseBeforeSync()
}

// observeWrite reports the range of entries in requests to the observer. A later request may
// overwrite the entries of an earlier one.
func (l *Log) observeWrite(requests []appendRequest, durable bool) {
	var first, last uint64
	for i := range requests {
		if entries := requests[i].batch.Entries; len(entries) > 0 {
			last = entries[len(entries)-1].GetIndex()
			if index := entries[0].GetIndex(); first == 0 || index < first {
				first = index
			}
		}
	}
	if first > 0 {
		l.ports.Observer.Writing(first, last, durable)
	}
}
