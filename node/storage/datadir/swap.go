package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// An exchange replaces the data in a directory. The new data is staged beside the old (Staging).
// Exchange then moves the old data aside, deleting nothing, and the new data into place. After a
// crash, the next Open finishes the exchange.
//
//	DIR/member/exchange/READY  marks the new data as complete, and names the backup directories
//	DIR/member/exchange/       the new metadata files, and the new snapshots in snapshot/
//	DIR/member/exchange/wal/   the new WAL
//	WALDIR/exchange/           the new WAL, with --wal-dir
//
// An earlier build may have left exchange/ beside member/, in the legacy layout.
const (
	exchangeName = "exchange"
	readyName    = "READY"
	readyText    = "old data %q\nwal-dir %q\n"
)

// exchange is an exchange in progress.
type exchange struct {
	fsys         files
	dir, walDir  string // walDir is empty if the WAL is inside dir
	backupName   string // of the directories that receive the old data
	legacyLayout bool   // the metadata files are beside member/
}

// metadataDir returns the directory of the metadata files below dir.
func (e *exchange) metadataDir(dir string) string {
	if e.legacyLayout {
		return dir
	}
	return filepath.Join(dir, MemberName)
}

func (e *exchange) path(name string) string {
	return filepath.Join(e.metadataDir(e.dir), exchangeName, name)
}

// walPaths returns the staging directory of the new WAL, and its destination.
func (e *exchange) walPaths() (from, to string) {
	if e.walDir != "" {
		return filepath.Join(e.walDir, exchangeName), filepath.Join(e.walDir, LogName)
	}
	return e.path(LogName), filepath.Join(e.dir, MemberName, LogName)
}

// Staging holds the staging directories for the new metadata files, WAL and snapshots.
type Staging struct{ Notes, Log, Snapshots string }

// Note returns the path of a new metadata file.
func (s *Staging) Note(name string) string { return filepath.Join(s.Notes, name) }

// Staging returns empty staging directories, and removes the leftovers of an unfinished attempt.
// hasRun is the value of Dir.HasRun for the new data.
func (d *Dir) Staging(hasRun bool) (*Staging, error) {
	if err := d.Upgrade(); err != nil { // the new files have the new names
		return nil, err
	}
	e := exchange{fsys: d.files, dir: d.path, walDir: d.wanted.WALDir}
	walPath, _ := e.walPaths()
	for _, dir := range []string{e.path(""), walPath} {
		if err := d.files.RemoveAll(dir); err != nil {
			return nil, err
		}
	}
	for _, dir := range []string{walPath, e.path(SnapshotName)} {
		if err := d.files.MakeDir(dir); err != nil {
			return nil, err
		}
	}
	format := d.wanted
	format.HasRun = hasRun
	if err := d.files.writeFormat(e.path(""), format); err != nil {
		return nil, err
	}
	return &Staging{Notes: e.path(""), Log: walPath, Snapshots: e.path(SnapshotName)}, nil
}

// DiscardStaging removes the staged data of an exchange that was given up.
func (d *Dir) DiscardStaging() error {
	e := exchange{fsys: d.files, dir: d.path, walDir: d.wanted.WALDir}
	if !d.files.Exists(e.path("")) {
		return nil
	}
	walPath, _ := e.walPaths()
	if err := d.files.RemoveAll(walPath); err != nil {
		return err
	}
	return d.files.RemoveAll(e.path(""))
}

// Exchange replaces the directory's data with the staged data, which must be durable. It moves the
// old data to directories called backupName, one in the data directory and one in --wal-dir, and
// returns them. A name that is taken gets a number. The caller must then close the directory.
func (d *Dir) Exchange(backupName string) ([]string, error) {
	e := exchange{fsys: d.files, dir: d.path, walDir: d.wanted.WALDir, backupName: backupName}
	for n := 2; e.backupExists(); n++ { // an interrupted repair reuses its name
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

// backupExists reports whether backupName is taken.
func (e *exchange) backupExists() bool {
	return e.fsys.Exists(filepath.Join(e.dir, e.backupName)) ||
		e.walDir != "" && e.fsys.Exists(filepath.Join(e.walDir, e.backupName))
}

// finishExchange finishes an interrupted exchange, and reports whether there was one.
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

// finish performs the remaining moves. The WAL comes last, as no member starts without it.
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
	if err := e.swapWAL(); err != nil {
		return err
	}
	if old := filepath.Join(e.dir, e.backupName); e.fsys.Exists(filepath.Join(old, MemberName)) {
		var oldWALDir string
		if e.walDir != "" && e.fsys.Exists(filepath.Join(e.walDir, e.backupName)) {
			oldWALDir = filepath.Join(e.walDir, e.backupName)
		}
		if err := e.fsys.ensureGuards(old, oldWALDir, false); err != nil {
			return err
		}
	}
	// Removing READY, the directory's last file, ends the exchange.
	return errors.Join(e.fsys.Remove(e.path(readyName)), e.fsys.Remove(e.path("")))
}

// replaceFile atomically replaces a metadata file, and keeps a copy of the old one.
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

// swapWAL moves the new WAL into place. The old one may be directly in walDir.
func (e *exchange) swapWAL() error {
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

// swap replaces the directory to with from, and keeps the old one as backup. If from is missing,
// that is already done. An empty result is removed, as a directory is created with its first file.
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
	_ = e.fsys.Remove(to) // fails unless it is empty
	return nil
}
