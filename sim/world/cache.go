package world

import (
	"bytes"
	"slices"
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
func (in *inode) failSync(d *Disk) {
	disk := *in
	disk.data = bytes.Clone(in.data)
	disk.borrowed = false
	if len(in.undo) > 0 {
		disk.loseSectors(d)
	}
	for off := int64(0); off < int64(len(in.data)); off += sectorBytes {
		end := min(off+sectorBytes, int64(len(in.data)))
		if !bytes.Equal(disk.data[off:end], in.data[off:end]) {
			in.unwritten = append(in.unwritten, sector{off, bytes.Clone(disk.data[off:end])})
		}
	}
	in.undo, in.old = in.undo[:0], in.old[:0] // the size is written with the next sync
}

// removeUnwritten removes the unwritten sectors that overlap [from, to), and calls fn with each.
func (in *inode) removeUnwritten(from, to int64, fn func(sector)) {
	in.unwritten = slices.DeleteFunc(in.unwritten, func(s sector) bool {
		overlaps := s.off < to && from < s.off+sectorBytes
		if overlaps {
			fn(s)
		}
		return overlaps
	})
}

// markDirty prepares a write to [from, to). Each unwritten sector there will reach the disk whole,
// or keep its on-disk content.
func (in *inode) markDirty(from, to int64) {
	in.removeUnwritten(from, to, func(s sector) {
		in.undo = append(in.undo, preimage{s.off, len(in.old), in.lastWrite, uint16(len(s.data))})
		in.old = append(in.old, s.data...)
	})
}

// evict makes reads in [from, to) return the on-disk content.
func (in *inode) evict(from, to int64) {
	in.removeUnwritten(from, to, func(s sector) {
		in.ensureOwned()
		if s.off < int64(len(in.data)) {
			copy(in.data[s.off:], s.data)
		}
	})
}

// evictedData returns the content with all unwritten sectors evicted. The caller must not modify
// it.
func (in *inode) evictedData() []byte {
	c := inode{data: in.data, borrowed: true, unwritten: slices.Clone(in.unwritten)}
	c.evict(0, int64(len(c.data)))
	return c.data
}

// Uncache implements port.File.
func (h *handle) Uncache(off, n int64) { h.ino.evict(off, off+n) }
