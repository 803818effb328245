package world

import (
	"bytes"
	"slices"

	"github.com/detcd/detcd/node/port"
)

// This file models the page cache of Linux with ext4 after a failed fsync (Rebello et al., "Can
// Applications Recover from fsync Failures?", 2020). The pages are marked clean and keep the new
// data, although the disk lacks it. No later fsync writes them, unless they are modified again.
// Reads return the disk's data once the pages are evicted.

// sector is the on-disk content of a sector that differs from the page cache.
type sector struct {
	off  int64
	data []byte
}

// failSync decides which unsynced sectors have reached the disk, and marks all of them clean.
func (n *inode) failSync(d *Disk) {
	disk := *n
	disk.data = bytes.Clone(n.data)
	disk.borrowed = false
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

// removeUnwritten removes the unwritten sectors that overlap [from, to), and calls fn with each.
func (n *inode) removeUnwritten(from, to int64, fn func(sector)) {
	n.unwritten = slices.DeleteFunc(n.unwritten, func(s sector) bool {
		overlaps := s.off < to && from < s.off+sectorBytes
		if overlaps {
			fn(s)
		}
		return overlaps
	})
}

// markDirty prepares a write to [from, to). Each unwritten sector there will reach the disk whole,
// or keep its on-disk content.
func (n *inode) markDirty(from, to int64) {
	n.removeUnwritten(from, to, func(s sector) {
		n.undo = append(n.undo, preimage{s.off, len(n.old), n.lastWrite, uint16(len(s.data))})
		n.old = append(n.old, s.data...)
	})
}

// evict makes reads in [from, to) return the on-disk content.
func (n *inode) evict(from, to int64) {
	n.removeUnwritten(from, to, func(s sector) {
		n.ensureOwned()
		if s.off < int64(len(n.data)) {
			copy(n.data[s.off:], s.data)
		}
	})
}

// evictedData returns the content with all unwritten sectors evicted. The caller must not modify
// it.
func (n *inode) evictedData() []byte {
	c := inode{data: n.data, borrowed: true, unwritten: slices.Clone(n.unwritten)}
	c.evict(0, int64(len(c.data)))
	return c.data
}

// Uncache implements port.Uncacher.
func (f *handle) Uncache(off, n int64) { f.ino.evict(off, off+n) }

var _ port.Uncacher = (*handle)(nil)
