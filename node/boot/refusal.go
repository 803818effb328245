package boot

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/wal"
)

// These end a message with the runbook for its advice.
const (
	seeReplace = " (see docs/disaster-recovery.md#replace-a-member)"
	seeAdd     = " (see docs/maintenance.md#add-a-member)"
)

// recoveryAdvice returns the advice for lost data. It depends on whether the flags or the remaining
// data name other members.
func (s *Start) recoveryAdvice() string {
	intact := s.data().ReadSalvageable()
	switch {
	case s.ForceNewCluster && !s.forceIgnored():
		// the peers are lost; an ignored flag is only a leftover
		return "salvage the remaining data. " + intact.Advice()
	case !s.hasInitialPeers() && len(intact.Others()) == 0:
		return "salvage the remaining data: according to the readable data, this is a " +
			"single-member cluster. Only if it has no peers may you put back a copy of both " +
			"directories instead, made while it was stopped; later writes are then lost. " + intact.Advice()
	}
	text := "start with --repair-from-peers" + s.repairCommandHint()
	if !s.hasInitialPeers() { // it bootstrapped as a single member
		text += ", and with --initial-cluster=" + intact.InitialCluster(s.Name) +
			" as the peers to contact (set that in the configuration file, if it has one)"
	}
	text += ": a new member then replaces this one and replicates the data from its peers, which " +
		"must have quorum. Do not start it with empty directories or from an older copy: the " +
		"cluster could lose writes that this member has acknowledged" + seeReplace
	if intact.HasKeys() {
		text += ". Only if the other members are permanently lost: " + intact.Advice()
	}
	return text
}

// hasInitialPeers reports whether --initial-cluster names other members.
func (s *Start) hasInitialPeers() bool {
	_, names, err := parseCluster(s.InitialCluster)
	return err != nil || len(names) > 1
}

// RepairAdvice returns Flags.RepairCommand, or "" if there are no peers to repair from.
func (s *Start) RepairAdvice() string {
	if !s.hasInitialPeers() {
		return ""
	}
	return s.RepairCommand
}

// repairCommandHint formats RepairCommand for use in a sentence.
func (f *Flags) repairCommandHint() string {
	if f.RepairCommand == "" {
		return ""
	}
	return " (`" + f.RepairCommand + "`)"
}

// WithAdvice adds recovery advice to the error of a refused start. Package node cannot, as it does
// not know the paths of its files.
func (s *Start) WithAdvice(err error) error {
	dirs := fmt.Sprintf("WAL in %s, snapshots in %s; nothing was changed", s.Dir.LogPath(), s.Dir.SnapshotPath())
	switch {
	case errors.Is(err, raftlog.ErrLogMissing):
		lastWALPath := s.Dir.LastWALLocation()
		if lastWALPath == "" {
			lastWALPath = "the same place"
		}
		advice := s.recoveryAdvice()
		if s.onlyMarkers() {
			advice += ". " + s.markerAdvice()
		} else if s.JoinExisting {
			advice += ". If it was removed and added again, its snapshots are in the way: move " +
				s.DataDir + " away"
		}
		return fmt.Errorf("%w (%s). When the member last ran, its WAL was in %s. If that is a "+
			"separate disk, mount it; if the WAL was moved, set --wal-dir to its new location; "+
			"if it is lost, %s", err, dirs, lastWALPath, advice)
	case offline.IsShortWAL(err):
		return fmt.Errorf("%w (%s). Either this is a torn copy, made while the member was "+
			"running, or the disk lost the latest writes. If the files it last ran with are "+
			"elsewhere, put them in place; otherwise %s", err, dirs, s.recoveryAdvice())
	case errors.Is(err, identity.ErrMissing):
		return fmt.Errorf("%w (%s). If the other members have a quorum, move the %s away, and "+
			"start with --repair-from-peers%s"+seeReplace+". Otherwise, or for a single member, see "+
			"docs/disaster-recovery.md#recover-from-quorum-loss", err, dirs, s.dirsToClear(), s.repairCommandHint())
	case isDamage(s.FileSystem, err):
		return fmt.Errorf("%w (%s). The disk, or the tool that copied these files, is "+
			"unreliable. If the files it last ran with are elsewhere, put them in place; "+
			"otherwise %s", err, dirs, s.recoveryAdvice())
	case errors.Is(err, integrity.ErrDiffers):
		return fmt.Errorf("%w. Its data is kept (%s), but cannot be trusted. Check for memory or "+
			"disk faults. Then start with --repair-from-peers%s: a new member replaces this one "+
			"and replicates the data from its peers"+seeReplace+". To start with this data anyway, remove the file %s", err, dirs, s.repairCommandHint(), s.metadataPath(offline.CorruptName))
	case errors.Is(err, wal.ErrIdentity):
		text := "Start with the --data-dir and --wal-dir of the same member"
		if !s.identityKnown && s.hasInitialPeers() {
			text += ". If the data directory of this WAL is lost, move the WAL away too, and " +
				"start with --repair-from-peers" + s.repairCommandHint() + seeReplace
		}
		if s.onlyMarkers() {
			text += ". " + s.markerAdvice()
		}
		return fmt.Errorf("%w (%s). %s", err, dirs, text)
	case errors.Is(err, port.ErrNoSpace):
		return fmt.Errorf("%w. The disk is full: free disk space, or put --data-dir or --wal-dir "+
			"on a larger disk", err)
	}
	return err
}

// ExplainHalt adds recovery advice to the error that halted a running member.
func (s *Start) ExplainHalt(err error) error {
	dataLost := errors.Is(err, membership.ErrBootstrapped) || errors.Is(err, core.ErrStaleData)
	switch {
	case dataLost && !s.hasInitialPeers():
		return fmt.Errorf("%w. To rejoin, it also needs an --initial-cluster that lists all "+
			"members", err)
	case !errors.Is(err, membership.ErrRemoved) || !s.hasInitialPeers():
		return err
	case walHasData(s.FileSystem.Disk(s.Dir.LogPath())):
		return fmt.Errorf("%w. To rejoin, add it as a new member (`detcdctl member add`), and "+
			"start it with an empty data directory and --initial-cluster-state=existing"+seeAdd, err)
	}
	// The flags name the original member, which has since been replaced.
	return fmt.Errorf("%w. But its disk was empty as it started. Put its data directory back, if there is one; where the data is lost, start it with --repair-from-peers%s"+seeReplace, err, s.repairCommandHint())
}
