package offline

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A gap needs format.Gaps, which would end a hold of the format, and with it the rollback. So a
// cluster that holds an older format skips revisions by a bump and a compaction instead.

// HeldFormatWarning is shown for DataSummary.CompactedAt.
const HeldFormatWarning = "the data format is held for a rollback, so skipping revisions has " +
	"compacted the revision history"

// holdsOlderFormat reports whether a cluster can roll back to a build without gaps. A shadow skips
// no revisions.
func holdsOlderFormat(m *statemachine.Machine) bool {
	return m.Downgrade().Enabled && m.Format() >= format.Floor && m.Format() < format.Gaps &&
		format.Newest >= format.Gaps && !m.Following().Phase.Follows()
}

// forceInHeldFormat is applyMemberChanges for a held format, in which no entry bumps the revision.
// It writes the result as a snapshot, which the returned batch installs like one from a leader.
func (r *replayedMember) forceInHeldFormat(
	changes []logentry.MemberChange, first int64,
) (wal.Batch, error) {
	self := uint64(r.config.ID)
	hardState := r.applyMemberChanges(self, changes, logentry.Gap{}).HardState
	at := wal.SnapshotMark{Index: hardState.GetCommit() + 1, Term: hardState.GetTerm(),
		ConfState: core.EncodeConfState(&raftpb.ConfState{Voters: []uint64{self}})}
	hardState.Commit = new(at.Index)
	r.machine.ApplyNothing(at.Index, at.Term)
	r.machine.SetConfState(at.ConfState)
	r.machine.SkipRevisions(first - r.machine.Revision())
	_, err := r.checkOrDropLost(false)
	if _, lost := errors.AsType[*LostError](err); lost {
		err = fmt.Errorf("%w. A forced start in a held format copies all values. To "+
			"go on without these, see docs/offline.md#lost-values", err)
	}
	if err == nil {
		err = r.removeCopy(at) // of an attempt that was killed
	}
	if err != nil {
		return wal.Batch{}, err
	}
	disk := r.ports.SnapshotDisk
	err = r.copyTo(r.config, disk, func(content io.Reader, files *values.Files) error {
		_, err := storage.WriteSnapshot(&r.config, disk, at, content, files)
		return err
	})
	if err != nil {
		return wal.Batch{}, fmt.Errorf("write a snapshot: %w", errors.Join(err, r.removeCopy(at)))
	}
	return wal.Batch{Snapshot: &at, HardState: hardState}, nil
}

// removeCopy removes the snapshot at a mark that the WAL does not record, and the value files that
// no other snapshot references. Otherwise a crash loop would fill the disk.
func (r *replayedMember) removeCopy(at wal.SnapshotMark) error {
	disk := r.ports.SnapshotDisk
	all, err := snapshot.List(disk)
	if err != nil {
		return err
	}
	var referenced []uint32
	for _, s := range all {
		if s.Index == at.Index && s.Term == at.Term {
			if err := errors.Join(disk.Remove(s.Name), disk.SyncDir()); err != nil {
				return err
			}
			continue
		}
		numbers, err := snapshot.Files(disk, s.Index, s.Term, r.config.KnownFormat)
		if err != nil {
			return nil // a damaged snapshot may reference any file
		}
		referenced = append(referenced, numbers...)
	}
	files, err := storage.OpenValues(r.config, disk)
	if err != nil {
		return err
	}
	for _, file := range files.List() {
		if !slices.Contains(referenced, file.Number) {
			err = errors.Join(err, files.Remove(file.Number))
		}
	}
	return errors.Join(err, files.Close())
}
