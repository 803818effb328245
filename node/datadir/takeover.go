package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/detcd/detcd/mark"
)

// A directory of stock etcd is taken over in one step. A whole member/ of detcd's is made beside
// etcd's, and the two are swapped. So after a crash either program may be started: before the swap
// etcd finds all as it was, and after it the guard. What was etcd's is then moved aside, by
// whoever opens the directory next.
//
//	DIR/takeover.part/member   detcd's until the swap, and etcd's after it
//	DIR/etcd-before/member     etcd's in the end: a data directory that it would start on
//	WALDIR/takeover.part/wal   the new log, which moves to WALDIR/wal before the swap
//	WALDIR/etcd-before.part    etcd's log, while it is moved to WALDIR/etcd-before
const (
	takeoverName   = "takeover.part"
	etcdBackupName = "etcd-before"
)

// etcdBackupReadme is what people read in the directory with etcd's files.
const etcdBackupReadme = `These files were in the data directory when detcd took it over from etcd.
They lack all that was written since. Remove them when you no longer need them.
To go back to etcd, stop detcd, and make a directory with the data of today:
    detcdutl export --data-dir DATA --to NEW
`

var markTakeoverResumed = mark.Rare("a start finishes a takeover that was cut off after its swap")

// HoldsEtcd says whether member/ has files of etcd.
func HoldsEtcd(base Files, path string) bool { return files{base}.hasEtcdFiles(path) }

// HoldsDetcd says whether member/ has files of detcd. Both may be there: etcd's were copied over
// them, or etcd has run in a directory without a guard.
func HoldsDetcd(base Files, path string) bool { return files{base}.hasDetcdFiles(path) }

// TakeOver replaces the data of etcd at path by what write writes, and returns the directories in
// which the old files are kept. walDir is absolute, or empty. The caller keeps etcd and detcd out
// meanwhile. After an error the directory is etcd's as before, or the next Open finishes the work.
// errors.ErrUnsupported: it can't be done in one step here.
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
	if err != nil && !fsys.hasEtcdFiles(tmp) { // a swap may be done, and its sync fail
		return nil, errors.Join(err, fsys.RemoveAll(tmp))
	}
	if err != nil {
		return nil, err
	}
	return fsys.finishTakeover(path)
}

// trySwap finds out, before anything is written, whether etcd's directories can be swapped. A link
// or a mount point would go aside with them, and the data leave the disk that was chosen for it.
func (fsys files) trySwap(tmp, member string, logInside bool) error {
	dirs := []string{member, filepath.Join(member, snapName)}
	if logInside {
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

// prepareTakeover makes the new data directory at part. It puts nothing in etcd's way.
func (fsys files) prepareTakeover(tmp, walDir string, write func(*Dir) error) (err error) {
	opts := Options{Lock: func(string) error { return nil }, Unlock: func() error { return nil }}
	if err := fsys.RemoveAll(tmp); err != nil {
		return err
	}
	if walDir != "" {
		opts.WALDir, opts.WALPath = filepath.Join(walDir, takeoverName), walDir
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
	if err := fsys.Remove(filepath.Join(tmp, FormatName)); err != nil { // it will be etcd's
		return err
	}
	if err := fsys.Write(filepath.Join(tmp, "README"), etcdBackupReadme); err != nil || walDir == "" {
		return err
	}
	log := filepath.Join(walDir, LogName)
	if fsys.Exists(log) { // of an attempt that was cut off, or of detcd before a restore
		if err := fsys.Move(log, fsys.unusedName(log+"-before")); err != nil {
			return err
		}
	}
	return fsys.Move(d.LogPath(), log)
}

// finishTakeover moves etcd's files aside where a takeover has come as far as its swap, and returns
// where they are.
func (fsys files) finishTakeover(path string) (kept []string, err error) {
	tmp := filepath.Join(path, takeoverName)
	if !fsys.hasEtcdFiles(tmp) {
		return nil, nil
	}
	kept = []string{fsys.unusedName(filepath.Join(path, etcdBackupName))}
	// Not by the flag, which may be another one by now, and name the log of another etcd.
	if walDir := WALDirOf(fsys.Files, path); walDir != "" {
		if !fsys.hasWAL(filepath.Join(walDir, LogName)) {
			return nil, nil // its disk is not mounted, which the start goes on to say
		}
		backup, err := fsys.moveEtcdWAL(walDir)
		if err != nil {
			return nil, err
		}
		kept = append(kept, backup...)
	}
	return kept, fsys.Move(tmp, kept[0]) // the last step: until then the work is found again
}

// moveEtcdWAL moves the segments of etcd's log aside, and returns where, if there were any.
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

// unusedName is path, with a number added where there is something at it.
func (fsys files) unusedName(path string) string {
	name := path
	for n := 2; fsys.Exists(name); n++ {
		name = fmt.Sprintf("%s-%d", path, n)
	}
	return name
}
