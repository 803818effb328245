package rehearsal

import (
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/legacytest"
	"github.com/detcd/detcd/sim/scenario/stocketcd"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// writeLegacy replaces the directories by those that an earlier build restores from a backup.
func (b *bench) writeLegacy(file []byte) {
	b.wipe()
	opts := b.restoration(file)
	b.owner = opts.Identity
	b.peers = newPeers(b.owner)
	format := "detcd data directory\nformat 1\nwal inside\n"
	if b.flags.WALDir != "" {
		format = "detcd data directory\nformat 1\nwal outside\n"
	}
	if b.rng.Permille(700) { // detcd 0.1.0 did not write these lines
		format += fmt.Sprintf("wal-dir %q\nlived true\n", b.flags.WALDir)
	}
	if b.rng.Permille(800) { // otherwise it is lost
		b.write(format, dataDir, datadir.FormatName)
	}
	b.write(fmt.Sprintf("cluster %x\nmember %x\n", b.owner.Cluster, uint64(b.owner.Self)),
		dataDir, boot.IdentityName)
	b.write(datadir.GuardText, memberDir, "snap")
	config := b.config
	config.ID = b.owner.Self
	config.ClusterID = b.owner.Cluster
	restored := offline.NewCluster{ID: b.owner.Cluster, Members: b.owner.InitialMembers}
	to := node.Ports{WALDisk: b.tree.Disk(b.logDir()), SnapshotDisk: b.tree.Disk(snapshotDir)}
	b.must(offline.WriteInitialData(config, to,
		func(o store.External) (*statemachine.Machine, error) {
			return opts.State(restored.RestoreHooks(o))
		}))
	b.must(legacytest.UseOldNames(to.WALDisk))
}

// upgradeLayout starts a member on the directory of an earlier build, and fails at every step. etcd
// must never start there.
func upgradeLayout(b *bench) {
	file := b.save()
	if file == nil {
		return
	}
	b.writeLegacy(file)
	if b.rng.Permille(300) {
		markCorrupt(b)
		b.replaceAndKeep()
		return
	}
	b.repeat(func() error {
		served, err := stocketcd.Start(b.tree, dataDir, b.flags.WALDir)
		b.require(!served && err == nil, invariantKept, "etcd starts in the directory: %v", err)
		return b.start()
	})
	b.holds(dataDir, b.flags.WALDir)
	b.must(b.tree.Move(memberDir, filepath.Join(elsewhere, datadir.MemberName)))
	who, _, err := boot.ReadIdentity(b.tree, elsewhere)
	b.require(who.OfLog() == b.owner.OfLog(), invariantKept,
		"member/ lacks the metadata files: %v", err)
}
