package chart

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/datadir"
)

// hasVerdict reports whether a peer has found this disk wiped or old. That peer had the cluster's
// data, and may only be down. Restoring a snapshot would start a second cluster beside it.
func hasVerdict(c *server.Config) bool {
	return disk.System.Exists(filepath.Join(c.DataDir, datadir.MemberName, datadir.StaleName))
}

// clearAbortedBootstrap moves away the empty WAL of a start that never bootstrapped. Taken for
// data, it would make this member start empty while its peers restore the snapshot.
func clearAbortedBootstrap(c *server.Config) (err error) {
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
	if c.WALDir != "" { // two directories can't be moved atomically
		return fmt.Errorf("the snapshot can't be restored over the empty WAL of an earlier start: "+
			"move %s and %s away", c.DataDir, c.WALDir)
	}
	aside, err := os.MkdirTemp(c.DataDir, "unused-")
	if err != nil {
		return err
	}
	c.Logger.Info("moving away the empty WAL of an earlier start", zap.String("to", aside))
	return disk.System.Move(filepath.Join(c.DataDir, datadir.MemberName),
		filepath.Join(aside, datadir.MemberName))
}
