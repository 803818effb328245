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
	// databaseBytesMin is less than any database of etcd's has, and more than any guard.
	databaseBytesMin = 4096
)

// GuardText is what people read who look why etcd does not start.
const GuardText = `This is the data of detcd, not of etcd. This file keeps etcd from starting here: it would remove the log, and begin with an empty store.
Leave it where it is, and start detcd. To go back to etcd, make a directory for it:
    detcdutl export --data-dir DATA --to NEW
`

// keepEtcdAway makes the guards, where they are missing or damaged. walDir is empty where the log
// is inside of the data directory. fresh: no earlier build has worked in it.
func (on files) keepEtcdAway(path, walDir string, fresh bool) error {
	var errs []error
	switch snap := filepath.Join(path, MemberName, snapName); {
	case on.isDir(snap):
		errs = append(errs, on.keepGuard(filepath.Join(snap, databaseName)))
	case fresh && !on.Exists(snap):
		errs = append(errs, on.placeGuard(snap, on.Move))
	default:
		errs = append(errs, on.RemoveAll(snap+".tmp"), on.keepGuard(snap))
	}
	if walDir != "" {
		errs = append(errs, on.keepGuard(filepath.Join(walDir, guardName)))
	}
	return errors.Join(errs...)
}

func (on files) keepGuard(path string) error {
	if text, err := on.Read(path); err == nil && text == GuardText {
		return nil
	}
	return on.Write(path, GuardText)
}

// placeGuard makes the directory snap with its guard. It appears in one step, by put: in an empty
// one etcd would start.
func (on files) placeGuard(snap string, put func(from, to string) error) error {
	part := snap + ".tmp"
	if err := on.RemoveAll(part); err != nil {
		return err
	}
	if err := on.MakeDir(part); err != nil {
		return err
	}
	if err := on.Write(filepath.Join(part, databaseName), GuardText); err != nil {
		return err
	}
	return errors.Join(put(part, snap), on.RemoveAll(part))
}

// GuardIsOld says that the guard is where earlier builds have it.
func (d *Dir) GuardIsOld() bool { return !d.files.isDir(filepath.Join(d.memberDir(), snapName)) }

// MoveGuard moves the guard to member/snap/db. From then on earlier builds refuse the directory, so
// it is called when they could not go on here anyway. There is a guard at any moment.
func (d *Dir) MoveGuard() error {
	if !d.GuardIsOld() {
		return nil
	}
	return d.files.placeGuard(filepath.Join(d.memberDir(), snapName), d.files.Swap)
}

// IsGuard says whether a file is a guard, or a copy of one. Scripts that back up etcd by copying
// member/snap/db get that.
func IsGuard(on Files, path string) bool {
	if size, err := on.Size(path); err != nil || size >= databaseBytesMin {
		return false
	}
	text, _ := on.Read(path) // what can't be read is none
	return text == GuardText
}

// holdsStock recognises what etcd keeps below member/: its database, or WAL segments.
func (on files) holdsStock(dir string) bool {
	member := filepath.Join(dir, MemberName)
	database := filepath.Join(member, snapName, databaseName)
	if on.holdsStockLog(filepath.Join(member, LogName)) {
		return true
	}
	if !on.Exists(database) || IsGuard(on, database) {
		return false
	}
	size, err := on.Size(database)
	damagedGuard := err == nil && size < databaseBytesMin && on.holdsOwn(dir)
	return !damagedGuard
}

// holdsOwn says whether member/ has anything that only detcd puts there.
func (on files) holdsOwn(dir string) bool {
	member := filepath.Join(dir, MemberName)
	return on.Exists(filepath.Join(member, FormatName)) || on.notesIn(member) ||
		on.Exists(filepath.Join(member, SnapshotName)) ||
		on.holdsLog(filepath.Join(member, LogName))
}

func (on files) refuseStock(dir string) error {
	if !on.holdsStock(dir) {
		return nil
	}
	return fmt.Errorf("%s: %w (nothing in it was changed). If it is the only member, stop etcd "+
		"and run `detcdutl import --from %s --data-dir NEW`. Migrate a cluster of several members "+
		"as a whole, never member by member: see docs/migration.md. "+
		"Or start detcd with another --data-dir beside the "+
		"running etcd, and copy its keys: `detcdctl make-mirror --endpoints=ETCD DETCD`", dir, ErrStockEtcd, dir)
}

// refuseStockLog recognises a --wal-dir of etcd.
func (on files) refuseStockLog(walDir string) error {
	if walDir == "" || !on.holdsStockLog(walDir) {
		return nil
	}
	return fmt.Errorf("%s: %w: it contains etcd's WAL (nothing in it was changed). Give detcd a "+
		"separate --wal-dir", walDir, ErrStockEtcd)
}

// holdsStockLog says whether there are segments of etcd's WAL in a directory.
func (on files) holdsStockLog(dir string) bool { return on.holds(dir, isStockSegment) }

func isStockSegment(name string) bool {
	return strings.HasSuffix(name, ".wal") && name != guardName && name != walMarkerName
}
