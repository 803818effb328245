package rehearsal

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/datadir"
)

// These runbooks bring a member back into its cluster.

// restart requires that no I/O error makes an intact member look damaged or new.
func restart(b *bench) {
	b.flags.RepairFromPeers = b.rng.Permille(500)
	for _, name := range []string{datadir.FormatName, boot.IdentityName} {
		if b.rng.Permille(500) {
			b.must(b.tree.Remove(filepath.Join(memberDir, name)))
		}
	}
	b.serves()
	b.require(b.peers.replaced == 0, invariantKept, "an intact member was replaced")
}

// restartWithLessMemory requires a start with all data, or a refusal that more memory resolves.
func restartWithLessMemory(b *bench) {
	limit := int64(1) << b.rng.Intn(17)
	b.logFits = func(bytes int64) error {
		if bytes > limit {
			return errors.New("raise the memory limit")
		}
		return nil
	}
	if err := b.try(b.start); err != nil {
		b.advises(err, "raise the memory limit")
		b.logFits = nil
	}
	b.serves()
}

// markCorrupt lets the member exit as if its state differed from its peers'.
func markCorrupt(b *bench) {
	var note string
	b.running = func(s *boot.Start) error {
		note = filepath.Join(s.Dir.Notes(), offline.CorruptName)
		return s.WriteCorruptMarker(b.started.Self, integrity.ErrDiffers)
	}
	b.must(b.once(b.start))
	b.running = nil
	if b.rng.Permille(200) {
		b.write("memb", note)
	}
	b.refuses(b.start, "Then start with --repair-from-peers")
	if b.rng.Permille(200) {
		b.neverStarts("Then start with --repair-from-peers")
	}
}

// replace starts with --repair-from-peers, and requires that the member has the id that its peers
// have added, and that they have added only one.
func (b *bench) replace() {
	b.flags.RepairFromPeers = true
	b.flags.JoinExisting = b.rng.Permille(500)
	unmounted := cmp.Or([]string{b.flags.WALDir, ""}[b.rng.Intn(2)], b.flags.DataDir)
	if b.rng.Permille(300) {
		b.unmounted = unmounted
		b.advises(b.once(b.start), "run `mount "+unmounted)
		b.require(b.peers.replaced == 0, invariantKept, "an unmounted disk was taken for a lost one")
		b.unmounted = ""
	}
	b.repeat(b.start)
	b.require(b.started.Self == b.peers.ids[0] && b.peers.replaced == b.owner.Self, invariantKept,
		"member %x has started, and the peers have %+v", b.started.Self, b.peers)
}

// replaceAndKeep is replace for data that is readable, and must stay so.
func (b *bench) replaceAndKeep() {
	b.replace()
	name := fmt.Sprintf("damaged-%x", uint64(b.owner.Self))
	b.holds(filepath.Join(dataDir, name), b.keptWAL(name))
}

func repair(b *bench) {
	switch b.rng.Intn(5) {
	case 0, 1:
		if b.flags.WALDir != "" && b.rng.Permille(500) { // the segments are where etcd has them
			b.machine.disk(walDir).Restore(b.machine.disk(b.logDir()).Image())
			b.must(b.tree.RemoveAll(b.logDir()))
		}
		markCorrupt(b)
		b.replaceAndKeep()
	case 2:
		b.must(errors.Join(b.tree.RemoveAll(walDir), b.tree.RemoveAll(b.logDir())))
		b.refuses(b.start, "start with --repair-from-peers")
		b.replace()
	case 3:
		b.wipe()
		b.replace()
	case 4: // the peers belong to another cluster, so they may lack this member's writes
		markCorrupt(b)
		b.flags.RepairFromPeers = true
		b.peers.cluster++
		b.refuses(b.start, "")
		b.require(b.peers.replaced == 0, invariantKept, "another cluster has replaced a member")
	}
}

// addAgain deletes the data but not the metadata files, perhaps with the WAL's disk, and then
// removes and adds the member.
func addAgain(b *bench) {
	b.must(errors.Join(b.tree.RemoveAll(walDir), b.tree.RemoveAll(b.logDir()),
		b.tree.RemoveAll(snapshotDir)))
	b.flags.JoinExisting = true
	b.refuses(b.start, "Only marker files are left here")
	b.peers.addAgain()
	b.flags.InitialCluster += ",d=" + urlOf("d")
	b.advises(b.once(b.start), "Start with --initial-cluster="+initialCluster)
	b.flags.InitialCluster = initialCluster
	b.repeat(b.start)
	b.require(b.started.Self == b.peers.ids[0], invariantKept, "the removed member has started")
}
