package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Raft applies a committed entry only after MsgStorageAppendResp has told it that Storage has the
// entry. This file *releases* entries: it puts them into Storage and sends that message before the
// fsync. So a member with a slow disk serves at the speed of the quorum. All other responses wait
// for the fsync. node/DESIGN.md has the safety argument.

// releasedRequests counts the pending requests that are released. They are the oldest.
type releasedRequests struct {
	count int
	// bytes is the total EntryBytes of their entries.
	bytes int64
}

var (
	markRunAheadFull = mark.New(
		"a member reaches the limit of entries that it may apply before their fsync")
	markBarrier = mark.New("entries wait for the fsync of a membership change, a format " +
		"upgrade or a snapshot")
)

// releaseBeforeSync releases pending requests in order, up to a barrier or Limits.RunAheadBytes. It
// releases none while the disk is stalled, which bounds the run-ahead in time too.
func (l *Log) releaseBeforeSync() {
	for l.released.count < len(l.inFlight)+len(l.queue) && !l.Stalled() {
		r := l.pending(l.released.count)
		if r.barrier {
			markBarrier.Hit()
			return
		}
		if l.released.bytes+r.bytes > int64(l.env.Config().Limits.RunAheadBytes) {
			markRunAheadFull.Hit()
			return
		}
		l.released.count++
		l.released.bytes += r.bytes
		l.entries.append(r.batch.Entries)
		l.deliver(r.takeStorageResponse())
	}
}

// pending returns the i-th oldest request that is not complete.
func (l *Log) pending(i int) *appendRequest {
	if i < len(l.inFlight) {
		return &l.inFlight[i]
	}
	return &l.queue[i-len(l.inFlight)]
}

// takeStorageResponse removes the MsgStorageAppendResp from the responses, and returns it. Raft
// puts it last.
func (r *appendRequest) takeStorageResponse() []*raftpb.Message {
	n := len(r.responses) - 1
	if n < 0 || r.responses[n].GetType() != raftpb.MsgStorageAppendResp {
		return nil
	}
	taken := r.responses[n:]
	r.responses = r.responses[:n]
	return taken
}

// hasBarrier reports whether one of the entries must be durable here before it is applied. A
// membership change determines a restarted member's voters, and a format upgrade changes its other
// files.
func (l *Log) hasBarrier(entries []*raftpb.Entry) bool {
	return slices.ContainsFunc(entries, func(e *raftpb.Entry) bool {
		return e.GetType() != raftpb.EntryNormal ||
			logentry.Needs(e.GetData()) > l.env.Machine().Format()
	})
}

// SyncedIndex returns the index up to which the current log is durable. The applied index may be
// higher.
func (l *Log) SyncedIndex() uint64 { return l.synced }

// AfterEntrySync calls done once the applied entry at index is durable, at once if it already is.
// Code that reads applied entries from the WAL, or writes the applied state to disk, must wait for
// that.
func (l *Log) AfterEntrySync(index uint64, done func()) {
	if index <= l.synced {
		done()
		return
	}
	l.AfterSync(done)
}

// advanceSynced recomputes the synced index after a write. Pending requests may replace durable
// entries.
func (l *Log) advanceSynced() {
	l.synced = l.durableLast
	for i := range l.queue {
		l.lowerSynced(l.queue[i].batch.Entries)
	}
}

// lowerSynced excludes pending entries from the synced index.
func (l *Log) lowerSynced(entries []*raftpb.Entry) {
	if len(entries) > 0 {
		l.synced = min(l.synced, entries[0].GetIndex()-1)
	}
}
