package rehearsal

import (
	"path/filepath"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/scenario/stocketcd"
	"github.com/detcd/detcd/statemachine"
)

const etcdLabel = "rehearsed"

// restoreAsEtcd puts etcd's files into the directories, or reports that there is no backup.
func (b *bench) restoreAsEtcd(overDetcd bool) bool {
	file := b.save()
	if !overDetcd {
		b.wipe()
	}
	b.must(stocketcd.Restore(b.tree, dataDir, b.flags.WALDir, etcdLabel))
	b.etcd = &boot.Etcd{Restoration: b.restoration(file), Restored: true, WALDir: b.flags.WALDir,
		Close: func() error { return nil }}
	return file != nil
}

// freeze gives etcd's state the alarm that a shadow's promotion raises.
func freeze(b *bench) {
	state := b.etcd.State
	b.etcd.State = func(begin offline.RestoreHooks) (*statemachine.Machine, error) {
		change := begin.Change
		begin.Change = func(s *statemachine.Imported) error {
			err := change(s)
			s.Alarms = []*pb.AlarmMember{{Alarm: pb.AlarmType_CORRUPT}}
			return err
		}
		return state(begin)
	}
}

// takeOver requires that etcd finds all its files or the guard, wherever the takeover fails.
func takeOver(b *bench) {
	if !b.restoreAsEtcd(b.rng.Permille(400)) {
		return
	}
	if b.rng.Permille(200) {
		freeze(b) // the operator has chosen to restore this state
	}
	b.repeat(func() error {
		b.require(stocketcd.Holds(b.tree, dataDir, b.flags.WALDir, etcdLabel) ||
			datadir.IsGuard(b.tree, filepath.Join(memberDir, "snap", "db")), invariantKept,
			"etcd would start with a part of its files, or with none")
		return b.start()
	})
	b.holds(dataDir, b.flags.WALDir)
	kept := filepath.Join(dataDir, "etcd-before")
	b.require(stocketcd.Holds(b.tree, kept, b.keptWAL("etcd-before"), etcdLabel), invariantKept,
		"the files of etcd are gone")
}

// keptWAL returns the --wal-dir of the old data that was moved to directories of this name.
func (b *bench) keptWAL(name string) string {
	if b.flags.WALDir == "" {
		return ""
	}
	return filepath.Join(walDir, name)
}

// unsafeTakeovers are the reasons to leave the directory of an etcd that has run alone.
var unsafeTakeovers = []struct {
	advice    string
	overDetcd bool
	arrange   func(*bench)
}{
	{"--follow needs an empty directory", false, func(b *bench) { b.shadow = true }},
	{"choose which data to keep", true, func(*bench) {}},
	{"the shadow's directory", false, freeze},
	{"another member may have later entries", false, func(b *bench) {
		b.etcd.Identity.InitialMembers = b.etcd.Identity.InitialMembers[:3]
	}},
	{"its member was removed", false, func(b *bench) { b.etcd.Identity.Self++ }},
	{"detcdutl import", false, func(b *bench) { b.machine.noSwap = true }},
	{"start without --wal-dir", false, func(b *bench) {
		b.must(stocketcd.Restore(b.tree, dataDir, "", etcdLabel))
		b.etcd.WALDir = walDir
	}},
}

func refuseTakeover(b *bench) {
	unsafe := unsafeTakeovers[b.rng.Intn(len(unsafeTakeovers))]
	if !b.restoreAsEtcd(unsafe.overDetcd) {
		return
	}
	b.etcd.Restored = false
	b.etcd.Identity.InitialMembers = b.etcd.Identity.InitialMembers[:1]
	b.etcd.Identity.Self = b.etcd.Identity.InitialMembers[0].ID
	unsafe.arrange(b)
	b.refuses(b.start, unsafe.advice)
}
