package rehearsal

import (
	"errors"
	"slices"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// fileDamage is what a bad disk or a careless copy does to a whole file.
var fileDamage = []func(d *world.Disk, name string, rng *prng.Source){
	func(d *world.Disk, name string, _ *prng.Source) {
		_ = errors.Join(d.Remove(name), d.SyncDir()) // the file exists
	},
	func(d *world.Disk, name string, rng *prng.Source) { d.Truncate(name, offsetIn(d, name, rng)) },
	func(d *world.Disk, name string, rng *prng.Source) {
		d.Corrupt(name, offsetIn(d, name, rng), 4)
	},
	func(d *world.Disk, name string, _ *prng.Source) { clear(d.Content(name)) },
	func(d *world.Disk, name string, rng *prng.Source) {
		d.Put(name, slices.Concat(d.Content(name), make([]byte, 1+rng.Intn(5000))))
	},
	func(d *world.Disk, name string, rng *prng.Source) { // it has the content of a neighbour
		names, _ := d.List() // never fails here
		d.Put(name, d.Content(names[max(0, slices.Index(names, name)-1)]))
	},
	func(d *world.Disk, name string, _ *prng.Source) { // it also exists under its former name
		d.Put(strings.TrimSuffix(name, ".seg")+".log", d.Content(name))
	},
}

// offsetIn prefers the start of a file, which has its header.
func offsetIn(d *world.Disk, name string, rng *prng.Source) int64 {
	return int64(rng.Intn(1 + len(d.Content(name))>>rng.Intn(8)))
}

// damageFiles damages one file, or both copies of the lineage file.
func damageFiles(b *bench) {
	log := b.machine.disk(b.logDir())
	snapshots := b.machine.disk(snapshotDir)
	watermark, err := wal.ReadWatermark(snapshots)
	b.must(err)
	disks := []*world.Disk{log, snapshots}
	names, _ := disks[b.rng.Intn(2)].List() // never fails here
	name := names[b.rng.Intn(len(names))]
	if b.rng.Permille(300) { // there may be many value files, and only one of these
		name = []string{wal.WatermarkName, "lineage"}[b.rng.Weighted([]int{3, 1})]
	}
	kind := b.rng.Intn(len(fileDamage))
	for _, d := range disks {
		if d.Content(name) != nil {
			fileDamage[kind](d, name, b.rng)
		}
	}
	b.checks.Story.Say("%s has damage of kind %d", name, kind)
	if err = b.try(b.start); err != nil {
		b.advises(err, "--repair-from-peers")
		checkVerify(b, name)
	}
	if values.IsFile(name) && err == nil {
		err = b.read(dataDir, b.flags.WALDir, func(h *offline.ReadResult) error { return h.CheckComplete(false) })
	}
	b.repeat(func() error { return salvage(b, name, err == nil, watermark) })
}

// checkVerify requires that `detcdutl verify` finds damage that refuses a start.
func checkVerify(b *bench, name string) {
	data := boot.Data(b.tree, dataDir, b.flags.WALDir, b.logDir(), snapshotDir, silence{})
	data.HasRun = true
	verified, err := data.Verify(offline.Note{})
	b.require(err == nil && slices.ContainsFunc(verified.Damages,
		func(d offline.Damage) bool { return !d.NonFatal }), invariantDamage,
		"the start refuses %s, and a verification finds %+v: %v", name, verified, err)
}

// salvage requires that the intact data is a state of the cluster. If the member has started, it
// must also have the entries up to its watermark: later damage looks like a torn write.
func salvage(b *bench, name string, started bool, watermark *wal.Watermark) error {
	s, err := offline.ReadIntact(core.Config{},
		node.Ports{WALDisk: b.machine.Disk(b.logDir()), SnapshotDisk: b.machine.Disk(snapshotDir)})
	if err != nil {
		if !started && errors.Is(err, offline.ErrNothingLeft) {
			return b.machine.failed
		}
		return err
	}
	defer s.Close()
	hash, known := b.checks.States.At(s.Index)
	b.require(!known || s.Index > s.Committed || hash == s.StateHash(), invariantDamage,
		"%s is damaged, and the state after entry %d differs from the cluster's", name, s.Index)
	b.require(!started || b.machine.failed != nil || s.Index >= watermark.Last, invariantDamage,
		"%s is damaged, and the member starts with %d of %d entries", name, s.Index, watermark.Last)
	return b.machine.failed
}
