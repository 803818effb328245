package raftlog

import (
	"slices"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/wal"
)

// Snapshot returns the latest snapshot that the WAL records. A restart begins from it.
func (l *Log) Snapshot() core.SavedSnapshot { return l.snapshot }

// RecordSnapshot queues the WAL record of a snapshot, whose file must be durable. It calls done
// when the record is durable too.
func (l *Log) RecordSnapshot(snap wal.SnapshotMark, size int64, done func()) {
	l.queue = append(l.queue, appendRequest{
		batch: wal.Batch{Snapshot: &snap},
		done: func() {
			if snap.Index > l.snapshot.Index {
				l.snapshot = core.SavedSnapshot{Index: snap.Index, Term: snap.Term, Bytes: size}
			}
			done()
		},
	})
}

// Installing reports whether a received snapshot waits for the WAL to record it.
func (l *Log) Installing() bool {
	installs := func(r appendRequest) bool { return r.install != nil }
	return slices.ContainsFunc(l.inFlight, installs) || slices.ContainsFunc(l.queue, installs)
}

// InstallSnapshot replaces all entries by a snapshot that the WAL has recorded.
func (l *Log) InstallSnapshot(s core.SavedSnapshot) {
	l.entries.reset(s.Index, s.Term)
	l.snapshot = s
	l.durableLast = s.Index
	l.synced = s.Index
}

// SnapshotRewritten records the size of the latest snapshot after it was rewritten in place.
func (l *Log) SnapshotRewritten(bytes int64) { l.snapshot.Bytes = bytes }
