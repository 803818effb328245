package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// A directory that an earlier build has used keeps its notes beside member/, so that this build can
// be there again. Gather moves them into member/, once the whole cluster has gone on to a format
// version that the earlier build does not read. It writes copies, then member/FORMAT, and only then
// removes the old ones. So wherever it is cut off, one set is whole: the one beside member/ as long
// as there is no member/FORMAT.

// layout is what examine finds.
type layout struct {
	format formatFile
	// isNew: no member was here, or it was removed.
	isNew bool
	// legacy: the notes are beside member/.
	legacy bool
	// hasFormat: there is the FORMAT that counts.
	hasFormat bool
	// topLevelCurrent: beside member/ is the copy of it that belongs there, and no note.
	topLevelCurrent bool
}

// legacyMetadataNames are the notes that earlier builds have beside member/.
var legacyMetadataNames = []string{"IDENTITY", "REPAIR", "FORCED", "CORRUPT", "DISCOVERED"}

// readLayout looks at a data directory. anew is Options.Anew.
func (fsys files) readLayout(path string, ignoreTopLevel bool) (l layout, err error) {
	if err := fsys.refuseEtcdDir(path); err != nil {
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
		// What lies beside member/ is a copy, or another member's: somebody has moved this one
		// here.
		return layout{format: inner, hasFormat: true, topLevelCurrent: err == nil && hasOuter && outer == inner && !fsys.hasMetadata(path)}, nil
	}
	if err != nil {
		return l, err
	}
	// In the earliest directories only IDENTITY tells that a member has lived there.
	hasRun := outer.Lived || !outer.Recorded && fsys.Exists(filepath.Join(path, legacyMetadataNames[0]))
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
	case hasOuter: // member/ lost its FORMAT, or all it had, as when its disk is not mounted
		return layout{format: outer}, nil
	}
	// Somebody has copied nothing but member/, or FORMAT was lost.
	l.format = formatFile{Number: memberDirFormat, Recorded: true, Lived: true}
	if fsys.hasWAL(filepath.Join(path, MemberName, "wal")) {
		l.format.WAL = walInside
	}
	if l.legacy = fsys.Exists(filepath.Join(path, legacyMetadataNames[0])) && !fsys.Exists(filepath.Join(path, MemberName, legacyMetadataNames[0])); l.legacy {
		l.format.Number = legacyFormat
	}
	return l, nil
}

// What member/ holds.
const (
	memberDirMissing = iota // there is no member/
	memberDirEmpty          // nothing but what OpenDir makes
	memberDirForeign        // nothing that is detcd's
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
		case name == exchangeName || slices.Contains(legacyMetadataNames, name):
			return memberDirUsed, nil
		case name != LockName && name != FormatName && name != snapName && name != StaleName &&
			!strings.HasSuffix(name, ".tmp"):
			contents = memberDirForeign
		}
	}
	return contents, nil
}

// resetTopLevel leaves beside member/ a copy of its FORMAT, and no notes.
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

// Gather moves the notes of an earlier build into member/. From then on that build refuses the
// directory. It is called when the build could not go on here anyway. Nobody may read or write
// notes meanwhile.
func (d *Dir) Gather() error {
	if !d.Beside() {
		return nil
	}
	for _, name := range legacyMetadataNames {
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
	format := d.stored
	format.Number, format.Recorded = memberDirFormat, true
	if err := d.files.writeFormat(d.memberDir(), format); err != nil {
		return err
	}
	d.stored, d.wanted = format, format
	d.legacyLayout.Store(false)
	return d.resetTopLevel(format)
}

// Used returns nil where a member's data directory is, and else an error that says that there is
// none.
func Used(fsys Files, path string) error {
	l, err := files{fsys}.readLayout(path, false)
	if err == nil && l.isNew {
		return fmt.Errorf("no detcd data directory at %s: %w", path, fs.ErrNotExist)
	}
	return nil // whoever opens it says what is wrong
}

// Vacant says whether the data of a member can be put into a directory. What lies beside member/
// does not matter.
func Vacant(fsys Files, path string) bool {
	contents, err := files{fsys}.classifyMemberDir(filepath.Join(path, MemberName))
	return err == nil && contents <= memberDirEmpty && !(files{fsys}).hasEtcdFiles(path)
}

// FindNotes returns the directory of the notes about a member, given its data directory.
func FindNotes(fsys Files, path string) string {
	if l, err := (files{fsys}).readLayout(path, false); err == nil && l.legacy {
		return path
	}
	return filepath.Join(path, MemberName)
}
