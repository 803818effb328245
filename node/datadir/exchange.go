package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// A data directory can be given other data. That is written beside the old data first (Fresh). Then Exchange moves the old data aside, and the new data in its place. Nothing of
// the old data is removed. Where a crash cuts an exchange off, the next OpenDir finishes it:
//
//	DIR/member/exchange/READY     text: the new data is whole, and what the directories of the old data are to be called
//	DIR/member/exchange/          new notes, and the new snapshots in snapshot/
//	DIR/member/exchange/wal/      the new log, or, where the log has a directory of its own:
//	WALDIR/exchange/              the new log
//
// Where the notes are beside member/, so is exchange/. Then earlier builds finish an exchange, too.
const (
	exchangeName = "exchange"
	readyName    = "READY"
	readyText    = "old data %q\nwal-dir %q\n"
)

// exchange is one that is under way.
type exchange struct {
	fsys         files
	dir, walDir  string // walDir is empty where the log is inside of the data directory
	backupName   string // the name of the directories that the old data is moved to
	legacyLayout bool   // the notes are beside member/
}

// metadataDir is where the notes are, below dir.
func (e *exchange) metadataDir(dir string) string {
	if e.legacyLayout {
		return dir
	}
	return filepath.Join(dir, MemberName)
}

func (e *exchange) path(name string) string {
	return filepath.Join(e.metadataDir(e.dir), exchangeName, name)
}

// walPaths is the directory of the new log, and where it belongs.
func (e *exchange) walPaths() (from, to string) {
	if e.walDir != "" {
		return filepath.Join(e.walDir, exchangeName), filepath.Join(e.walDir, LogName)
	}
	return e.path(LogName), filepath.Join(e.dir, MemberName, LogName)
}

// Fresh has the directories where new data for a data directory is written.
type Fresh struct{ Notes, Log, Snapshots string }

// Fresh returns empty places for new data. lived is Dir.Lived of the directory with that data. What an earlier attempt has left there that did not come to its end is removed.
func (d *Dir) Fresh(hasRun bool) (*Fresh, error) {
	e := exchange{fsys: d.files, dir: d.path, walDir: d.wanted.WALDir, legacyLayout: d.Beside()}
	log, _ := e.walPaths()
	for _, dir := range []string{e.path(""), log} {
		if err := d.files.RemoveAll(dir); err != nil {
			return nil, err
		}
	}
	for _, dir := range []string{log, e.path(SnapshotName)} {
		if err := d.files.MakeDir(dir); err != nil {
			return nil, err
		}
	}
	format := d.wanted
	format.Lived = hasRun
	if err := d.files.writeFormat(e.path(""), format); err != nil {
		return nil, err
	}
	return &Fresh{Notes: e.path(""), Log: log, Snapshots: e.path(SnapshotName)}, nil
}

// Exchange puts what was written to the places of Fresh in the place of what the directory has. All of it must be durable. What was there is kept in directories called aside: one in the data
// directory, and one beside a log that has a directory of its own. A number is added to a name
// that is taken. It returns them. After it the directory is to be closed.
func (d *Dir) Exchange(backupName string) ([]string, error) {
	e := exchange{fsys: d.files, dir: d.path, walDir: d.wanted.WALDir, backupName: backupName, legacyLayout: d.Beside()}
	for n := 2; e.backupExists(); n++ { // a repair that was cut off keeps data under one name again
		e.backupName = fmt.Sprintf("%s-%d", backupName, n)
	}
	if err := d.files.Write(e.path(readyName), fmt.Sprintf(readyText, e.backupName, e.walDir)); err != nil {
		return nil, err
	}
	kept := []string{filepath.Join(e.dir, e.backupName)}
	if e.walDir != "" {
		kept = append(kept, filepath.Join(e.walDir, e.backupName))
	}
	return kept, e.finish()
}

// backupExists says whether something lies where the old data is to be kept.
func (e *exchange) backupExists() bool {
	return e.fsys.Exists(filepath.Join(e.dir, e.backupName)) ||
		e.walDir != "" && e.fsys.Exists(filepath.Join(e.walDir, e.backupName))
}

// finishExchange finishes an exchange that was cut off. It says whether there was one.
func (fsys files) finishExchange(dir string, legacyLayout bool) (bool, error) {
	e := exchange{fsys: fsys, dir: dir, legacyLayout: legacyLayout}
	text, err := fsys.Read(e.path(readyName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if _, err := fmt.Sscanf(text, readyText, &e.backupName, &e.walDir); err != nil {
		return false, fmt.Errorf("%s: %w: its content is %q", e.path(readyName), ErrFormat, firstLine(text))
	}
	return true, e.finish()
}

// finish moves all that has not been moved yet. The log comes last: without it no member starts.
func (e *exchange) finish() error {
	entries, err := e.fsys.List(e.path(""))
	if err != nil {
		return err
	}
	for _, f := range entries {
		if !f.Dir && f.Name != readyName {
			if err := e.replaceFile(f.Name); err != nil {
				return err
			}
		}
	}
	if err := e.swap(e.path(SnapshotName), filepath.Join(e.dir, MemberName, SnapshotName), filepath.Join(e.dir, e.backupName, MemberName, SnapshotName)); err != nil {
		return err
	}
	if err := e.swapLog(); err != nil {
		return err
	}
	if old := filepath.Join(e.dir, e.backupName); e.fsys.Exists(filepath.Join(old, MemberName)) {
		var oldLog string
		if e.walDir != "" && e.fsys.Exists(filepath.Join(e.walDir, e.backupName)) {
			oldLog = filepath.Join(e.walDir, e.backupName)
		}
		if err := e.fsys.ensureGuards(old, oldLog, false); err != nil {
			return err
		}
	}
	// Without the file there is no exchange any more. The directory is empty but for it.
	return errors.Join(e.fsys.Remove(e.path(readyName)), e.fsys.Remove(e.path("")))
}

// replaceFile replaces a note, and keeps a copy of the old one. There is one at any time.
func (e *exchange) replaceFile(name string) error {
	target := filepath.Join(e.metadataDir(e.dir), name)
	old, err := e.fsys.Read(target)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil {
		backup := e.metadataDir(filepath.Join(e.dir, e.backupName))
		if err := e.fsys.MakeDir(backup); err != nil {
			return err
		}
		if err := e.fsys.Write(filepath.Join(backup, name), old); err != nil {
			return err
		}
	}
	return e.fsys.Move(e.path(name), target)
}

// swapLog puts the new log in place. The old one may lie in walDir itself.
func (e *exchange) swapLog() error {
	from, to := e.walPaths()
	if !e.fsys.Exists(from) {
		return nil
	}
	if e.walDir == "" {
		return e.swap(from, to, filepath.Join(e.dir, e.backupName, MemberName, LogName))
	}
	if e.fsys.hasWAL(e.walDir) {
		segments, err := e.fsys.List(e.walDir)
		if err != nil {
			return err
		}
		for _, f := range segments {
			if f.Dir || f.Name == LockName || f.Name == guardName || f.Name == walMarkerName {
				continue
			}
			if err := e.fsys.Move(filepath.Join(e.walDir, f.Name), filepath.Join(e.walDir, e.backupName, f.Name)); err != nil {
				return err
			}
		}
	}
	return e.swap(from, to, filepath.Join(e.walDir, e.backupName, LogName))
}

// swap moves the directory at to aside, and from to its place. Where there is no from, that has been done. An empty directory is not kept: it is made with its first file.
func (e *exchange) swap(from, to, backup string) error {
	if !e.fsys.Exists(from) {
		return nil
	}
	if e.fsys.Exists(to) {
		if err := e.fsys.Move(to, backup); err != nil {
			return err
		}
	}
	if err := e.fsys.Move(from, to); err != nil {
		return err
	}
	_ = e.fsys.Remove(to) // it stays where it has files
	return nil
}
