package raftlog

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
)

// ErrLogMissing is wrapped by the error of Read if the member has run before, but its WAL has no
// segments. Nothing on disk was changed.
var ErrLogMissing = errors.New("the WAL of this member is missing")

// Read reads the WAL, and checks it against the durable watermark and the other evidence of earlier
// runs. fits is wal.Options.Fits. Read blocks, and changes nothing on disk.
func Read(config *core.Config, ports *Ports, fits func(bytes int64) error) (*wal.Opened, error) {
	watermark, err := wal.ReadWatermark(ports.SnapshotDisk)
	if err != nil {
		return nil, fmt.Errorf("open the WAL: %w", err)
	}
	found, err := wal.Read(ports.WALDisk, config.Identity(), wal.Options{
		SegmentBytes: config.SegmentBytes,
		Watermark:    watermark,
		Fits:         fits,
		ReadBytes:    int64(config.Limits.LogReadBytes),
		ScanBytes:    int64(config.Limits.LogScanBytes),
	})
	if err != nil {
		return nil, fmt.Errorf("open the WAL: %w", err)
	}
	if err := checkMissingWAL(config, ports.SnapshotDisk, found.Recovered(),
		watermark); err != nil {
		return nil, errors.Join(err, found.Close())
	}
	return found, nil
}

// Recover loads the result of Read into memory. from is the snapshot that the entries follow, or
// zero.
func (l *Log) Recover(r *wal.Recovered, from core.SavedSnapshot) {
	l.entries.hardState = r.HardState
	if r.Snapshot != nil {
		l.InstallSnapshot(from)
		l.entries.lowerFloor(r.History)
	}
	l.entries.append(r.Entries)
	// The commit index is persisted lazily, but a snapshot holds only committed entries.
	if hs := r.HardState; hs != nil && hs.GetCommit() < from.Index {
		l.entries.hardState = &raftpb.HardState{
			Term:   new(hs.GetTerm()),
			Vote:   new(hs.GetVote()),
			Commit: new(from.Index),
		}
	}
	l.lastIndex = l.entries.last()
	l.durableLast = l.lastIndex
	l.synced = l.lastIndex
	l.lastTerm = l.entries.base.term
	l.advanceLast(r.Entries)
}

// Open opens the recovered WAL for writing. It blocks.
func (l *Log) Open(found *wal.Opened) error {
	recovered := found.Recovered()
	log, err := found.Begin()
	if err != nil {
		return fmt.Errorf("open the WAL: %w", err)
	}
	if recovered.CutBytes > 0 {
		l.env.Log(port.Warn, "discarded the torn tail of the WAL: a write that was interrupted",
			"file", recovered.CutAt.File, "offset", recovered.CutAt.Offset,
			"bytes", recovered.CutBytes)
	}
	l.wal = log
	l.hardState = recovered.HardState
	l.durable = recovered.HardState
	l.unsettled = true
	if err := l.openWatermark(log); err != nil {
		return errors.Join(err, log.Close())
	}
	return nil
}

// Abort closes the files that Close has left open, as the member has failed or was not stopped
// gracefully. It writes nothing. All lanes must have ended. It blocks.
func (l *Log) Abort() (err error) {
	if l.watermark.file != nil {
		err = l.watermark.file.Close()
	}
	if l.wal != nil {
		err = errors.Join(err, l.wal.Abort())
	}
	return err
}

// Bootstrap queues the first entries and hard state of an empty log, and calls done when they are
// durable. A nonzero incarnation replaces the WAL's.
func (l *Log) Bootstrap(
	hs *raftpb.HardState, entries []*raftpb.Entry, incarnation uint64, done func(),
) {
	l.hardState = hs
	l.advanceLast(entries)
	l.enqueue(appendRequest{
		batch:   wal.Batch{Entries: entries, Incarnation: incarnation},
		barrier: true,
		done: func() {
			l.entries.hardState = hs
			done()
		},
	})
}

// checkMissingWAL returns ErrLogMissing if there is no WAL although the member has run before. It
// must not start empty, since it would forget its votes and the entries that it acknowledged.
func checkMissingWAL(
	config *core.Config, disk port.Disk, r *wal.Recovered, watermark *wal.Watermark,
) error {
	if !r.None {
		return nil
	}
	if watermark != nil && watermark.Seq > 0 {
		return fmt.Errorf("%w: no segment found, although it was written up to entry %d (segment "+
			"%d, incarnation %d)", ErrLogMissing, watermark.Last, watermark.Seq,
			watermark.Incarnation)
	}
	snapshots, err := snapshot.List(disk)
	if err != nil {
		return err
	}
	if n := len(snapshots); n > 0 {
		return fmt.Errorf("%w: no segment found, although snapshot %s exists",
			ErrLogMissing, snapshots[n-1].Name)
	}
	if config.HasRun {
		return fmt.Errorf("%w: no segment found, although the member was started before",
			ErrLogMissing)
	}
	return nil
}
