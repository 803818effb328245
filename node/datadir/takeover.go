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
	takeoverName = "takeover.part"
	beforeName   = "etcd-before"
)

// beforeText is what people read in the directory with etcd's files.
const beforeText = `These files were in the data directory when detcd took it over from etcd.
They lack all that was written since. Remove them when you no longer need them.
To go back to etcd, stop detcd, and make a directory with the data of today:
    detcdutl export --data-dir DATA --to NEW
`

var markTakeoverCutOff = mark.Rare("a start finishes a takeover that was cut off after its swap")

// HoldsEtcd says whether member/ has files of etcd.
func HoldsEtcd(system Files, path string) bool { return files{system}.holdsStock(path) }

// HoldsDetcd says whether member/ has files of detcd. Both may be there: etcd's were copied over
// them, or etcd has run in a directory without a guard.
func HoldsDetcd(system Files, path string) bool { return files{system}.holdsOwn(path) }

// TakeOver replaces the data of etcd at path by what write writes, and returns the directories in
// which the old files are kept. walDir is absolute, or empty. The caller keeps etcd and detcd out
// meanwhile. After an error the directory is etcd's as before, or the next Open finishes the work.
// errors.ErrUnsupported: it can't be done in one step here.
func TakeOver(system Files, path, walDir string, write func(*Dir) error) ([]string, error) {
	on := files{system}
	member := filepath.Join(path, MemberName)
	switch {
	case !on.holdsStock(path):
		return nil, errors.New("another process has already taken it over")
	case walDir != "" && on.holdsStockLog(filepath.Join(member, LogName)):
		return nil, fmt.Errorf("etcd has a WAL in %s: start without --wal-dir",
			filepath.Join(member, LogName))
	}
	if _, err := on.finishTakeover(path); err != nil {
		return nil, err
	}
	part := filepath.Join(path, takeoverName)
	err := on.trySwap(part, member, walDir == "")
	if err == nil {
		err = on.prepareTakeover(part, walDir, write)
	}
	if err == nil {
		err = on.Swap(filepath.Join(part, MemberName), member)
	}
	if err != nil && !on.holdsStock(part) { // a swap may be done, and its sync fail
		return nil, errors.Join(err, on.RemoveAll(part))
	}
	if err != nil {
		return nil, err
	}
	return on.finishTakeover(path)
}

// trySwap finds out, before anything is written, whether etcd's directories can be swapped. A link
// or a mount point would go aside with them, and the data leave the disk that was chosen for it.
func (on files) trySwap(part, member string, logInside bool) error {
	dirs := []string{member, filepath.Join(member, snapName)}
	if logInside {
		dirs = append(dirs, filepath.Join(member, LogName))
	}
	if i := slices.IndexFunc(dirs, func(dir string) bool { return !on.isDir(dir) }); i >= 0 {
		return fmt.Errorf("%s is a link: %w", dirs[i], errors.ErrUnsupported)
	}
	const name = "takeover.tmp"
	if err := on.MakeDir(filepath.Join(part, name)); err != nil {
		return err
	}
	for _, dir := range dirs {
		trial := filepath.Join(dir, name)
		err := on.MakeDir(trial)
		if err == nil {
			err = on.Swap(filepath.Join(part, name), trial)
		}
		if err = errors.Join(err, on.RemoveAll(trial)); err != nil {
			return err
		}
	}
	return nil
}

// prepareTakeover makes the new data directory at part. It puts nothing in etcd's way.
func (on files) prepareTakeover(part, walDir string, write func(*Dir) error) (err error) {
	how := Options{Lock: func(string) error { return nil }, Unlock: func() error { return nil }}
	if err := on.RemoveAll(part); err != nil {
		return err
	}
	if walDir != "" {
		how.WALDir, how.WALPath = filepath.Join(walDir, takeoverName), walDir
		if err := on.RemoveAll(how.WALDir); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, on.RemoveAll(how.WALDir)) }()
	}
	d, err := Open(on.Files, part, how)
	if err != nil {
		return err
	}
	if err := write(d); err != nil {
		return err
	}
	if err := on.Remove(filepath.Join(part, FormatName)); err != nil { // it will be etcd's
		return err
	}
	if err := on.Write(filepath.Join(part, "README"), beforeText); err != nil || walDir == "" {
		return err
	}
	log := filepath.Join(walDir, LogName)
	if on.Exists(log) { // of an attempt that was cut off, or of detcd before a restore
		if err := on.Move(log, on.freeName(log+"-before")); err != nil {
			return err
		}
	}
	return on.Move(d.LogPath(), log)
}

// finishTakeover moves etcd's files aside where a takeover has come as far as its swap, and returns
// where they are.
func (on files) finishTakeover(path string) (kept []string, err error) {
	part := filepath.Join(path, takeoverName)
	if !on.holdsStock(part) {
		return nil, nil
	}
	kept = []string{on.freeName(filepath.Join(path, beforeName))}
	// Not by the flag, which may be another one by now, and name the log of another etcd.
	if walDir := WALDirOf(on.Files, path); walDir != "" {
		if !on.holdsLog(filepath.Join(walDir, LogName)) {
			return nil, nil // its disk is not mounted, which the start goes on to say
		}
		aside, err := on.moveStockLog(walDir)
		if err != nil {
			return nil, err
		}
		kept = append(kept, aside...)
	}
	return kept, on.Move(part, kept[0]) // the last step: until then the work is found again
}

// moveStockLog moves the segments of etcd's log aside, and returns where, if there were any.
func (on files) moveStockLog(walDir string) ([]string, error) {
	entries, err := on.List(walDir)
	if err != nil {
		return nil, err
	}
	if err := on.keepGuard(filepath.Join(walDir, guardName)); err != nil {
		return nil, err
	}
	part := filepath.Join(walDir, beforeName+".part")
	for _, e := range entries {
		if !isStockSegment(e.Name) {
			continue
		}
		if err := on.Move(filepath.Join(walDir, e.Name), filepath.Join(part, e.Name)); err != nil {
			return nil, err
		}
	}
	if !on.Exists(part) {
		return nil, nil
	}
	aside := on.freeName(filepath.Join(walDir, beforeName))
	return []string{aside}, on.Move(part, aside)
}

// freeName is path, with a number added where there is something at it.
func (on files) freeName(path string) string {
	name := path
	for n := 2; on.Exists(name); n++ {
		name = fmt.Sprintf("%s-%d", path, n)
	}
	return name
}
