// Package datadir defines the layout of a member's data directory, locks it, and refuses unusable
// ones. It does not interpret the WAL or snapshots. All I/O goes through Files, so the simulator
// can test operator actions.
//
// All of a member's files are in member/. Removing it yields a new member, and moving it moves the
// member.
//
//	DIR/member/FORMAT    text: the format number and the WAL's location (format.go)
//	DIR/member/snap/db   a guard file that stops etcd from starting (guard.go)
//	DIR/member/LOCK      locked while a process uses the directory
//	DIR/member/wal/      the WAL, unless --wal-dir is set
//	DIR/member/snapshot/ the snapshots and the watermark
//	DIR/member/...       metadata files ("notes")
//	DIR/FORMAT           a copy: stops older builds, and locates the WAL if member/ is gone
//	DIR/LOCK             stops a second process if member/ is removed under a running one
//	DIR/SET-ASIDE        forbids a bootstrap after the data was set aside (setaside.go)
//	DIR/RECOVERIES       a copy: the recoveries that have run, even if member/ is gone
//	WALDIR/LOCK          the same lock for --wal-dir
//	WALDIR/detcd.wal     a guard file against etcd
//	WALDIR/detcd-*.wal   a guard file against older builds (format.go)
//	WALDIR/wal/          the WAL
//	WALDIR/              the WAL, if the operator has put it there
//
// In the legacy layout of earlier builds, FORMAT and the metadata files are only beside member/.
// Dir.Upgrade converts it.
//
// A stopped member's WAL may be moved. FORMAT records its last location for error messages.
//
// Concurrency: a Dir is not safe for concurrent use, except that it is only read after Opened.
package datadir

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/internal/shellword"
)

// Names in a data directory.
const (
	FormatName   = "FORMAT"
	LockName     = "LOCK"
	MemberName   = "member"
	LogName      = "wal"
	SnapshotName = "snapshot"
	// RecoveriesName is the metadata file of --recover. RecoveredPrefix and a recovery's name are
	// the directory of the data that it has replaced.
	RecoveriesName  = "RECOVERIES"
	RecoveredPrefix = "before-"

	walInside  = "inside"
	walOutside = "outside"
)

// Errors of Open. Test for them with errors.Is.
var (
	// ErrStockEtcd means that the directory is etcd's (see TakeOver). Nothing was changed.
	ErrStockEtcd = errors.New("this is a data directory of etcd")
	// ErrFormat means that the directory has an unknown format. Nothing was changed.
	ErrFormat = errors.New("not a data directory that this version of detcd can use")
	// ErrWALLocation means that the configured location has no WAL, and the WAL was last elsewhere.
	// Starting with an empty WAL would lose acknowledged writes. Nothing was changed.
	ErrWALLocation = errors.New("the WAL is not where this data directory expects it")
)

// Options configure Open.
type Options struct {
	// WALDir is --wal-dir, or empty if the WAL is inside the data directory. WALPath is its
	// absolute path.
	WALDir, WALPath string
	// IgnoreOldFiles ignores a former member's files beside member/. It is for tools that create a
	// member.
	IgnoreOldFiles bool
	// Lock locks a directory against other processes until Unlock.
	Lock func(dir string) error
	// Unlock releases all locks.
	Unlock func() error
}

// Dir is an open data directory, which is locked until Options.Unlock.
type Dir struct {
	files        files
	path         string
	walPath      string // the directory of the WAL segments
	walDir       string // Options.WALDir
	legacyLayout bool   // the metadata files are beside member/
	isNew        bool   // no member has used the directory
	// stored is the current content of FORMAT, and wanted the content that Opened writes.
	stored, wanted formatFile
}

// Open opens and locks the data directory at path, and creates it if necessary. It returns
// ErrStockEtcd, ErrFormat, ErrNote, ErrWALLocation, or an error of Lock or the file system. After
// an error nothing is locked.
func Open(base Files, path string, o Options) (_ *Dir, err error) {
	fsys := files{base}
	kept, err := fsys.finishTakeover(path)
	if err != nil {
		return nil, err
	}
	markTakeoverResumed.HitIf(kept != nil)
	l, err := fsys.readLayout(path, o.IgnoreOldFiles)
	if err = errors.Join(err, fsys.refuseEtcdWAL(o.WALDir)); err != nil {
		return nil, err
	}
	walPath, err := fsys.locateWAL(path, o.WALDir, l)
	if err != nil {
		return nil, err
	}
	if err := fsys.MakeDir(path); err != nil {
		return nil, err
	}
	d := &Dir{files: fsys, path: path, walPath: walPath, walDir: o.WALDir, isNew: l.isNew, stored: l.format}
	d.legacyLayout = l.legacy
	defer func() {
		if err != nil {
			_ = o.Unlock() // the earlier error matters more
		}
	}()
	if err := o.Lock(path); err != nil {
		return nil, err
	}
	// Another process may have changed the directory before it was locked.
	if current, err := fsys.readLayout(path, o.IgnoreOldFiles); err != nil || current != l {
		return d.reopen(o, err)
	}
	d.wanted = formatFile{Number: renamedFilesFormat, WAL: walInside, Recorded: true, HasRun: true}
	if !l.legacy && !l.hasFormat && fsys.containsMatch(walPath, isSegment) { // FORMAT was lost
		d.stored.Number = renamedFilesFormat
	}
	if o.WALDir != "" {
		d.wanted.WAL = walOutside
		d.wanted.WALDir = o.WALPath
	}
	if l.isNew {
		// Replace a former member's files first, or an empty member/ would look like lost data.
		d.stored = d.wanted
		d.stored.HasRun = false
		if err := d.resetTopLevel(d.stored); err != nil {
			return nil, err
		}
	}
	// Create the WAL directory before member/. Otherwise a crash between the two would look like an
	// unmounted WAL disk.
	for _, dir := range []string{o.WALDir, d.memberDir()} {
		if dir == "" {
			continue
		}
		if err := fsys.MakeDir(dir); err != nil {
			return nil, err
		}
		if err := o.Lock(dir); err != nil {
			return nil, err
		}
	}
	// Finishing an exchange may move the WAL, so the directory is then opened again.
	if finished, err := fsys.finishExchange(path, l.legacy); err != nil || finished {
		return d.reopen(o, err)
	}
	if err := errors.Join(fsys.ensureGuards(path, o.WALDir, l.isNew), d.ensureFormatFiles(l)); err != nil {
		return nil, err
	}
	return d, nil
}

// reopen unlocks the directory and, if err is nil, opens it again.
func (d *Dir) reopen(o Options, err error) (*Dir, error) {
	if err := errors.Join(err, o.Unlock()); err != nil {
		return nil, err
	}
	return Open(d.files.Files, d.path, o)
}

func (d *Dir) memberDir() string { return filepath.Join(d.path, MemberName) }

// Path returns the data directory's path.
func (d *Dir) Path() string { return d.path }

// LogPath and SnapshotPath return the directories of the WAL and the snapshots. These are created
// with their first files, so nothing is created if the WAL is missing.
func (d *Dir) LogPath() string      { return d.walPath }
func (d *Dir) SnapshotPath() string { return filepath.Join(d.memberDir(), SnapshotName) }

// Notes returns the directory of the member's metadata files.
func (d *Dir) Notes() string {
	if d.legacyLayout {
		return d.path
	}
	return d.memberDir()
}

// Existed reports whether a member's directory existed before Open.
func (d *Dir) Existed() bool { return !d.isNew }

// LogInside reports whether the WAL is in member/.
func (d *Dir) LogInside() bool { return d.wanted.WAL == walInside }

// HasLegacyLayout reports whether the directory has the legacy layout, with metadata files beside
// member/.
func (d *Dir) HasLegacyLayout() bool { return d.legacyLayout }

// ensureFormatFiles writes a missing FORMAT, and updates the files beside member/. If FORMAT was
// lost and the WAL's location is unknown, that is left to Opened.
func (d *Dir) ensureFormatFiles(l layout) error {
	if d.stored.WAL == "" {
		return nil
	}
	// A process that was killed in Upgrade may have left a FORMAT that is not durable yet.
	if !l.hasFormat || d.stored.Number == renamedFilesFormat && !l.topLevelCurrent {
		if err := d.files.writeFormat(d.Notes(), d.stored); err != nil {
			return err
		}
	}
	if l.legacy || l.topLevelCurrent || l.isNew {
		return nil
	}
	return d.resetTopLevel(d.stored)
}

// Opened records in FORMAT that a member has run here, and where its WAL is. Call it once the WAL
// is known to be this member's, and before anything is acknowledged.
func (d *Dir) Opened() error {
	if err := d.Upgrade(); err != nil || d.stored == d.wanted {
		return err
	}
	return d.store(d.wanted)
}

// store writes both copies of FORMAT. The one in member/ commits the change.
func (d *Dir) store(f formatFile) error {
	if err := d.files.writeFormat(d.memberDir(), f); err != nil {
		return err
	}
	d.stored = f
	d.legacyLayout = false
	return d.resetTopLevel(f)
}

// LastWALLocation describes where the WAL was when the member last ran.
func (d *Dir) LastWALLocation() string { return d.stored.describeWAL(d.path) }

// HasRun reports whether a member has run here, so that a WAL must exist.
func (d *Dir) HasRun() bool { return d.stored.HasRun }

// PredatesWatermark reports whether the directory is from detcd 0.1.0, which had no watermark.
func (d *Dir) PredatesWatermark() bool { return !d.stored.Recorded }

// locateWAL returns the directory of the WAL segments, below walDir if that is set. It fails with
// ErrWALLocation if that directory has no segments, and the WAL was last elsewhere.
func (fsys files) locateWAL(path, walDir string, l layout) (string, error) {
	stored := l.format
	dir, err := fsys.resolveWALPath(path, walDir)
	if err != nil || stored.WAL == "" || fsys.hasWAL(dir) {
		return dir, err
	}
	requested := walInside
	if walDir != "" {
		requested = walOutside
	}
	defaultPath := filepath.Join(path, MemberName, LogName)
	lastPath := defaultPath
	if stored.WALDir != "" {
		lastPath, _ = fsys.resolveWALPath(path, stored.WALDir)
	}
	switch {
	case fsys.hasWAL(defaultPath):
		return "", fmt.Errorf("%s: %w: there is none in %s, but there is one in %s: start without --wal-dir, or move it", path, ErrWALLocation, dir, defaultPath)
	case fsys.hasWAL(lastPath):
		return "", fmt.Errorf("%s: %w: there is none in %s, but there is one in %s: start with --wal-dir=%s, or move it", path, ErrWALLocation, dir, lastPath, shellword.Quote(stored.WALDir))
	case requested != stored.WAL:
		return "", fmt.Errorf("%s: %w: there is none in %s; when the member last ran, it was in "+
			"%s: mount its disk, or set --wal-dir to its new location",
			path, ErrWALLocation, dir, stored.describeWAL(path))
	case requested == walOutside && !fsys.Exists(walDir):
		return "", fmt.Errorf("%s: %w: there is no directory %s; when the member last ran, it "+
			"was in %s: mount its disk, or set --wal-dir to its new location. If the WAL is lost, "+
			"create that directory and start again to see the recovery options",
			path, ErrWALLocation, walDir, stored.describeWAL(path))
	}
	return dir, nil
}

// resolveWALPath returns the directory of the WAL segments for a --wal-dir: walDir itself if it has
// segments, as with etcd, and otherwise its subdirectory wal/.
func (fsys files) resolveWALPath(path, walDir string) (string, error) {
	if walDir == "" {
		return filepath.Join(path, MemberName, LogName), nil
	}
	subdir := filepath.Join(walDir, LogName)
	if !fsys.hasWAL(walDir) {
		return subdir, nil
	}
	if fsys.hasWAL(subdir) {
		return "", fmt.Errorf("%w: both %s and %s contain WAL segments; move away those that are "+
			"not this member's", ErrWALLocation, walDir, subdir)
	}
	return walDir, nil
}

// FindLog returns the directory of a member's WAL segments, given its data directory, a copy of
// that, or its --wal-dir. ok is false if there are none.
func FindLog(fsys Files, path string) (dir string, ok bool) {
	for _, dir := range []string{filepath.Join(path, MemberName, LogName), filepath.Join(path, LogName), path} {
		if (files{fsys}).hasWAL(dir) {
			return dir, true
		}
	}
	return "", false
}

// WALDirOf returns the recorded --wal-dir of the member at path, if any.
func WALDirOf(fsys Files, path string) string {
	l, err := files{fsys}.readLayout(path, false)
	if err != nil {
		return ""
	}
	return l.format.WALDir
}

// ForgetWALLocation makes a directory that Open has refused with ErrWALLocation expect its WAL at
// walDir, or inside if that is empty. FORMAT still records that a member has run, so only an
// Exchange can give the directory a new WAL. The caller must have checked that no WAL with entries
// is left.
func ForgetWALLocation(base Files, path, walDir string) error {
	fsys := files{base}
	l, err := fsys.readLayout(path, false)
	if err != nil {
		return err
	}
	l.format.WAL = walInside
	l.format.WALDir = walDir
	if walDir != "" {
		l.format.WAL = walOutside
		err = errors.Join(fsys.RemoveAll(filepath.Join(path, MemberName, LogName)), fsys.MakeDir(walDir))
	}
	metadataDir := FindNotes(base, path)
	if err := errors.Join(err, fsys.MakeDir(metadataDir)); err != nil {
		return err
	}
	return fsys.writeFormat(metadataDir, l.format)
}
