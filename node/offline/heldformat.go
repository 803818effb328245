package offline

import (
	"fmt"
	"io"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage"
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
	if _, err := r.checkOrDropLost(false); err != nil {
		return wal.Batch{}, fmt.Errorf("%w. A forced start in a held format copies all values. To "+
			"go on without these, see docs/offline.md#lost-values", err)
	}
	disk := r.ports.SnapshotDisk
	err := r.copyTo(r.config, disk, func(content io.Reader, files *values.Files) error {
		_, err := storage.WriteSnapshot(&r.config, disk, at, content, files)
		return err
	})
	if err != nil {
		return wal.Batch{}, fmt.Errorf("write a snapshot: %w", err)
	}
	return wal.Batch{Snapshot: &at, HardState: hardState}, nil
}
