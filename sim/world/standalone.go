package world

import (
	"bytes"

	"github.com/detcd/detcd/sim/world/prng"
)

// This file supports tests of on-disk data, which need no cluster. They use a standalone disk,
// inject an error or crash at each operation in turn, and check the result.

// NewDisk returns an empty disk in its own world. Its FreeSpace method fails.
func NewDisk() *Disk {
	d := New(0, nil).AddHost(1, 0).Disk("")
	d.Spare = -1
	return d
}

// Clone returns a standalone copy of the disk as it is after a process kill: nothing is lost, and
// unsynced data stays unsynced. The copy's counters are zero.
func (d *Disk) Clone() *Disk {
	c := NewDisk()
	c.setImage(d.Image())
	return c
}

// AfterPowerLoss is like Clone, but simulates a power loss. The seed decides which unsynced data
// survives.
func (d *Disk) AfterPowerLoss(seed uint64) *Disk {
	c := d.Clone()
	c.rng = prng.New(seed, "power")
	c.losePower()
	return c
}

// CrashAt runs fn, and crashes it in its operation n on this disk, counted from 1. The seed decides
// how much of a write is done. It reports whether fn reached that operation.
func (d *Disk) CrashAt(n int, seed uint64, fn func()) (crashed bool) {
	d.host.rng = prng.New(seed, "crash")
	return !d.host.RunWithCrash(n-1, fn)
}

// Content returns a file's bytes without copying, so that a test can damage them. It returns nil
// for a missing file.
func (d *Disk) Content(name string) []byte {
	if i, ok := findEntry(d.names, name); ok {
		return d.names[i].ino.data
	}
	return nil
}

// Put creates or replaces a file, durably.
func (d *Disk) Put(name string, content []byte) {
	ino := &inode{data: bytes.Clone(content), syncedSize: int64(len(content))}
	d.names, d.durable = putEntry(d.names, name, ino), putEntry(d.durable, name, ino)
}
