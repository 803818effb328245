package etcddir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/statemachine"
)

// Claim opens a directory for a takeover at startup, without modifying it. Open only keeps etcd
// from starting; Claim locks out all other processes. limits are the member's.
func Claim(dataDir, walDir string, limits core.Limits) (_ *boot.Etcd, err error) {
	var closers []io.Closer
	release := func() (err error) {
		for _, c := range closers {
			err = errors.Join(err, c.Close())
		}
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, release())
		}
	}()
	// A restore may be copied into the directory of a running detcd.
	if lock, err := disk.OpenShared(filepath.Join(dataDir, datadir.LockName)); err == nil {
		closers = append(closers, lock)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	// etcd unlocks its database during defragmentation, but never its last WAL segment.
	logDir := cmp.Or(walDir, filepath.Join(dataDir, "member", "wal"))
	segments, err := fileutil.ReadDir(logDir, fileutil.WithExt(".wal"))
	// A restore script may omit the service's --wal-dir. The start then moves the converted WAL.
	defaultWALDir := filepath.Join(dataDir, "member", "wal")
	misplaced := walDir != "" && len(segments) == 0 && fileutil.Exist(defaultWALDir)
	if misplaced {
		walDir = ""
		logDir = defaultWALDir
		segments, err = fileutil.ReadDir(logDir, fileutil.WithExt(".wal"))
	}
	if err != nil {
		return nil, err
	}
	for _, name := range segments {
		lock, err := fileutil.TryLockFile(filepath.Join(logDir, name), os.O_WRONLY, 0o600)
		if errors.Is(err, fileutil.ErrLocked) {
			return nil, fmt.Errorf("%w: stop etcd first", disk.ErrLocked)
		} else if err != nil {
			return nil, err
		}
		closers = append(closers, lock)
	}
	d, err := Open(dataDir, walDir)
	if _, hasDetcdWAL := datadir.FindLog(disk.System, logDir); err != nil && walDir != "" && hasDetcdWAL {
		return nil, fmt.Errorf("%w: %s holds an earlier WAL of detcd. After a restore, move its "+
			"contents away", err, walDir)
	}
	if err != nil {
		return nil, err
	}
	closers = append(closers, d)
	if misplaced && (!d.Restored() || d.Stored > d.End.Index) {
		return nil, errors.New("--wal-dir has no WAL of etcd: mount its disk, or correct the flag")
	}
	etcd, err := d.describe(dataDir)
	if err != nil {
		return nil, err
	}
	etcd.Limits = limits
	etcd.Close = release
	return etcd, nil
}

// describe returns the directory's identity and state for the takeover.
func (d *Dir) describe(dataDir string) (_ *boot.Etcd, err error) {
	etcd := &boot.Etcd{Restored: d.Restored()}
	etcd.Identity = boot.Identity{Self: port.MemberID(d.Self.ID), Cluster: d.clusterID}
	etcd.State = func(b offline.RestoreHooks) (*statemachine.Machine, error) {
		if etcd.Restored { // must equal the state that detcdutl restores for other members
			return d.importDatabase(b.Change)
		}
		return d.State(b.Change)
	}
	if etcd.Restored {
		etcd.Bumped, err = d.bumped()
		if err != nil {
			return nil, err
		}
	}
	etcd.Identity.InitialMembers, err = d.Members()
	if err != nil {
		return nil, err
	}
	if !etcd.Restored && len(d.members) > 0 && !d.hasMember(d.Self.ID) {
		return nil, fmt.Errorf("the WAL in %s belongs to member %x, which is not in the database",
			d.walDir, d.Self.ID)
	}
	if has, err := d.hasV2Keys(); has || err != nil {
		return nil, cmp.Or(err, errors.New("it has v2 API keys, which detcd does not serve"))
	}
	etcd.WALDir, err = separateWALDir(filepath.Join(dataDir, "member"), d.walDir)
	return etcd, err
}

// bumped reports whether the database ends with the revision bump of a restore.
func (d *Dir) bumped() (bool, error) {
	state, err := d.database.Metadata()
	if err != nil || state.Compacted != state.Revision {
		return false, err
	}
	revision, err := d.database.BumpedRevision()
	return revision == state.Revision, err
}

// separateWALDir returns the absolute path of the WAL directory, or "" if it is member/wal.
func separateWALDir(member, walDir string) (path string, err error) {
	defaultWALDir := filepath.Join(member, "wal")
	if path, err = filepath.Abs(walDir); err != nil {
		return "", err
	}
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", err
	}
	if sameFile(resolved, defaultWALDir) {
		return "", nil
	}
	for dir := resolved; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if sameFile(dir, member) {
			return "", fmt.Errorf("--wal-dir is inside %s, which would be moved aside", member)
		}
	}
	return path, nil
}

func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}
