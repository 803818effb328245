package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/detcd/detcd/internal/mark"
)

// An etcd directory is taken over atomically. A complete member/ for detcd is built beside etcd's,
// and the two are swapped. So either program may be started after a crash: before the swap etcd
// finds its data unchanged, and after it the guard. The next Open then moves etcd's files aside.
//
//	DIR/takeover.part/member   detcd's until the swap, and etcd's after it
//	DIR/etcd-before/member     etcd's in the end: a data directory that it can start on
//	WALDIR/takeover.part/wal   the new WAL, which moves to WALDIR/wal before the swap
//	WALDIR/etcd-before.part    etcd's WAL, while it is moved to WALDIR/etcd-before
const (
	takeoverName   = "takeover.part"
	etcdBackupName = "etcd-before"
)

// etcdBackupReadme is the README in the directory with etcd's files.
const etcdBackupReadme = `These files were in the data directory when detcd took it over from etcd.
They lack all that was written since. Remove them when you no longer need them.
To go back to etcd, stop detcd, and make a directory with the data of today:
    detcdutl export --data-dir DATA --to NEW
`

var markTakeoverResumed = mark.Rare("a start finishes a takeover that was interrupted after its swap")

// HoldsEtcd reports whether member/ has etcd's files.
func HoldsEtcd(base Files, path string) bool { return files{base}.hasEtcdFiles(path) }

// HoldsDetcd reports whether member/ has detcd's files. It can have both, if etcd's were copied
// over them, or etcd has run in a directory without a guard.
func HoldsDetcd(base Files, path string) bool { return files{base}.hasDetcdFiles(path) }

// TakeOver replaces etcd's data at path with the output of write, and returns the directories that
// keep the old files. walDir is absolute, or empty. The caller must lock out etcd and detcd. After
// an error the directory is still etcd's, or the next Open finishes the work. errors.ErrUnsupported
// means that an atomic swap is impossible here.
func TakeOver(base Files, path, walDir string, write func(*Dir) error) ([]string, error) {
	fsys := files{base}
	member := filepath.Join(path, MemberName)
	switch {
	case !fsys.hasEtcdFiles(path):
		return nil, errors.New("another process has already taken it over")
	case walDir != "" && fsys.hasEtcdWAL(filepath.Join(member, LogName)):
		return nil, fmt.Errorf("etcd has a WAL in %s: start without --wal-dir",
			filepath.Join(member, LogName))
	}
	if _, err := fsys.finishTakeover(path); err != nil {
		return nil, err
	}
	tmp := filepath.Join(path, takeoverName)
	err := fsys.trySwap(tmp, member, walDir == "")
	if err == nil {
		err = fsys.prepareTakeover(tmp, walDir, write)
	}
	if err == nil {
		err = fsys.Swap(filepath.Join(tmp, MemberName), member)
	}
	// The swap may succeed, and its fsync fail. One failed stat must not remove etcd's files.
	if err != nil && fsys.hasEtcdFiles(path) && !fsys.hasEtcdFiles(tmp) {
		return nil, errors.Join(err, fsys.RemoveAll(tmp))
	}
	if err != nil {
		return nil, err
	}
	return fsys.finishTakeover(path)
}

// trySwap tests whether etcd's directories can be swapped, before anything is written. A symlink or
// mount point would move aside with them, and the data would leave its intended disk.
func (fsys files) trySwap(tmp, member string, walIsInside bool) error {
	dirs := []string{member, filepath.Join(member, snapName)}
	if walIsInside {
		dirs = append(dirs, filepath.Join(member, LogName))
	}
	if i := slices.IndexFunc(dirs, func(dir string) bool { return !fsys.isDir(dir) }); i >= 0 {
		return fmt.Errorf("%s is a link: %w", dirs[i], errors.ErrUnsupported)
	}
	const name = "takeover.tmp"
	if err := fsys.MakeDir(filepath.Join(tmp, name)); err != nil {
		return err
	}
	for _, dir := range dirs {
		probe := filepath.Join(dir, name)
		err := fsys.MakeDir(probe)
		if err == nil {
			err = fsys.Swap(filepath.Join(tmp, name), probe)
		}
		if err = errors.Join(err, fsys.RemoveAll(probe)); err != nil {
			return err
		}
	}
	return nil
}

// prepareTakeover builds the new data directory at tmp. etcd can still start afterwards.
func (fsys files) prepareTakeover(tmp, walDir string, write func(*Dir) error) (err error) {
	opts := Options{Lock: func(string) error { return nil }, Unlock: func() error { return nil }}
	if err := fsys.RemoveAll(tmp); err != nil {
		return err
	}
	if walDir != "" {
		opts.WALDir = filepath.Join(walDir, takeoverName)
		opts.WALPath = walDir
		if err := fsys.RemoveAll(opts.WALDir); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, fsys.RemoveAll(opts.WALDir)) }()
	}
	d, err := Open(fsys.Files, tmp, opts)
	if err != nil {
		return err
	}
	if err := write(d); err != nil {
		return err
	}
	// This directory will hold etcd's files after the swap.
	if err := fsys.Remove(filepath.Join(tmp, FormatName)); err != nil {
		return err
	}
	if err := fsys.Write(filepath.Join(tmp, "README"), etcdBackupReadme); err != nil || walDir == "" {
		return err
	}
	walPath := filepath.Join(walDir, LogName)
	if fsys.Exists(walPath) { // from an interrupted attempt, or from detcd before a restore
		if err := fsys.Move(walPath, fsys.unusedName(walPath+"-before")); err != nil {
			return err
		}
	}
	return fsys.Move(d.LogPath(), walPath)
}

// finishTakeover moves etcd's files aside if a takeover has completed its swap, and returns their
// new locations.
func (fsys files) finishTakeover(path string) (kept []string, err error) {
	tmp := filepath.Join(path, takeoverName)
	if swapped, err := fsys.wasSwapped(tmp); !swapped {
		return nil, err
	}
	kept = []string{fsys.unusedName(filepath.Join(path, etcdBackupName))}
	// Do not use the flag: it may have changed, and name another etcd's WAL.
	l, err := fsys.readLayout(path, false)
	if err != nil && !errors.Is(err, ErrStockEtcd) { // the WAL of a later restore stays
		return nil, err
	}
	if walDir := l.format.WALDir; walDir != "" {
		entries, err := fsys.List(filepath.Join(walDir, LogName))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		isOurs := func(e Entry) bool { return isSegment(e.Name) || isOldSegment(e.Name) }
		if !slices.ContainsFunc(entries, isOurs) {
			return nil, nil // its disk is not mounted, which the start reports next
		}
		backup, err := fsys.moveEtcdWAL(walDir)
		if err != nil {
			return nil, err
		}
		kept = append(kept, backup...)
	}
	return kept, fsys.Move(tmp, kept[0]) // last, so that a crash repeats the other steps
}

// wasSwapped reports whether a takeover's directory has etcd's files, and not the unfinished new
// ones. Their guard must not pass for etcd's database because a read fails.
func (fsys files) wasSwapped(tmp string) (bool, error) {
	member := filepath.Join(tmp, MemberName)
	if fsys.hasEtcdWAL(filepath.Join(member, LogName)) {
		return true, nil
	}
	if !fsys.hasEtcdFiles(tmp) {
		return false, nil
	}
	database := filepath.Join(member, snapName, databaseName)
	size, err := fsys.Size(database)
	if err != nil || size >= minDatabaseBytes {
		return err == nil, err
	}
	text, err := fsys.Read(database)
	return err == nil && text != GuardText, err
}

// moveEtcdWAL moves etcd's WAL segments aside, and returns their directory, if there were any.
func (fsys files) moveEtcdWAL(walDir string) ([]string, error) {
	entries, err := fsys.List(walDir)
	if err != nil {
		return nil, err
	}
	if err := fsys.ensureGuard(filepath.Join(walDir, guardName)); err != nil {
		return nil, err
	}
	tmp := filepath.Join(walDir, etcdBackupName+".part")
	for _, e := range entries {
		if !isEtcdSegment(e.Name) {
			continue
		}
		if err := fsys.Move(filepath.Join(walDir, e.Name), filepath.Join(tmp, e.Name)); err != nil {
			return nil, err
		}
	}
	if !fsys.Exists(tmp) {
		return nil, nil
	}
	backup := fsys.unusedName(filepath.Join(walDir, etcdBackupName))
	return []string{backup}, fsys.Move(tmp, backup)
}

// unusedName returns path, with a number appended if it exists.
func (fsys files) unusedName(path string) string {
	name := path
	for n := 2; fsys.Exists(name); n++ {
		name = fmt.Sprintf("%s-%d", path, n)
	}
	return name
}
