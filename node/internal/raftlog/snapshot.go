package raftlog

import (
	"slices"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/wal"
)

// Snapshot returns the latest snapshot that the WAL records. A restart begins from it.
func (w *Log) Snapshot() core.SavedSnapshot { return w.marked }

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

// Installing says whether a received snapshot waits for the log to record it.
func (w *Log) Installing() bool {
	installs := func(r appendRequest) bool { return r.install != nil }
	return slices.ContainsFunc(w.underWay, installs) || slices.ContainsFunc(w.queue, installs)
}

// InstallSnapshot replaces all entries by a snapshot that the WAL has recorded.
func (w *Log) InstallSnapshot(s core.SavedSnapshot) {
	w.entries.reset(s.Index, s.Term)
	w.marked = s
}

// SnapshotRewritten records the size of the latest snapshot after it was rewritten in place.
func (w *Log) SnapshotRewritten(bytes int64) { w.marked.Bytes = bytes }
