package rehearsal

import (
	"path/filepath"

	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/scenario/stocketcd"
)

// misplacements put files where they do not belong. Each requires a refusal, if any, and then
// follows its advice.
var misplacements = []func(*bench){
	func(b *bench) { // the directory of an embedded member
		nested := filepath.Join(dataDir, datadir.NestedName)
		b.must(b.tree.Move(memberDir, filepath.Join(nested, datadir.MemberName)))
		b.must(b.tree.Remove(filepath.Join(dataDir, datadir.FormatName)))
		b.refuses(b.start, "run `detcd --data-dir "+nested)
		b.flags.DataDir = nested
	},
	func(b *bench) { // the same beside a member, which takes precedence
		b.must(stocketcd.Restore(b.tree, filepath.Join(dataDir, datadir.NestedName), "", etcdLabel))
	},
	func(b *bench) { // a copy of the segments
		if b.flags.WALDir != "" {
			b.machine.disk(walDir).Restore(b.machine.disk(b.logDir()).Image())
			b.refuses(b.start, "move away those that are not this member's")
			b.machine.disk(walDir).Clear()
		}
	},
	func(b *bench) { // the --wal-dir of an etcd
		b.must(stocketcd.Restore(b.tree, elsewhere, elsewhere, etcdLabel))
		right := b.flags.WALDir
		b.flags.WALDir = elsewhere
		b.refuses(b.start, "Give detcd a separate --wal-dir")
		b.flags.WALDir = right
	},
	func(b *bench) { // the WAL was moved, and the flag added or removed
		b.must(b.tree.Move(b.logDir(), filepath.Join(elsewhere, datadir.LogName)))
		if b.flags.WALDir == "" {
			b.flags.WALDir = walDir
		} else {
			b.flags.WALDir = ""
		}
		b.refuses(b.start, "set --wal-dir to its new location")
		b.flags.WALDir = elsewhere
	},
	func(b *bench) { // a script has backed up member/snap/db, as it would etcd's
		b.write(datadir.GuardText, elsewhere, datadir.MemberName, "snap", "db")
		b.write("", elsewhere, datadir.MemberName, datadir.LogName, "lost+found")
		b.write("", elsewhere, datadir.MemberName, "README")
		b.flags.DataDir = elsewhere
		b.refuses(b.start, "Restore a backup made with `snapshot save`")
		b.flags.DataDir = dataDir
	},
	func(b *bench) { b.write("This is", memberDir, "snap", "db") }, // the start rewrites the guard
	wrongNote("detcd data directory\nformat 99\nwal inside\n", "start the version that wrote it",
		datadir.FormatName),
	wrongNote("detcd data directory\nformat 1\nwal upside\n", "remove this file",
		datadir.FormatName),
	wrongNote("cluster 1", "replace the member", datadir.StaleName),
	wrongNote("old", "its content is", "exchange", "READY"),
}

// wrongNote refuses a start for as long as a metadata file has this text.
func wrongNote(text, advice string, name ...string) func(*bench) {
	return func(b *bench) {
		path := filepath.Join(memberDir, filepath.Join(name...))
		b.write(text, path)
		b.refuses(b.start, advice)
		_, err := datadir.Locate(b.tree, dataDir, b.flags.WALDir)
		b.require(err != nil || name[0] == datadir.StaleName, invariantDamage,
			"tools ignore %s", path)
		b.must(b.tree.Remove(path))
	}
}

func misplace(b *bench) {
	misplacements[b.rng.Intn(len(misplacements))](b)
	b.must(b.once(b.start))
	b.holds(b.flags.DataDir, b.flags.WALDir)
}
