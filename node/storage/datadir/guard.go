package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/internal/shellword"
)

// etcd must not start on detcd's data: it would remove the WAL, and begin with an empty store. Nor
// must detcd start on etcd's. Two text files, the guards, stop etcd:
//
//	DIR/member/snap/db  etcd opens its database first, and exits as this is not one. k0s takes
//	                    the file as the sign that its member has joined a cluster.
//	WALDIR/detcd.wal    etcd removes a --wal-dir without *.wal files. Otherwise it reads them,
//	                    and exits as this is not its WAL.
//
// Builds up to format.Authors take any member/snap/db for etcd's. In their directories the guard is
// the file member/snap itself, until MoveGuard: etcd cannot create that directory, and exits.

const (
	snapName     = "snap"
	databaseName = "db"
	guardName    = "detcd.wal"
	// minDatabaseBytes is smaller than any etcd database, and larger than any guard.
	minDatabaseBytes = 4096
)

// GuardText is the content of a guard file. It explains why etcd does not start.
const GuardText = `This is the data of detcd, not of etcd. This file keeps etcd from starting here: it would remove the log, and begin with an empty store.
Leave it where it is, and start detcd. To go back to etcd, make a directory for it:
    detcdutl export --data-dir DATA --to NEW
`

// ensureGuards rewrites missing or damaged guards. walDir is empty if the WAL is inside the data
// directory. isNew means that no earlier build has used the directory.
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

// createGuardDir creates the directory snap with its guard. install must be atomic, as etcd would
// start in an empty directory.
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

// GuardIsOld reports whether the guard is at the location of earlier builds.
func (d *Dir) GuardIsOld() bool { return !d.files.isDir(filepath.Join(d.memberDir(), snapName)) }

// MoveGuard atomically moves the guard to member/snap/db. Earlier builds then refuse the directory.
func (d *Dir) MoveGuard() error {
	if !d.GuardIsOld() {
		return nil
	}
	return d.files.createGuardDir(filepath.Join(d.memberDir(), snapName), d.files.Swap)
}

// IsGuard reports whether a file is a guard, or a copy of one, as made by scripts that back up etcd
// by copying member/snap/db.
func IsGuard(fsys Files, path string) bool {
	if size, err := fsys.Size(path); err != nil || size >= minDatabaseBytes {
		return false
	}
	text, _ := fsys.Read(path) // an unreadable file is not a guard
	return text == GuardText
}

// hasEtcdFiles reports whether member/ has etcd's database or WAL segments.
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

// hasDetcdFiles reports whether member/ has files that only detcd writes.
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
		"running etcd, and copy its keys: `detcdctl make-mirror --endpoints=ETCD DETCD`",
		dir, ErrStockEtcd, shellword.Quote(dir))
}

// refuseEtcdWAL returns ErrStockEtcd if walDir has etcd's WAL.
func (fsys files) refuseEtcdWAL(walDir string) error {
	if walDir == "" || !fsys.hasEtcdWAL(walDir) {
		return nil
	}
	return fmt.Errorf("%s: %w: it contains etcd's WAL (nothing in it was changed). Give detcd a "+
		"separate --wal-dir", walDir, ErrStockEtcd)
}

func (fsys files) hasEtcdWAL(dir string) bool { return fsys.containsMatch(dir, isEtcdSegment) }

func isEtcdSegment(name string) bool {
	return strings.HasSuffix(name, ".wal") && name != guardName && name != walMarkerName
}
