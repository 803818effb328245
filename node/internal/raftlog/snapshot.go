package raftlog

import (
	"slices"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/wal"
)

// Snapshot returns the latest snapshot that the WAL records. A restart begins from it.
func (w *Log) Snapshot() core.SavedSnapshot { return w.marked }

// RecordSnapshot queues the WAL record of a snapshot, whose file must be durable. It calls done
// when the record is durable too.
func (w *Log) RecordSnapshot(mark wal.SnapshotMark, size int64, done func()) {
	w.queue = append(w.queue, appendRequest{
		batch: wal.Batch{Snapshot: &mark},
		done: func() {
			if mark.Index > w.marked.Index {
				w.marked = core.SavedSnapshot{Index: mark.Index, Term: mark.Term, Bytes: size}
			}
			done()
		},
	})
}

// Installing reports whether a received snapshot waits for the WAL to record it.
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
