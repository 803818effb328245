// Package datadir is the directory of a member: what lies where, whose it is, and what is refused
// when it is opened. It knows files by Files alone, so the simulator lives through whatever people
// do to a directory. What the log and the snapshots mean is for others to know.
//
// All that belongs to the member lies in member/, and goes with it: whoever removes member/ has a
// new member, and whoever moves one there has that one.
//
//	DIR/member/FORMAT    text: what this is, the format's number, where the WAL is (see format)
//	DIR/member/snap/db   text for people, which keeps stock etcd away (etcdaway.go)
//	DIR/member/LOCK      locked as long as a process works here
//	DIR/member/wal/      the WAL, unless it has a directory of its own:
//	DIR/member/snapshot/ the snapshots, and how far the log reaches
//	DIR/member/...       notes about the member
//	DIR/FORMAT           a copy. It keeps builds away that look for it here, and tells of a WAL that is elsewhere when member/ is gone
//	DIR/LOCK             locked as well: it keeps a second process away when member/ was removed under a running one
//	WALDIR/LOCK          the same lock, WALDIR being the directory given for the WAL
//	WALDIR/detcd.wal     keeps stock etcd away as well
//	WALDIR/detcd-*.wal   keeps older builds away (format.go)
//	WALDIR/wal/          the WAL, or, where somebody has put it there:
//	WALDIR/              the WAL itself
//
// Earlier builds had FORMAT and the notes beside member/ only. layout.go says how long a directory
// stays as they know it.
//
// A log may be moved while no process works on it. FORMAT says where it was last, so that an error
// can say so when the log is not found.
//
// Concurrency: a Dir is for one caller at a time. Notes and Beside may be called by any goroutine.
package datadir

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/interleave/atomic"
)

// Names in a data directory.
const (
	FormatName   = "FORMAT"
	LockName     = "LOCK"
	MemberName   = "member"
	LogName      = "wal"
	SnapshotName = "snapshot"

	walInside  = "inside"
	walOutside = "outside"
)

// Errors of Open, told apart with errors.Is.
var (
	// ErrStockEtcd: the directory belongs to etcd: see TakeOver. Nothing in it was touched.
	ErrStockEtcd = errors.New("this is a data directory of etcd")
	// ErrFormat: the directory is of another format, or not one of detcd's. Nothing in it was touched.
	ErrFormat = errors.New("not a data directory that this version of detcd can use")
	// ErrWALPlace: there is no WAL where the flags say, and the WAL was elsewhere when the member
	// last ran. To go on would begin an empty WAL, and so forget what was acknowledged. Nothing was
	// touched.
	ErrWALPlace = errors.New("the WAL is not where this data directory expects it")
)

// Options of a data directory.
type Options struct {
	// WALDir is a directory for the WAL alone, on another disk for instance. Empty: inside the data
	// directory. WALPath is the same as an absolute path.
	WALDir, WALPath string
	// Anew is for whoever makes the data of a member: what lies beside member/ is a former one's,
	// and does not count.
	Anew bool
	// Lock keeps other processes out of a directory, until Unlock.
	Lock func(dir string) error
	// Unlock gives back all locks.
	Unlock func() error
}

// Dir is an open data directory, locked until its locks are given back.
type Dir struct {
	files        files
	path         string
	walPath      string      // the directory of the WAL's files
	walDir       string      // Options.WALDir
	legacyLayout atomic.Bool // the notes are beside member/
	isNew        bool        // nobody has worked here before
	// stored is the content of FORMAT as it was found, now the content that it has to have.
	stored, wanted formatFile
}

// Open opens the data directory at path and locks it. If there is none, it makes one. Errors:
// ErrStockEtcd, ErrFormat, ErrNote, ErrWALPlace, that of Lock, or the file system's. After an error
// nothing is locked.
func Open(base Files, path string, o Options) (_ *Dir, err error) {
	fsys := files{base}
	kept, err := fsys.finishTakeover(path)
	if err != nil {
		return nil, err
	}
	markTakeoverResumed.HitIf(kept != nil)
	l, err := fsys.readLayout(path, o.Anew)
	if err = errors.Join(err, fsys.refuseEtcdWAL(o.WALDir)); err != nil {
		return nil, err
	}
	log, err := fsys.locateWAL(path, o.WALDir, l)
	if err != nil {
		return nil, err
	}
	if err := fsys.MakeDir(path); err != nil {
		return nil, err
	}
	d := &Dir{files: fsys, path: path, walPath: log, walDir: o.WALDir, isNew: l.isNew, stored: l.format}
	d.legacyLayout.Store(l.legacy)
	defer func() {
		if err != nil {
			_ = o.Unlock() // what went wrong before is what matters
		}
	}()
	if err := o.Lock(path); err != nil {
		return nil, err
	}
	if current, err := fsys.readLayout(path, o.Anew); err != nil || current != l { // another process has worked here until now
		return d.reopen(o, err)
	}
	d.wanted = formatFile{Number: memberDirFormat, WAL: walInside, Recorded: true, Lived: true}
	if l.legacy {
		d.wanted.Number = legacyFormat
	} else if l.format.Number == renamedFilesFormat || fsys.containsMatch(log, isSegment) {
		d.wanted.Number = renamedFilesFormat
		if !l.hasFormat { // FORMAT was lost
			d.stored.Number = renamedFilesFormat
		}
	}
	if o.WALDir != "" {
		d.wanted.WAL, d.wanted.WALDir = walOutside, o.WALPath
	}
	if l.isNew {
		// What a former member has left goes first. Else an empty member/ would look as if its data
		// was lost.
		d.stored = d.wanted
		d.stored.Lived = false
		if err := d.resetTopLevel(d.stored); err != nil {
			return nil, err
		}
	}
	// The WAL's directory comes first: where there is member/, it has to be there, too. Else a first start
	// that was cut off between the two would look as if the log's disk was not mounted.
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
	if finished, err := fsys.finishExchange(path, l.legacy); err != nil || finished { // the log may be elsewhere now
		return d.reopen(o, err)
	}
	if err := errors.Join(fsys.ensureGuards(path, o.WALDir, l.isNew), d.ensureFormatFiles(l)); err != nil {
		return nil, err
	}
	return d, nil
}

// reopen gives the directory back, and opens it again, unless err says why not.
func (d *Dir) reopen(o Options, err error) (*Dir, error) {
	if err := errors.Join(err, o.Unlock()); err != nil {
		return nil, err
	}
	return Open(d.files.Files, d.path, o)
}

func (d *Dir) memberDir() string { return filepath.Join(d.path, MemberName) }

// Path returns the data directory's path.
func (d *Dir) Path() string { return d.path }

// LogPath and SnapshotPath are the directories of the WAL's files and of the snapshots. They are made
// with their first files. So nothing is made if a log is missing.
func (d *Dir) LogPath() string      { return d.walPath }
func (d *Dir) SnapshotPath() string { return filepath.Join(d.memberDir(), SnapshotName) }

// Notes returns the directory of the short files about the member.
func (d *Dir) Notes() string {
	if d.legacyLayout.Load() {
		return d.path
	}
	return d.memberDir()
}

// Began says that a member's directory was here before it was opened.
func (d *Dir) Began() bool { return !d.isNew }

// LogInside says that the log is in member/, and goes with it.
func (d *Dir) LogInside() bool { return d.wanted.WAL == walInside }

// Beside says that the notes are beside member/, where earlier builds read them.
func (d *Dir) Beside() bool { return d.legacyLayout.Load() }

// ensureFormatFiles writes FORMAT where it is missing, and puts in order what lies beside member/. Where
// FORMAT was lost, and nobody knows where the log was, that waits until the log was found (Opened).
func (d *Dir) ensureFormatFiles(l layout) error {
	if d.stored.WAL == "" {
		return nil
	}
	// A process that was killed in RaiseFormat may have left a FORMAT that is not durable yet.
	if !l.hasFormat || d.FormatRaised() && !l.topLevelCurrent {
		if err := d.files.writeFormat(d.Notes(), d.stored); err != nil {
			return err
		}
	}
	if l.legacy || l.topLevelCurrent || l.isNew {
		return nil
	}
	return d.resetTopLevel(d.stored)
}

// Opened makes sure that FORMAT says that a member lives here, and where its WAL is. It is called
// when the WAL was found to be this member's, and before anything is acknowledged.
func (d *Dir) Opened() error {
	if d.FormatRaised() { // the WAL may have been moved
		if err := d.markWALDir(); err != nil {
			return err
		}
	}
	if d.stored == d.wanted {
		return nil
	}
	if err := d.files.writeFormat(d.Notes(), d.wanted); err != nil {
		return err
	}
	d.stored = d.wanted
	if !d.Beside() {
		return d.resetTopLevel(d.wanted)
	}
	return nil
}

// LogWas says in words where the WAL was when the member last ran.
func (d *Dir) LogWas() string { return d.stored.describeWAL(d.path) }

// Lived says that a member's WAL was open here before, so that there must be one.
func (d *Dir) Lived() bool { return d.stored.Lived }

// Early says that the directory was made by detcd 0.1.0. That version did not note how far a log reaches.
func (d *Dir) Early() bool { return !d.stored.Recorded }

// locateWAL returns the directory of the WAL's files: below walDir if that is given, else inside of
// the data directory. It refuses if there are no files, but the place where they were before has
// some.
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
		return "", fmt.Errorf("%s: %w: there is none in %s, but there is one in %s: start without --wal-dir, or move it", path, ErrWALPlace, dir, defaultPath)
	case fsys.hasWAL(lastPath):
		return "", fmt.Errorf("%s: %w: there is none in %s, but there is one in %s: start with --wal-dir=%s, or move it", path, ErrWALPlace, dir, lastPath, stored.WALDir)
	case requested != stored.WAL:
		return "", fmt.Errorf("%s: %w: there is none in %s; when the member last ran, it was in "+
			"%s: mount its disk, or set --wal-dir to its new location",
			path, ErrWALPlace, dir, stored.describeWAL(path))
	case requested == walOutside && !fsys.Exists(walDir):
		return "", fmt.Errorf("%s: %w: there is no directory %s; when the member last ran, it "+
			"was in %s: mount its disk, or set --wal-dir to its new location. If the WAL is lost, "+
			"create that directory and start again to see the recovery options",
			path, ErrWALPlace, walDir, stored.describeWAL(path))
	}
	return dir, nil
}

// resolveWALPath returns the directory of the WAL's files for a --wal-dir: the directory itself if it
// holds such files, as with etcd, else wal/ in it.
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
			"not this member's", ErrWALPlace, walDir, subdir)
	}
	return walDir, nil
}

// FindLog returns the directory with the log of a member, given its data directory, or a copy of
// one, or the directory for its log. ok is false where there is none.
func FindLog(fsys Files, path string) (dir string, ok bool) {
	for _, dir := range []string{filepath.Join(path, MemberName, LogName), filepath.Join(path, LogName), path} {
		if (files{fsys}).hasWAL(dir) {
			return dir, true
		}
	}
	return "", false
}

// WALDirOf returns the directory that the member at path was given for its log, if that is known.
func WALDirOf(fsys Files, path string) string {
	l, err := files{fsys}.readLayout(path, false)
	if err != nil {
		return ""
	}
	return l.format.WALDir
}

// ForgetWALPlace makes a directory that Open has refused with ErrWALPlace expect its WAL at walDir,
// or inside if that is empty. FORMAT still says that a member has run, so only an Exchange can give
// the directory a new WAL. The caller must have checked that no WAL with entries is left.
func ForgetWALPlace(base Files, path, walDir string) error {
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
	notes := FindNotes(base, path)
	if err := errors.Join(err, fsys.MakeDir(notes)); err != nil {
		return err
	}
	return fsys.writeFormat(notes, l.format)
}
