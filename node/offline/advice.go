package offline

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/internal/shellword"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file describes the salvageable data of a directory that startup rejects, and the `detcdutl
// restore` command that copies it to a new directory.

// IsShortWAL reports whether err means that the WAL is valid, but ends before its watermark.
func IsShortWAL(err error) bool {
	var c *wal.CorruptError
	return errors.As(err, &c) && c.Short
}

// Salvageable is the salvageable part of a damaged data directory.
type Salvageable struct {
	data    *Data
	salvage *Salvage // nil if nothing can be salvaged
}

// ReadSalvageable reads the salvageable data.
func (d *Data) ReadSalvageable() *Salvageable {
	salvage, err := ReadIntact(core.Config{Limits: d.Limits}, d.ports())
	if err != nil {
		return &Salvageable{data: d}
	}
	salvage.Close()
	return &Salvageable{d, salvage}
}

// HasKeys reports whether any write can be salvaged.
func (i *Salvageable) HasKeys() bool { return i.salvage != nil && i.salvage.Revision > 1 }

// Others returns all members except the data's owner.
func (i *Salvageable) Others() []logentry.MemberInfo {
	if i.salvage == nil {
		return nil
	}
	return MembersExcept(i.salvage.Members, uint64(i.salvage.Member))
}

// InitialCluster returns the --initial-cluster value for all members. name is the owner's --name.
func (i *Salvageable) InitialCluster(name string) string {
	var entries []string
	for _, m := range i.salvage.Members {
		// an unstarted member has no name; any will do
		memberName := cmp.Or(m.Name, fmt.Sprintf("member-%x", m.ID))
		if m.ID == uint64(i.salvage.Member) {
			memberName = name
		}
		for _, u := range m.PeerURLs {
			entries = append(entries, memberName+"="+u)
		}
	}
	return shellword.Quote(strings.Join(entries, ","))
}

// newDir returns the target directory of restoreCommand.
func (i *Salvageable) newDir() string { return filepath.Clean(i.data.Dir) + ".intact" }

// restoreCommand returns the command that salvages the data.
func (i *Salvageable) restoreCommand() string {
	from := shellword.Quote(i.data.Dir)
	if i.data.LogDir != "" {
		from += " --from-wal-dir " + shellword.Quote(i.data.LogDir)
	}
	drop := ""
	if i.salvage.Loss.Any() {
		drop = " --drop-lost-keys"
	}
	return fmt.Sprintf("`detcdutl restore --from %s --data-dir %s --to-revision %d%s`", from, shellword.Quote(i.newDir()), i.salvage.Revision, drop)
}

// Advice returns recovery advice, to be appended to an error message.
func (i *Salvageable) Advice() string {
	if !i.HasKeys() {
		return "No keys can be salvaged. Restore a backup: `detcdutl snapshot restore FILE " +
			"--data-dir NEW`, or start with --recover " +
			"(see docs/backup-restore.md#restore-from-a-snapshot-file)"
	}
	exception := ""
	if i.salvage.Loss.Any() {
		exception = ", but " + i.salvage.Loss.String()
	}
	return fmt.Sprintf("All data up to revision %d is intact%s. %s creates a new cluster from "+
		"it; then start with --data-dir=%s (see docs/disaster-recovery.md#salvage-a-damaged-member)",
		i.salvage.Revision, exception, i.restoreCommand(), shellword.Quote(i.newDir()))
}

// withDropAdvice adds recovery advice to a LostError.
func withDropAdvice(err error) error {
	if !errors.As(err, new(*LostError)) {
		return err
	}
	return fmt.Errorf("%w. Use another member's data, or rerun with --drop-lost-keys, which "+
		"deletes the keys whose current values are lost and compacts the history that has lost "+
		"values", err)
}

// isMissingFile reports whether err is caused by a missing file.
func isMissingFile(err error) bool {
	return errors.Is(err, port.ErrNotExist) || errors.Is(err, raftlog.ErrLogMissing)
}

// withSalvageAdvice adds recovery advice to an error about damaged or missing data.
func (d *Data) withSalvageAdvice(err error) error {
	if !d.Damaged(err) && !isMissingFile(err) {
		return err
	}
	intact := d.ReadSalvageable()
	if errors.As(err, new(*LostError)) && (intact.salvage == nil || intact.salvage.Loss.Any()) {
		return withDropAdvice(err) // the WAL does not have the values either
	}
	if isMissingFile(err) && !intact.HasKeys() {
		return err // the directory may never have had data
	}
	return fmt.Errorf("%w. %s", err, intact.Advice())
}

// diskWithoutWatermark is a snapshot disk that hides the WAL's watermark file.
type diskWithoutWatermark struct{ port.Disk }

// Open implements port.Disk.
func (d diskWithoutWatermark) Open(name string) (port.File, error) {
	if name == wal.WatermarkName {
		return nil, fmt.Errorf("%s: %w", name, port.ErrNotExist)
	}
	return d.Disk.Open(name)
}

// ShortWAL describes a WAL that ends before its watermark, as in a copy made while the member was
// running. A member refuses to start with it, because acknowledged entries may be missing. It can
// still be read, or used for a new cluster.
type ShortWAL struct {
	Has, Wrote uint64 // last index of the WAL, and of the watermark
}

func (e *ShortWAL) String() string {
	return fmt.Sprintf("The WAL ends with entry %d, but its member had written up to entry %d. "+
		"Either this is a torn copy, made while the member was running, or the disk lost the "+
		"latest writes", e.Has, e.Wrote)
}

// readAllowingShortWAL calls read. If the only problem is that the WAL ends before its watermark,
// it retries with the watermark hidden.
func readAllowingShortWAL(ports node.Ports, read func(node.Ports) error) (*ShortWAL, error) {
	err := read(ports)
	if !IsShortWAL(err) {
		return nil, err
	}
	watermark, checkErr := wal.ReadWatermark(ports.SnapshotDisk)
	if checkErr != nil || watermark == nil {
		return nil, err
	}
	summary, checkErr := wal.Verify(ports.WALDisk)
	if checkErr != nil {
		return nil, err
	}
	// A snapshot of a later term may have replaced the log's tail. The caller offers to salvage it.
	snapshots, checkErr := snapshot.List(ports.SnapshotDisk)
	if checkErr != nil || newestSnapshotEnd(snapshots).Term > summary.End().Term {
		return nil, err
	}
	ports.SnapshotDisk = diskWithoutWatermark{ports.SnapshotDisk}
	if read(ports) != nil {
		return nil, err
	}
	return &ShortWAL{summary.LastIndex, watermark.Last}, nil
}
