package boot

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// These end a message with the runbook for its advice.
const (
	seeReplace = " (see docs/disaster-recovery.md#replace-a-member)"
	seeAdd     = " (see docs/maintenance.md#add-a-member)"
)

// restore says what to do when data is gone. That depends on who has it, too: the flags name other
// members, or the data itself does.
func (s *Start) restore() string {
	left := s.data().ReadIntact()
	switch {
	case s.ForceNewCluster && !s.Machine.Exists(s.notePath(forcedName)): // the others are lost. (Later, the flag was forgotten.)
		return "go on with what is left. " + left.Say()
	case !s.othersNamed() && len(left.Others()) == 0:
		return "go on with what is left: this member is the only one of its cluster, as far as can be " +
			"read. Only if it has no peers may you put back a copy of both directories instead, made " +
			"while it was stopped; later writes are then lost. " + left.Say()
	}
	text := "start with --repair-from-peers" + s.command()
	if !s.othersNamed() { // it has founded the cluster alone
		text += ", and with --initial-cluster=" + left.InitialCluster(s.Name) + ", which names whom to ask"
	}
	text += ": a new member then takes the place of this one and gets the data from the others, which must be a majority. " +
		"Do not start it with empty directories or from an older copy: the cluster could lose " +
		"writes that this member has acknowledged" + seeReplace
	if left.HasKeys() {
		text += ". Only where the others are lost for good: " + left.Say()
	}
	return text
}

// othersNamed says whether --initial-cluster names other members.
func (s *Start) othersNamed() bool {
	_, names, err := parseCluster(s.InitialCluster)
	return err != nil || len(names) > 1
}

// Healing is Flags.RepairCommand where there is anybody to get the data from.
func (s *Start) Healing() string {
	if !s.othersNamed() {
		return ""
	}
	return s.RepairCommand
}

// command is the command for a repair, as a part of a sentence.
func (f *Flags) command() string {
	if f.RepairCommand == "" {
		return ""
	}
	return " (`" + f.RepairCommand + "`)"
}

// WaysOn adds what the operator can do to the error of a member that refuses to start. The node
// that refuses knows its files, but not where they are.
func (s *Start) WaysOn(err error) error {
	dirs := fmt.Sprintf("log in %s, snapshots in %s; nothing was changed", s.Dir.LogPath(), s.Dir.SnapshotPath())
	switch {
	case errors.Is(err, node.ErrLogMissing):
		was := s.Dir.LogWas()
		if was == "" {
			was = "the same place"
		}
		return fmt.Errorf("%w (%s). When the member last ran, its log was in %s. If that is on a disk of its own, mount it; if the log was moved, "+
			"start with the --wal-dir where it is now; if it is lost, %s", err, dirs, was, s.restore())
	case offline.EndsEarly(err):
		return fmt.Errorf("%w (%s). Copies that were made while the member ran look like this: their files are of different moments. Else the disk has lost what came after. "+
			"If the files it last ran with are elsewhere, put them in place; else %s", err, dirs, s.restore())
	case damaged(s.Machine, err):
		return fmt.Errorf("%w (%s). The disk, or who copied these files, can't be trusted. If the files it last ran with are elsewhere, put them in place; else %s", err, dirs, s.restore())
	case errors.Is(err, node.ErrDiffers):
		return fmt.Errorf("%w. Its data is kept (%s), but nothing that rests on it can be trusted. Look for faults of the memory or the disk. Then start with --repair-from-peers%s: a new member takes the place of "+
			"this one, and gets the data from the others"+seeReplace+". To start with this data all the same, remove the file %s", err, dirs, s.command(), s.notePath(offline.CorruptName))
	case errors.Is(err, wal.ErrIdentity):
		text := "Start with the --data-dir and --wal-dir that belong together"
		if !s.known && s.othersNamed() {
			text += ". If the data directory that belongs to this log is lost, move the log away, too, and start with --repair-from-peers" + s.command() + seeReplace
		}
		return fmt.Errorf("%w (%s). %s", err, dirs, text)
	case errors.Is(err, port.ErrNoSpace):
		return fmt.Errorf("%w. The disk is full: make room on it, or give a --data-dir or --wal-dir on a larger one", err)
	}
	return err
}

// Ended adds what the operator can do to the error with which a running member has ended.
func (s *Start) Ended(err error) error {
	switch {
	case !errors.Is(err, node.ErrRemoved) || !s.othersNamed():
		return err
	case hasBegun(s.Machine.Disk(s.Dir.LogPath())):
		return fmt.Errorf("%w. To have it there again, add it as a new one (`detcdctl member add`), and start it with an empty data directory and --initial-cluster-state=existing"+seeAdd, err)
	}
	// The flags name the member that was here at first. Another one has taken its place since.
	return fmt.Errorf("%w. But its disk was empty as it started. Put its data directory back, if there is one; where the data is lost, start it with --repair-from-peers%s"+seeReplace, err, s.command())
}
