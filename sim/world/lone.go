package world

import (
	"bytes"

	"github.com/detcd/detcd/sim/prng"
)

// This file is for tests of what is written to disks. They need no cluster: they work on a lone
// disk, have it fail or crash at each operation in turn, and look at what is left.

// NewDisk returns an empty disk in a world of its own. It can't tell how much room it has.
func NewDisk() *Disk {
	d := New(0, nil).AddHost(1, 0).Disk("")
	d.Spare = -1
	return d
}

// Clone returns the disk as a new process finds it when the old one was killed: nothing is lost,
// and nothing more is durable. The copy is a lone disk, and has counted no operations.
func (d *Disk) Clone() *Disk {
	c := NewDisk()
	c.setImage(d.Image())
	return c
}

// AfterPowerLoss is Clone for a machine that has lost its power. The seed decides what is left of
// all that was not synced.
func (d *Disk) AfterPowerLoss(seed uint64) *Disk {
	c := d.Clone()
	c.rng = prng.New(seed, "power")
	c.losePower()
	return c
}

// CrashAt runs fn, and ends it in its operation number n on this disk, counted from 1. The seed
// decides how much of a write is done. It says whether fn got as far as that operation.
func (d *Disk) CrashAt(n int, seed uint64, fn func()) (crashed bool) {
	d.host.rng = prng.New(seed, "crash")
	return !d.host.BurnFuse(n-1, fn)
}

// Content returns a file's very bytes, so that a test can damage them; nil if there is no file.
func (d *Disk) Content(name string) []byte {
	if i, ok := findEntry(d.names, name); ok {
		return d.names[i].ino.data
	}
	return nil
}

// Put makes a durable file with this content, in place of one that has the name.
func (d *Disk) Put(name string, content []byte) {
	ino := &inode{data: bytes.Clone(content), syncedSize: int64(len(content))}
	d.names, d.durable = putEntry(d.names, name, ino), putEntry(d.durable, name, ino)
}
