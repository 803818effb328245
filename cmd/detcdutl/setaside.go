package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/storage/datadir"
)

// newWALBytes is the space of a new member's first WAL segment and its successor.
const newWALBytes = 128 << 20

// setAsideCommand empties a data directory for a restore or a join.
func setAsideCommand(out io.Writer) *cobra.Command {
	var dataDir, walDir, minFree string
	c := &cobra.Command{
		Use:   "set-aside --data-dir DIR",
		Short: "Move a stopped member's data out of the way of a restore or a join",
		Long: `Move the data of a stopped detcd or etcd member to DIR/set-aside-N, and a separate WAL likewise.
Nothing is deleted or copied. If the command is interrupted, repeat it.

detcd then refuses to bootstrap in DIR, until a restored or joined member has served there.
See docs/offline.md#set-data-aside.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return setAside(out, dataDir, walDir, minFree) },
	}
	addDataDirFlag(c, &dataDir)
	c.Flags().StringVar(&walDir, "wal-dir", "", "the member's --wal-dir, if it has one")
	c.Flags().StringVar(&minFree, "min-free", "", "free `space` that the new data needs; 0 skips "+
		"the check (default: the old data's size without its WAL, plus 128MiB for a new WAL)")
	return c
}

func setAside(out io.Writer, dataDir, walDir, minFree string) (err error) {
	if dataDir == "" {
		return errors.New("--data-dir is empty")
	}
	if walDir != "" {
		walDir, err = filepath.Abs(walDir)
		if err != nil {
			return err
		}
	}
	home, inMember, walInMember := findInMember(walDir, dataDir)
	if walInMember {
		dataDir = home
		walDir = inMember
	}
	plan, err := datadir.PlanSetAside(disk.System, dataDir, walDir)
	if err == nil {
		err = cmp.Or(checkRenamable(plan.Renamed()), checkFreeSpace(dataDir, walDir, minFree))
	}
	if err != nil {
		return fmt.Errorf("%w. Nothing was changed", err)
	}
	if err := plan.Run(func() error { return checkStopped(dataDir, walDir) }); err != nil {
		return err
	}
	data, wal := plan.Destinations()
	if disk.System.Exists(data) {
		fmt.Fprintf(out, "The old data is in %s.\n", data)
	} else {
		fmt.Fprintf(out, "%s had no data.\n", dataDir)
	}
	if walInMember {
		wal = filepath.Join(data, strings.TrimPrefix(walDir, dataDir))
	}
	if disk.System.Exists(wal) {
		fmt.Fprintf(out, "The old WAL is in %s.\n", wal)
	} else if walDir != "" && !walInMember {
		fmt.Fprintf(out, "%s had no WAL.\n", walDir)
	}
	// A repeated step may have moved only the remains of a failed attempt.
	all, _ := filepath.Glob(filepath.Join(dataDir, "set-aside-*")) // only for information
	for _, dir := range all {
		if info, err := os.Stat(dir); err == nil && dir != data {
			fmt.Fprintf(out, "The run of %s left %s.\n", info.ModTime().Format(time.DateTime), dir)
		}
	}
	return nil
}

// findInMember reports whether an absolute path is within the member/ of a data directory, however
// the two are spelled. If so, it returns spellings of both in which that is evident.
func findInMember(path, dataDir string) (home, inMember string, found bool) {
	data, err := os.Stat(dataDir)
	if err != nil || path == "" {
		return "", "", false
	}
	resolved, _ := filepath.EvalSymlinks(path) // fails once member/ has moved
	for _, spelling := range []string{path, resolved} {
		for dir := spelling; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			parent, err := os.Stat(filepath.Dir(dir))
			if err == nil && filepath.Base(dir) == datadir.MemberName && os.SameFile(parent, data) {
				return filepath.Dir(dir), spelling, true
			}
		}
	}
	return "", "", false
}

// checkStopped fails if detcd or etcd has locked one of its files.
func checkStopped(dataDir, walDir string) error {
	member := filepath.Join(dataDir, datadir.MemberName)
	walDir = cmp.Or(walDir, filepath.Join(member, datadir.LogName))
	var errs []error
	release := func(lock io.Closer, err error) {
		if err == nil {
			err = lock.Close()
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			errs = append(errs, err)
		}
	}
	for _, dir := range []string{dataDir, member, walDir} {
		release(disk.OpenShared(filepath.Join(dir, datadir.LockName)))
	}
	release(disk.OpenShared(filepath.Join(member, "snap", "db")))
	// etcd unlocks its database during a defragmentation, but never its last WAL segment.
	segments, _ := fileutil.ReadDir(walDir, fileutil.WithExt(".wal")) // it may not exist
	for _, name := range segments {
		release(fileutil.TryLockFile(filepath.Join(walDir, name), os.O_WRONLY, 0o600))
	}
	err := errors.Join(errs...)
	if errors.Is(err, disk.ErrLocked) || errors.Is(err, fileutil.ErrLocked) {
		return fmt.Errorf("%s: %w: stop the member first", dataDir, disk.ErrLocked)
	}
	return err
}

// checkRenamable refuses links and mount points: the new data would not be on their disks.
func checkRenamable(dirs []string) error {
	const missing = "no-such-file"
	for _, dir := range dirs {
		_, linkErr := os.Readlink(dir)
		// Linux compares the mounts before it looks for the file. That also finds a bind mount.
		renameErr := os.Rename(filepath.Join(dir, missing), filepath.Join(filepath.Dir(dir), missing))
		if linkErr == nil || errors.Is(renameErr, syscall.EXDEV) {
			return fmt.Errorf("%s is a link or a mount point, so the new data would go to another "+
				"disk. Remove the link or unmount it, and use that disk through --data-dir or "+
				"--wal-dir", dir)
		}
	}
	return nil
}

// checkFreeSpace assumes that the new data is as large as the old, unless minFree is set.
func checkFreeSpace(dataDir, walDir, minFree string) error {
	if minFree != "" {
		need, err := parse.Size(minFree)
		if err != nil {
			return fmt.Errorf("--min-free %q: %w", minFree, err)
		}
		return requireFree(dataDir, need)
	}
	var need int64
	for _, name := range []string{datadir.SnapshotName, "snap"} {
		entries, _ := os.ReadDir(filepath.Join(dataDir, datadir.MemberName, name)) // it may not exist
		for _, e := range entries {
			if info, err := e.Info(); err == nil {
				need += info.Size()
			}
		}
	}
	// A restore writes its WAL here, even if the member then moves it.
	err := requireFree(dataDir, need+newWALBytes)
	if err == nil && walDir != "" {
		err = requireFree(walDir, newWALBytes)
	}
	return err
}

// requireFree passes where the free space cannot be measured.
func requireFree(dir string, need int64) error {
	for !disk.System.Exists(dir) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	free, err := disk.System.Disk(dir).FreeSpace()
	if err != nil || free >= need {
		return nil
	}
	return fmt.Errorf("%s has %d MiB free, and the new data needs about %d MiB. Free some space, "+
		"or set --min-free", dir, free>>20, need>>20)
}
