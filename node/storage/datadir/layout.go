package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// The earliest builds kept the metadata files beside member/. Dir.Upgrade writes copies, then
// member/FORMAT, and only then removes the originals. So one set is complete after any crash: the
// old one, until member/FORMAT exists.

// layout is the result of readLayout.
type layout struct {
	format formatFile
	// isNew is set if no member was here, or its files were removed.
	isNew bool
	// legacy is set if the metadata files are beside member/.
	legacy bool
	// hasFormat is set if the authoritative FORMAT exists.
	hasFormat bool
	// topLevelCurrent is set if member/ has a matching FORMAT beside it, and no metadata files.
	topLevelCurrent bool
}

// legacyMetadataNames are the metadata files that earlier builds keep beside member/.
var legacyMetadataNames = []string{"IDENTITY", "REPAIR", "FORCED", "CORRUPT", "DISCOVERED"}

// readLayout inspects a data directory. ignoreTopLevel is Options.IgnoreOldFiles.
func (fsys files) readLayout(path string, ignoreTopLevel bool) (l layout, err error) {
	if err := cmp.Or(fsys.refusePartialSetAside(path), fsys.refuseEtcdDir(path)); err != nil {
		return l, err
	}
	contents, err := fsys.classifyMemberDir(filepath.Join(path, MemberName))
	if err != nil {
		return l, err
	}
	if ignoreTopLevel && contents <= memberDirEmpty {
		return layout{isNew: true}, nil
	}
	inner, hasInner, err := fsys.readFormat(filepath.Join(path, MemberName))
	if err != nil {
		return l, err
	}
	outer, hasOuter, err := fsys.readFormat(path)
	if hasInner {
		// The files beside member/ are a copy, or another member's if this one was moved here.
		return layout{format: inner, hasFormat: true, topLevelCurrent: err == nil && hasOuter && outer == inner && !fsys.hasMetadata(path)}, nil
	}
	if err != nil {
		return l, err
	}
	// In the earliest directories only IDENTITY shows that a member has run.
	hasRun := outer.HasRun || !outer.Recorded && fsys.Exists(filepath.Join(path, legacyMetadataNames[0]))
	member := filepath.Join(path, MemberName)
	switch {
	case contents != memberDirUsed && !hasOuter && fsys.Exists(filepath.Join(member, snapName, databaseName)) &&
		!fsys.Exists(filepath.Join(member, LockName)): // a first start writes the guard after these
		return l, fmt.Errorf("%s: %w: its member/snap/db was copied from a detcd data directory, "+
			"where it is a placeholder without data. Restore a backup made with `snapshot save`, "+
			"or remove %s to start empty (see docs/backup-restore.md#restore-from-a-snapshot-file)",
			path, ErrFormat, member)
	case hasOuter && outer.Number == legacyFormat && !(contents == memberDirMissing && hasRun && outer.WAL == walInside):
		return layout{format: outer, legacy: true, hasFormat: true}, nil
	case contents == memberDirMissing && !(hasOuter && hasRun && outer.WAL == walOutside), contents != memberDirUsed && !hasOuter:
		return layout{isNew: true}, nil
	case hasOuter: // member/ lost its FORMAT, or all its files, as when its disk is not mounted
		return layout{format: outer}, nil
	}
	// Only member/ was copied, or FORMAT was lost.
	l.format = formatFile{Number: memberDirFormat, Recorded: true, HasRun: true}
	if fsys.hasWAL(filepath.Join(path, MemberName, "wal")) {
		l.format.WAL = walInside
	}
	l.legacy = fsys.Exists(filepath.Join(path, legacyMetadataNames[0])) && !fsys.Exists(filepath.Join(path, MemberName, legacyMetadataNames[0]))
	if l.legacy {
		l.format.Number = legacyFormat
	}
	return l, nil
}

// The results of classifyMemberDir.
const (
	memberDirMissing = iota // there is no member/
	memberDirEmpty          // only the files that Open creates
	memberDirForeign        // only files that are not detcd's
	memberDirUsed           // a member's data
)

func (fsys files) classifyMemberDir(member string) (contents int, err error) {
	entries, err := fsys.List(member)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return memberDirMissing, nil
	case err != nil:
		return memberDirMissing, err
	}
	contents = memberDirEmpty
	for _, e := range entries {
		name := e.Name
		switch {
		case name == LogName || name == SnapshotName:
			// An operator or a mount may have created the directory.
			inner, err := fsys.List(filepath.Join(member, name))
			if err != nil || len(inner) > 1 || len(inner) == 1 && inner[0].Name != "lost+found" {
				return memberDirUsed, nil
			}
			if len(inner) > 0 {
				contents = memberDirForeign
			}
		case name == exchangeName && !fsys.Exists(filepath.Join(member, name, readyName)):
			// Staged data counts only once it is complete.
		case name == exchangeName || slices.Contains(legacyMetadataNames, name):
			return memberDirUsed, nil
		case name != LockName && name != FormatName && name != snapName && name != StaleName &&
			name != RecoveriesName && !strings.HasSuffix(name, ".tmp"):
			contents = memberDirForeign
		}
	}
	return contents, nil
}

// resetTopLevel writes a copy of FORMAT beside member/, and removes the metadata files there.
func (d *Dir) resetTopLevel(f formatFile) error {
	if err := d.files.writeFormat(d.path, f); err != nil {
		return err
	}
	for _, name := range legacyMetadataNames {
		if err := d.files.Remove(filepath.Join(d.path, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// copyMetadata copies the metadata files of the legacy layout into member/. IDENTITY is last: where
// FORMAT was lost, it shows that the copies are complete.
func (d *Dir) copyMetadata() error {
	for _, name := range slices.Backward(legacyMetadataNames) {
		text, err := d.files.Read(filepath.Join(d.path, name))
		to := filepath.Join(d.memberDir(), name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			if err = d.files.Remove(to); errors.Is(err, fs.ErrNotExist) {
				err = nil
			}
		case err == nil:
			stripped, _ := stripChecksum(text)
			err = WriteNote(d.files, to, stripped)
		}
		if err != nil {
			return fmt.Errorf("move %s to %s: %w", filepath.Join(d.path, name), to, err)
		}
	}
	return nil
}

// CheckMemberDir returns an error if path is not a member's data directory.
func CheckMemberDir(fsys Files, path string) error {
	l, err := files{fsys}.readLayout(path, false)
	if err == nil && l.isNew {
		return fmt.Errorf("no detcd data directory at %s: %w", path, fs.ErrNotExist)
	}
	return nil // Open reports any other error
}

// Vacant reports whether a directory can receive a member's data. It ignores files beside member/.
func Vacant(fsys Files, path string) bool {
	contents, err := files{fsys}.classifyMemberDir(filepath.Join(path, MemberName))
	return err == nil && contents <= memberDirEmpty && !(files{fsys}).hasEtcdFiles(path)
}

// FindNotes returns the directory of a member's metadata files, given its data directory.
func FindNotes(fsys Files, path string) string {
	if l, err := (files{fsys}).readLayout(path, false); err == nil && l.legacy {
		return path
	}
	return filepath.Join(path, MemberName)
}

// NestedName is the subdirectory of its Dir in which package embed creates a data directory.
const NestedName = "detcd"

// HoldsMember reports whether path has the data of a detcd or etcd member, or shows that it once
// had. Unlike CheckMemberDir, it ignores another program's files, and those of a failed first
// start.
func HoldsMember(base Files, path string) bool {
	fsys := files{base}
	member := filepath.Join(path, MemberName)
	contents, err := fsys.classifyMemberDir(member)
	if errors.Is(err, fs.ErrPermission) || contents == memberDirUsed {
		return true
	}
	l, err := fsys.readLayout(path, false)
	if err != nil {
		return fsys.hasDetcdFiles(path) || fsys.Exists(filepath.Join(member, snapName))
	}
	return l.format.HasRun || l.legacy || fsys.Exists(filepath.Join(member, StaleName))
}
