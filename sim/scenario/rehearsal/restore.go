package rehearsal

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/statemachine"
)

// These runbooks make a new cluster from the member's data.

func backupOf(file []byte) *offline.Backup {
	return &offline.Backup{In: bytes.NewReader(file), Size: int64(len(file)), Path: "the backup"}
}

// restoration restores a snapshot file for the member that the flags describe.
func (b *bench) restoration(file []byte) boot.Restoration {
	who, err := b.flags.InitialMembers()
	b.must(err)
	return boot.Restoration{Identity: who, SegmentBytes: b.config.SegmentBytes,
		Limits: b.config.Limits,
		State: func(begin offline.RestoreHooks) (*statemachine.Machine, error) {
			return backupOf(file).State(begin.Change)
		}}
}

// restore is `detcdutl snapshot restore`, without --wal-dir.
func (b *bench) restore(file []byte) {
	opts := b.restoration(file)
	open := func(path string) (lockedDir, error) {
		dir, err := b.openDir(path, "", true)
		return lockedDir{dir}, err
	}
	b.repeat(func() error {
		err := datadir.Make(&b.machine, dataDir, open, func(d lockedDir) error {
			_, err := boot.Restore(&b.machine, d.Dir, opts)
			return err
		})
		if errors.Is(err, fs.ErrExist) && b.machine.failed == nil {
			return nil // an earlier attempt has moved the data into place
		}
		return err
	})
}

func (b *bench) setAside(walDir string) func() error {
	return func() error {
		plan, err := datadir.PlanSetAside(&b.machine, dataDir, walDir)
		if err != nil {
			return err
		}
		return plan.Run(func() error { return nil })
	}
}

func setAsideAndRestore(b *bench) {
	file := b.save()
	if file == nil {
		return
	}
	if b.flags.WALDir != "" && b.rng.Permille(400) {
		b.refuses(b.setAside(""), "add --wal-dir")
		b.must(b.tree.RemoveAll(dataDir)) // now nothing names the old WAL
		b.repeat(b.setAside(""))
		b.restore(file)
		b.refuses(b.start, "Set the data aside again")
		b.repeat(b.setAside(walDir))
	} else {
		setAsideInTwoSteps(b)
	}
	if b.rng.Permille(300) {
		b.neverStarts("Restore a backup")
	}
	b.restore(file)
	b.running = func(s *boot.Start) error { return s.Finish(b.started.Self, nil) }
	b.serves()
	b.require(!b.tree.Exists(filepath.Join(dataDir, datadir.SetAsideName)), invariantRepeat,
		"the marker of the set-aside outlasts the restore")
}

// setAsideInTwoSteps interrupts a set-aside once its marker is written.
func setAsideInTwoSteps(b *bench) {
	plan, err := datadir.PlanSetAside(&b.machine, dataDir, b.flags.WALDir)
	b.must(err)
	if err != nil {
		return
	}
	_ = plan.Run(func() error { // the next start shows the outcome
		_, err := datadir.Locate(b.tree, dataDir, b.flags.WALDir)
		return err
	})
	b.refuses(b.start, "Repeat `detcdutl set-aside`")
	b.repeat(b.setAside(b.flags.WALDir))
	b.holds(plan.Destinations())
}

// restoreByScript restores as scripts for etcd do: they omit the --wal-dir of the service, and may
// force a new cluster at the first start.
func restoreByScript(b *bench) {
	if file := b.save(); file != nil {
		b.wipe()
		b.restore(file)
		b.flags.ForceNewCluster = b.rng.Permille(400)
		b.serves()
	}
}

// recoverAlone follows one of the two runbooks for quorum loss.
func recoverAlone(b *bench) {
	if b.rng.Permille(500) {
		b.flags.ForceNewCluster = true
		b.serves()
		return
	}
	b.repeat(func() error {
		dir, err := b.openDir(dataDir, b.flags.WALDir, false)
		if err == nil {
			_, err = boot.Recover(&b.machine, dir, boot.Recovery{WALDir: b.flags.WALDir,
				NewClusterOptions: offline.NewClusterOptions{Cluster: b.owner.Cluster + 1},
				Logger:            silence{},
				Resources:         offline.Resources{SegmentBytes: b.config.SegmentBytes}})
		}
		return err
	})
	b.serves()
	b.require(b.started.Cluster != b.owner.Cluster, invariantKept, "the old cluster has started")
}
