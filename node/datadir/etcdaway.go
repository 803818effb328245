package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// Stock etcd must not start on the data of detcd: it removes the log, and begins with an empty
// store. Nor must detcd on that of etcd. Two texts, the guards, keep etcd away:
//
//	DIR/member/snap/db  Each start of etcd first opens its database, and ends as this is none. k0s
//	                    takes the file for the sign that its member has joined a cluster.
//	WALDIR/detcd.wal    etcd removes a --wal-dir in which nothing is called *.wal. Where something
//	                    is, it wants to read it, and ends as that is no log of its own.
//
// Builds up to format.Authors take any member/snap/db for etcd's. Where one of them may come back,
// the text is the file member/snap itself: etcd can't make its directory of that name, and ends.

const (
	snapName     = "snap"
	databaseName = "db"
	guardName    = "detcd.wal"
	// minDatabaseBytes is less than any database of etcd's has, and more than any guard.
	minDatabaseBytes = 4096
)

// GuardText is what people read who look why etcd does not start.
const GuardText = `This is the data of detcd, not of etcd. This file keeps etcd from starting here: it would remove the log, and begin with an empty store.
Leave it where it is, and start detcd. To go back to etcd, make a directory for it:
    detcdutl export --data-dir DATA --to NEW
`

// ensureGuards makes the guards, where they are missing or damaged. walDir is empty where the log
// is inside of the data directory. fresh: no earlier build has worked in it.
func (fsys files) ensureGuards(path, walDir string, isNew bool) error {
	var errs []error
	switch snap := filepath.Join(path, MemberName, snapName); {
	case fsys.isDir(snap):
		errs = append(errs, fsys.ensureGuard(filepath.Join(snap, databaseName)))
	case isNew && !fsys.Exists(snap):
		errs = append(errs, fsys.createGuardDir(snap, fsys.Move))
	default:
		errs = append(errs, fsys.RemoveAll(snap+".tmp"), fsys.ensureGuard(snap))
	}
	if walDir != "" {
		errs = append(errs, fsys.ensureGuard(filepath.Join(walDir, guardName)))
	}
	return errors.Join(errs...)
}

func (fsys files) ensureGuard(path string) error {
	if text, err := fsys.Read(path); err == nil && text == GuardText {
		return nil
	}
	return fsys.Write(path, GuardText)
}

// createGuardDir makes the directory snap with its guard. It appears in one step, by put: in an empty
// one etcd would start.
func (fsys files) createGuardDir(snap string, install func(from, to string) error) error {
	tmp := snap + ".tmp"
	if err := fsys.RemoveAll(tmp); err != nil {
		return err
	}
	if err := fsys.MakeDir(tmp); err != nil {
		return err
	}
	if err := fsys.Write(filepath.Join(tmp, databaseName), GuardText); err != nil {
		return err
	}
	return errors.Join(install(tmp, snap), fsys.RemoveAll(tmp))
}

// GuardIsOld says that the guard is where earlier builds have it.
func (d *Dir) GuardIsOld() bool { return !d.files.isDir(filepath.Join(d.memberDir(), snapName)) }

// MoveGuard moves the guard to member/snap/db. From then on earlier builds refuse the directory, so
// it is called when they could not go on here anyway. There is a guard at any moment.
func (d *Dir) MoveGuard() error {
	if !d.GuardIsOld() {
		return nil
	}
	return d.files.createGuardDir(filepath.Join(d.memberDir(), snapName), d.files.Swap)
}

// IsGuard says whether a file is a guard, or a copy of one. Scripts that back up etcd by copying
// member/snap/db get that.
func IsGuard(fsys Files, path string) bool {
	if size, err := fsys.Size(path); err != nil || size >= minDatabaseBytes {
		return false
	}
	text, _ := fsys.Read(path) // what can't be read is none
	return text == GuardText
}

// hasEtcdFiles recognises what etcd keeps below member/: its database, or WAL segments.
func (fsys files) hasEtcdFiles(dir string) bool {
	member := filepath.Join(dir, MemberName)
	database := filepath.Join(member, snapName, databaseName)
	if fsys.hasEtcdWAL(filepath.Join(member, LogName)) {
		return true
	}
	if !fsys.Exists(database) || IsGuard(fsys, database) {
		return false
	}
	size, err := fsys.Size(database)
	damagedGuard := err == nil && size < minDatabaseBytes && fsys.hasDetcdFiles(dir)
	return !damagedGuard
}

// hasDetcdFiles says whether member/ has anything that only detcd puts there.
func (fsys files) hasDetcdFiles(dir string) bool {
	member := filepath.Join(dir, MemberName)
	return fsys.Exists(filepath.Join(member, FormatName)) || fsys.hasMetadata(member) ||
		fsys.Exists(filepath.Join(member, SnapshotName)) ||
		fsys.hasWAL(filepath.Join(member, LogName))
}

func (fsys files) refuseEtcdDir(dir string) error {
	if !fsys.hasEtcdFiles(dir) {
		return nil
	}
	return fmt.Errorf("%s: %w (nothing in it was changed). If it is the only member, stop etcd "+
		"and run `detcdutl import --from %s --data-dir NEW`. Migrate a cluster of several members "+
		"as a whole, never member by member: see docs/migration.md. "+
		"Or start detcd with another --data-dir beside the "+
		"running etcd, and copy its keys: `detcdctl make-mirror --endpoints=ETCD DETCD`", dir, ErrStockEtcd, dir)
}

// refuseEtcdWAL recognises a --wal-dir of etcd.
func (fsys files) refuseEtcdWAL(walDir string) error {
	if walDir == "" || !fsys.hasEtcdWAL(walDir) {
		return nil
	}
	return fmt.Errorf("%s: %w: it contains etcd's WAL (nothing in it was changed). Give detcd a "+
		"separate --wal-dir", walDir, ErrStockEtcd)
}

// hasEtcdWAL says whether there are segments of etcd's WAL in a directory.
func (fsys files) hasEtcdWAL(dir string) bool { return fsys.containsMatch(dir, isEtcdSegment) }

func isEtcdSegment(name string) bool {
	return strings.HasSuffix(name, ".wal") && name != guardName && name != walMarkerName
}
