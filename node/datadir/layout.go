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
	about format
	// fresh: no member was here, or it was removed.
	fresh bool
	// beside: the notes are beside member/.
	beside bool
	// noted: there is the FORMAT that counts.
	noted bool
	// copied: beside member/ is the copy of it that belongs there, and no note.
	copied bool
}

// besideNotes are the notes that earlier builds have beside member/.
var besideNotes = []string{"IDENTITY", "REPAIR", "FORCED", "CORRUPT", "DISCOVERED"}

// examine looks at a data directory. anew is Options.Anew.
func (on files) examine(path string, anew bool) (l layout, err error) {
	if err := on.refuseStock(path); err != nil {
		return l, err
	}
	holds, err := on.lookInto(filepath.Join(path, MemberName))
	if err != nil {
		return l, err
	}
	if anew && holds <= bare {
		return layout{fresh: true}, nil
	}
	own, noted, err := on.readFormat(filepath.Join(path, MemberName))
	if err != nil {
		return l, err
	}
	outer, there, err := on.readFormat(path)
	if noted {
		// What lies beside member/ is a copy, or another member's: somebody has moved this one
		// here.
		return layout{about: own, noted: true, copied: err == nil && there && outer == own && !on.notesIn(path)}, nil
	}
	if err != nil {
		return l, err
	}
	// In the earliest directories only IDENTITY tells that a member has lived there.
	lived := outer.Lived || !outer.Recorded && on.Exists(filepath.Join(path, besideNotes[0]))
	member := filepath.Join(path, MemberName)
	switch {
	case holds != used && !there && on.Exists(filepath.Join(member, snapName, databaseName)) &&
		!on.Exists(filepath.Join(member, LockName)): // a first start writes the guard after these
		return l, fmt.Errorf("%s: %w: its member/snap/db was copied from a detcd data directory, "+
			"where it is a placeholder without data. Restore a backup made with `snapshot save`, "+
			"or remove %s to start empty (see docs/backup-restore.md#restore-from-a-snapshot-file)",
			path, ErrFormat, member)
	case there && outer.Number == besideNumber && !(holds == missing && lived && outer.WAL == inside):
		return layout{about: outer, beside: true, noted: true}, nil
	case holds == missing && !(there && lived && outer.WAL == outside), holds != used && !there:
		return layout{fresh: true}, nil
	case there: // member/ lost its FORMAT, or all it had, as when its disk is not mounted
		return layout{about: outer}, nil
	}
	// Somebody has copied nothing but member/, or FORMAT was lost.
	l.about = format{Number: formatNumber, Recorded: true, Lived: true}
	if on.holdsLog(filepath.Join(path, MemberName, "wal")) {
		l.about.WAL = inside
	}
	if l.beside = on.Exists(filepath.Join(path, besideNotes[0])) && !on.Exists(filepath.Join(path, MemberName, besideNotes[0])); l.beside {
		l.about.Number = besideNumber
	}
	return l, nil
}

// What member/ holds.
const (
	missing = iota // there is no member/
	bare           // nothing but what OpenDir makes
	strange        // nothing that is detcd's
	used           // a member's data
)

func (on files) lookInto(member string) (holds int, err error) {
	entries, err := on.List(member)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return missing, nil
	case err != nil:
		return missing, err
	}
	holds = bare
	for _, e := range entries {
		name := e.Name
		switch {
		case name == LogName || name == SnapshotName:
			// An operator or a mount may have created the directory.
			inner, err := on.List(filepath.Join(member, name))
			if err != nil || len(inner) > 1 || len(inner) == 1 && inner[0].Name != "lost+found" {
				return used, nil
			}
			if len(inner) > 0 {
				holds = strange
			}
		case name == exchangeName || slices.Contains(besideNotes, name):
			return used, nil
		case name != LockName && name != FormatName && name != snapName && name != StaleName &&
			!strings.HasSuffix(name, ".tmp"):
			holds = strange
		}
	}
	return holds, nil
}

// leaveBeside leaves beside member/ a copy of its FORMAT, and no notes.
func (d *Dir) leaveBeside(f format) error {
	if err := d.files.writeFormat(d.path, f); err != nil {
		return err
	}
	for _, name := range besideNotes {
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
	for _, name := range besideNotes {
		text, err := d.files.Read(filepath.Join(d.path, name))
		to := filepath.Join(d.memberDir(), name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			if err = d.files.Remove(to); errors.Is(err, fs.ErrNotExist) {
				err = nil
			}
		case err == nil:
			whole, _ := unseal(text)
			err = WriteNote(d.files, to, whole)
		}
		if err != nil {
			return fmt.Errorf("move %s to %s: %w", filepath.Join(d.path, name), to, err)
		}
	}
	about := d.before
	about.Number, about.Recorded = formatNumber, true
	if err := d.files.writeFormat(d.memberDir(), about); err != nil {
		return err
	}
	d.before, d.now = about, about
	d.beside.Store(false)
	return d.leaveBeside(about)
}

// Used returns nil where a member's data directory is, and else an error that says that there is
// none.
func Used(on Files, path string) error {
	l, err := files{on}.examine(path, false)
	if err == nil && l.fresh {
		return fmt.Errorf("no detcd data directory at %s: %w", path, fs.ErrNotExist)
	}
	return nil // whoever opens it says what is wrong
}

// Vacant says whether the data of a member can be put into a directory. What lies beside member/
// does not matter.
func Vacant(on Files, path string) bool {
	holds, err := files{on}.lookInto(filepath.Join(path, MemberName))
	return err == nil && holds <= bare && !(files{on}).holdsStock(path)
}

// FindNotes returns the directory of the notes about a member, given its data directory.
func FindNotes(on Files, path string) string {
	if l, err := (files{on}).examine(path, false); err == nil && l.beside {
		return path
	}
	return filepath.Join(path, MemberName)
}
