package bitnami

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/storage/datadir"
)

// isMarkedStale reports whether a peer has found this disk wiped or old. That peer had the
// cluster's data, and may only be down. Restoring a snapshot would start a second cluster beside
// it.
func isMarkedStale(c *config.Member) bool {
	return disk.System.Exists(filepath.Join(c.DataDir, datadir.MemberName, datadir.StaleName))
}

// clearAbortedBootstrap moves away the empty WAL of a start that never bootstrapped. Taken for
// data, it would make this member start empty while its peers restore the snapshot.
func clearAbortedBootstrap(c *config.Member) (err error) {
	if !boot.NeverBootstrapped(disk.System, c.DataDir, c.WALDir) {
		return nil
	}
	dir, err := disk.OpenDir(c.DataDir, disk.DirOptions{WALDir: c.WALDir})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	if !boot.NeverBootstrapped(disk.System, c.DataDir, c.WALDir) { // now under the lock
		return nil
	}
	member := filepath.Join(c.DataDir, datadir.MemberName)
	if c.WALDir == "" {
		return moveAside(c, member)
	}
	// Only an operator puts segments directly into --wal-dir, which may be a mount point.
	if dir.LogPath() == c.WALDir {
		return fmt.Errorf("the empty WAL of an earlier start is in the way: move %s and %s away",
			c.DataDir, c.WALDir)
	}
	for _, path := range []string{dir.LogPath(), member} {
		if err := moveAside(c, path); err != nil {
			return err
		}
	}
	// This copy of FORMAT goes last: after a crash midway, it keeps the member from starting.
	return disk.System.Remove(filepath.Join(c.DataDir, datadir.FormatName))
}

// moveAside moves a directory into a new one beside it.
func moveAside(c *config.Member, path string) error {
	aside, err := os.MkdirTemp(filepath.Dir(path), "unused-")
	if err != nil {
		return err
	}
	c.Logger.Info("moving away the empty WAL of an earlier start", zap.String("to", aside))
	return disk.System.Move(path, filepath.Join(aside, filepath.Base(path)))
}
