package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
)

// Only a peer can detect that a member's disk is wrongly empty or old. That peer may be down at the
// next start, and the member would then vote or bootstrap a second cluster. So the verdict is kept
// in the data directory, and refuses every start until the data is replaced.

const verdictHeader = "cluster %x\nmember %x\nempty %t\n"

// verdict records that a member's disk lacks data which the member once had.
type verdict struct {
	cluster uint64
	member  port.MemberID
	empty   bool   // the WAL was empty; otherwise it was an old copy
	reason  string // the evidence and the advice
}

func (v *verdict) Error() string { return v.reason }

// Unwrap lets callers treat the refusal as they treated the original failure.
func (v *verdict) Unwrap() error {
	if v.empty {
		return membership.ErrBootstrapped
	}
	return core.ErrStaleData
}

// verdictPath is inside member/ in every layout, so that the verdict moves with its data.
func (s *Start) verdictPath() string {
	return filepath.Join(s.Dir.Path(), datadir.MemberName, datadir.StaleName)
}

// RecordFailure persists why the running member failed, if that proves its own disk stale. Other
// failures are not recorded, as a restart may fix them.
func (s *Start) RecordFailure(failure error) error {
	v := verdict{cluster: s.openedAs.Cluster, member: s.openedAs.Self}
	switch {
	case errors.Is(failure, core.ErrStaleData):
	case errors.Is(failure, membership.ErrBootstrapped):
		v.empty = true
	case !errors.Is(failure, membership.ErrRemoved) || s.readsData():
		return nil
	case len(s.openedAs.InitialMembers) > 1:
		v.empty = true // the flags name a member that has been replaced since
	case s.RepairFromPeers:
		v.empty = true // the next start may join as the member that was added in its place
	default:
		return nil
	}
	v.reason = s.ExplainHalt(failure).Error()
	return s.writeVerdict(v)
}

// recordLoss persists that peers know the member which a repair is about to replace, if its WAL is
// empty. The repair may wait for a quorum, and be interrupted. Damage proves no loss, as the member
// may never have had an entry, and it refuses the next start by itself.
func (s *Start) recordLoss(cluster uint64, old port.MemberID, damage error) error {
	if damage != nil {
		return nil
	}
	if empty, err := s.readsEmpty(); !empty {
		return err
	}
	reason := fmt.Sprintf("member %x %v, and its data is missing. Put its data directory back, or "+
		"start it with --repair-from-peers while a quorum of its cluster runs"+seeReplace,
		uint64(old), membership.ErrBootstrapped)
	return s.writeVerdict(verdict{cluster: cluster, member: old, empty: true, reason: reason})
}

// emptyWAL returns false if in doubt.
func (s *Start) emptyWAL() bool { return !walHasData(s.FileSystem.Disk(s.Dir.LogPath())) }

// readsData returns false if in doubt. A verdict on an empty WAL does not apply to one with data.
func (s *Start) readsData() bool {
	hasData, err := inspectWAL(s.FileSystem.Disk(s.Dir.LogPath()))
	return hasData && err == nil
}

// readsEmpty is emptyWAL for a repair. It returns the errors that are neither damage nor another
// member's or build's WAL, as the repair cannot decide without that read.
func (s *Start) readsEmpty() (bool, error) {
	hasData, err := inspectWAL(s.FileSystem.Disk(s.Dir.LogPath()))
	if err == nil || isDamage(s.FileSystem, err) || errors.Is(err, wal.ErrIdentity) ||
		errors.Is(err, wal.ErrFormat) {
		return !hasData, nil
	}
	return false, fmt.Errorf("read the WAL in %s: %w", s.Dir.LogPath(), err)
}

// refuseEmptyWAL returns refusal unless the WAL certainly has data. A read error must not count as
// data: it may have passed by the time of Open, and the member would then start empty.
func (s *Start) refuseEmptyWAL(refusal func() error) error {
	hasData, err := inspectWAL(s.FileSystem.Disk(s.Dir.LogPath()))
	switch {
	case err != nil:
		return s.WithAdvice(fmt.Errorf("read the WAL: %w", err))
	case hasData:
		return nil
	}
	return refusal()
}

func (s *Start) writeVerdict(v verdict) error {
	text := fmt.Sprintf(verdictHeader, v.cluster, uint64(v.member), v.empty) + v.reason + "\n"
	return datadir.WriteNote(s.FileSystem, s.verdictPath(), text)
}

func (s *Start) readVerdict() (*verdict, error) {
	return readVerdictAt(s.FileSystem, s.verdictPath())
}

func readVerdictAt(m FileSystem, path string) (*verdict, error) {
	text, err := datadir.ReadNote(m, path)
	if err != nil {
		return nil, err
	}
	v := &verdict{}
	if _, err := fmt.Sscanf(text, verdictHeader, &v.cluster, &v.member, &v.empty); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	header := fmt.Sprintf(verdictHeader, v.cluster, uint64(v.member), v.empty)
	v.reason = strings.TrimSpace(strings.TrimPrefix(text, header))
	return v, nil
}

// enforceVerdict refuses the start if an earlier one found this data stale. A verdict on data that
// seems replaced stays until Open succeeds: the WAL may just be unreadable, or another member's.
func (s *Start) enforceVerdict(ident Identity) error {
	v, err := s.readVerdict()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("an earlier start found this member's data stale, and its record can't be "+
			"read: %w. Move the data directory away, and replace the member"+seeReplace, err)
	}
	sameMember := ident.Self == v.member && ident.Cluster == v.cluster
	switch {
	case v.empty && (sameMember || len(ident.InitialMembers) > 0):
		return s.refuseEmptyWAL(func() error {
			return fmt.Errorf("%w. An earlier start recorded this. If the quorum is lost for good, "+
				"see docs/disaster-recovery.md#recover-from-quorum-loss. %s", v, s.markerAdvice())
		})
	case v.empty || !sameMember:
		return nil
	case s.forceIgnored():
		return fmt.Errorf("%w. An earlier start recorded this in %s. %s", v, s.verdictPath(),
			forceAgainAdvice)
	case s.ForceNewCluster:
		return nil // forceNewCluster clears the verdict once no peer relies on this member
	}
	return fmt.Errorf("%w. An earlier start recorded this in %s. If the other members are lost "+
		"for good, see docs/disaster-recovery.md#recover-from-quorum-loss", v, s.verdictPath())
}

func (s *Start) clearVerdict() error {
	if !s.FileSystem.Exists(s.verdictPath()) {
		return nil
	}
	return s.FileSystem.Remove(s.verdictPath())
}
