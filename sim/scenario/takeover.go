package scenario

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/scenario/stocketcd"
	"github.com/detcd/detcd/statemachine"
)

const invariantTakeover = "a takeover of etcd's directory loses nothing, wherever it is cut off"

// maxTakeoverSteps is roughly the number of disk operations in a takeover with few values.
const maxTakeoverSteps = 60

// restoreAsEtcd restores a backup as an operator's tool would with etcd's own code. Some tools
// restore twice, the first time with another revision bump. Some clear the directories first.
func (sc *successor) restoreAsEtcd(s *cluster.Replica, file []byte) {
	tree, f := s.Host.Tree(), &s.Flags
	for round := sc.rng.Intn(2); round >= 0 && sc.Failure == nil; round-- {
		var err error
		if sc.rng.Permille(300) {
			err = tree.RemoveAll(filepath.Join(f.DataDir, datadir.MemberName))
		}
		label := fmt.Sprint("restore ", round)
		if err = errors.Join(err, stocketcd.Restore(tree, f.DataDir, f.WALDir, label)); err == nil {
			revisions := sc.revisions
			revisions.RevisionBump += int64(7 * round)
			err = sc.takeOver(s, label, restorationOf(s, file, sc.Setup.Node.Bootstrap, revisions))
		}
		if err != nil {
			sc.Failf(invariantTakeover, "%s: %v", s.Name, err)
		}
	}
}

// takeOver starts a member repeatedly, cutting the power a little later each time, until a start
// completes. In between, etcd must find its data intact, or be locked out.
func (sc *successor) takeOver(s *cluster.Replica, label string, opts boot.Restoration) (err error) {
	tree, f := s.Host.Tree(), s.Flags
	crashAt := sc.rng.Intn(maxTakeoverSteps)
	for completed := false; !completed; crashAt += 1 + sc.rng.Intn(3+crashAt/8+len(sc.committedLog.Log())/100) {
		start := boot.Start{Flags: f, FileSystem: tree, Logger: s.Logger(),
			OpenDir: func() (*datadir.Dir, error) { return s.OpenDir(false) },
			OpenEtcd: func() (*boot.Etcd, error) {
				return &boot.Etcd{Restoration: opts, Restored: true, WALDir: f.WALDir,
					Bumped: opts.KeepRevisions, Close: func() error { return nil }}, nil
			}}
		s.Host.Begin()
		completed = s.Host.RunWithCrash(crashAt, func() { _, err = start.Begin(nil) })
		s.Host.Crash(!completed)
		guard := filepath.Join(f.DataDir, datadir.MemberName, "snap", "db")
		if !stocketcd.Holds(tree, f.DataDir, f.WALDir, label) && !datadir.IsGuard(tree, guard) {
			return errors.New("etcd would start with a part of its files, or with none")
		}
	}
	if err == nil && !etcdFilesKept(s, label) {
		err = errors.New("the files of etcd are gone")
	}
	return err
}

// etcdFilesKept reports whether etcd's restored files were moved aside intact.
func etcdFilesKept(s *cluster.Replica, label string) bool {
	for _, name := range []string{"etcd-before", "etcd-before-2"} {
		walDir := s.Flags.WALDir
		if walDir != "" {
			walDir = filepath.Join(walDir, name)
		}
		if stocketcd.Holds(s.Host.Tree(), filepath.Join(s.Flags.DataDir, name), walDir, label) {
			return true
		}
	}
	return false
}

// restorationOf returns the options that restore a backup for one initial member.
func restorationOf(s *cluster.Replica, file []byte, initialMembers []core.Peer,
	revisions offline.Revisions) boot.Restoration {
	n := &s.Cluster.Setup.Node
	saved := offline.Backup{In: bytes.NewReader(file), Size: int64(len(file)), Path: "the backup"}
	return boot.Restoration{
		Identity: boot.Identity{Self: s.Peer.ID, Cluster: n.ClusterID,
			InitialMembers: initialMembers},
		Revisions: revisions, SegmentBytes: n.SegmentBytes, Limits: n.Limits,
		State: func(b offline.RestoreHooks) (*statemachine.Machine, error) {
			return saved.State(b.Change)
		},
	}
}
