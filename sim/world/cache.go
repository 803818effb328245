package world

import (
	"bytes"
	"slices"

	"github.com/detcd/detcd/node/port"
)

// This file is the page cache after a sync has failed, as Linux has it with ext4 (Rebello et al.,
// "Can Applications Recover from fsync Failures?", 2020). The pages count as clean, and show what
// was written, though the disk lacks it. No later sync writes them, unless they are written to
// again. What the disk has comes to light when they leave the cache.

// sector is what the disk has at a place where the page cache shows something else.
type sector struct {
	off  int64
	data []byte
}

// failSync decides what of the unsynced has reached the disk, and takes all of it for clean.
func (n *inode) failSync(d *Disk) {
	disk := *n
	disk.data, disk.borrowed = bytes.Clone(n.data), false
	if len(n.undo) > 0 {
		disk.loseSectors(d)
	}
	for off := int64(0); off < int64(len(n.data)); off += sectorBytes {
		end := min(off+sectorBytes, int64(len(n.data)))
		if !bytes.Equal(disk.data[off:end], n.data[off:end]) {
			n.unwritten = append(n.unwritten, sector{off, bytes.Clone(disk.data[off:end])})
		}
	}
	n.undo, n.old = n.undo[:0], n.old[:0] // the size is written with the next sync
}

// removeUnwritten removes the unwritten sectors that lie between two offsets, and calls fn with each.
func (n *inode) removeUnwritten(from, to int64, fn func(sector)) {
	n.unwritten = slices.DeleteFunc(n.unwritten, func(s sector) bool {
		overlaps := s.off < to && from < s.off+sectorBytes
		if overlaps {
			fn(s)
		}
		return overlaps
	})
}

// markDirty is called before a write: its sectors go to the disk as a whole, or stay as they are there.
func (n *inode) markDirty(from, to int64) {
	n.removeUnwritten(from, to, func(s sector) {
		n.undo = append(n.undo, preimage{s.off, len(n.old), n.lastWrite, uint16(len(s.data))})
		n.old = append(n.old, s.data...)
	})
}

// evict makes reads between two offsets show what the disk has.
func (n *inode) evict(from, to int64) {
	n.removeUnwritten(from, to, func(s sector) {
		if n.ensureOwned(); s.off < int64(len(n.data)) {
			copy(n.data[s.off:], s.data)
		}
	})
}

// evictedData is the content with all unwritten sectors evicted. The caller must not change it.
func (n *inode) evictedData() []byte {
	c := inode{data: n.data, borrowed: true, unwritten: slices.Clone(n.unwritten)}
	c.evict(0, int64(len(c.data)))
	return c.data
}

// Uncache implements port.Uncacher.
func (f *handle) Uncache(off, n int64) { f.ino.evict(off, off+n) }

var _ port.Uncacher = (*handle)(nil)
