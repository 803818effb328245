package world

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/node/port"
)

var errIO = errors.New("input/output error")

// sectorBytes is the unit of atomic disk writes.
const sectorBytes = 512

// inode is a file's content in the page cache, with an undo log of its unsynced writes.
type inode struct {
	data []byte

	// undo has a record for each sector of each write since the last sync, oldest first.
	undo []preimage
	old  []byte // the overwritten bytes, concatenated, except all-zero ranges
	// sizes are the file's sizes since the last sync, oldest first. It is empty if the size is
	// durable.
	sizes      []int64
	syncedSize int64
	lastWrite  uint32
	defects    []defect
	// unwritten are the sectors that a failed sync left only in the page cache. See cache.go.
	unwritten []sector
	// borrowed means that data is shared with another inode, copy-on-write. See Disk.Inherit.
	borrowed bool
}

// preimage records the bytes that a write replaced within one sector.
type preimage struct {
	off   int64
	old   int    // offset in inode.old, or allZero
	write uint32 // the write's number, to detect torn writes
	size  uint16
}

func (p preimage) sector() int64 { return p.off / sectorBytes }

// allZero is preimage.old for zero bytes, which are not stored. Most overwritten bytes are zero,
// because files grow or are preallocated.
const allZero = -1

var emptySector [sectorBytes]byte

// handle is an open file.
type handle struct {
	disk   *Disk
	epoch  uint32
	name   string
	ino    *inode
	closed bool
}

func (h *handle) checkOpen(op string) error {
	if h.closed || h.epoch != h.disk.host.epoch {
		return fmt.Errorf("%s %s: file already closed", op, h.name)
	}
	return nil
}

// ReadAt implements io.ReaderAt.
func (h *handle) ReadAt(p []byte, off int64) (int, error) {
	if err := h.checkOpen("read"); err != nil {
		return 0, err
	}
	if err := h.disk.failAtSite("read", h.name); err != nil {
		return 0, err
	}
	h.disk.reads++
	if h.disk.OnRead != nil {
		h.disk.OnRead(h.name, off, int64(len(p)))
	}
	if off < 0 {
		return 0, fmt.Errorf("read %s: offset %d is negative", h.name, off)
	}
	if off >= int64(len(h.ino.data)) {
		if len(p) == 0 {
			return 0, nil
		}
		return 0, io.EOF
	}
	n := copy(p, h.ino.data[off:])
	if len(h.ino.defects) > 0 {
		if readable, err := h.applyDefects(p[:n], off); err != nil {
			return readable, err
		}
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt implements io.WriterAt.
func (h *handle) WriteAt(p []byte, off int64) (int, error) {
	if err := h.checkOpen("write"); err != nil {
		return 0, err
	}
	if off < 0 {
		return 0, fmt.Errorf("write %s: offset %d is negative", h.name, off)
	}
	d := h.disk
	if d.host.countDownToCrash(false) {
		n := d.host.rng.Intn(len(p) + 1)
		h.ino.write(p[:n], off)
		if 0 < n && n < len(p) {
			d.host.w.Counts.TornWrites++
		}
		panic(crashPanic{})
	}
	if err := d.countOp("write", h.name); err != nil {
		n := len(p) / 2
		if _, random := err.(*siteError); random {
			n = len(p) * d.rng.Intn(3) / 2
		}
		h.ino.write(p[:n], off)
		return n, err
	}
	if d.failingWrites > 0 {
		d.failingWrites--
		n := d.rng.Intn(len(p) + 1)
		h.ino.write(p[:n], off)
		return n, d.fail("write", h.name, errIO)
	}
	if growth := off + int64(len(p)) - int64(len(h.ino.data)); growth > 0 && !d.hasSpace(growth) {
		d.host.w.Counts.DiskFull++
		n := max(0, min(int64(len(p)), d.limit-d.Used()+int64(len(p))-growth))
		h.ino.write(p[:n], off)
		return int(n), d.fail("write", h.name, port.ErrNoSpace)
	}
	h.write(p, off)
	d.host.w.Counts.BytesWritten += uint64(len(p))
	if d.host.w.diskListener != nil {
		d.logf("writes %d bytes at %d of %s", len(p), off, d.nameOf(h.ino))
	}
	d.host.w.Note(DiskWrite, d.host.id, uint64(off), xxhash.Sum64(p))
	return len(p), nil
}

// Size returns the size in bytes.
func (h *handle) Size() (int64, error) {
	if err := h.checkOpen("size of"); err != nil {
		return 0, err
	}
	return int64(len(h.ino.data)), nil
}

// Sync makes the content and size durable. A failed sync leaves the disk as a power loss would, but
// reads still return all written data. See cache.go.
func (h *handle) Sync() error {
	if err := h.checkOpen("sync"); err != nil {
		return err
	}
	d := h.disk
	if err := d.beginOp("sync", h.name); err != nil {
		h.ino.failSync(d)
		return err
	}
	if d.injectSyncFailure(len(h.ino.undo) * sectorBytes) {
		h.ino.failSync(d)
		return d.fail("sync", h.name, errIO)
	}
	h.ino.markSynced()
	d.syncedAt = d.host.w.now
	d.syncs = d.syncs + 1
	d.host.w.Counts.Syncs++
	if d.host.w.diskListener != nil {
		d.logf("syncs %s", d.nameOf(h.ino))
	}
	d.host.w.Note(DiskSync, d.host.id, xxhash.Sum64String(h.name), uint64(len(h.ino.data)))
	return nil
}

// Close closes the file.
func (h *handle) Close() error {
	if err := h.checkOpen("close"); err != nil {
		return err
	}
	h.closed = true
	h.disk.handles = slices.DeleteFunc(h.disk.handles, func(open *handle) bool { return open == h })
	return nil
}

// write puts p into the page cache, and records the old bytes.
func (in *inode) write(p []byte, off int64) {
	if len(p) == 0 {
		return
	}
	in.ensureOwned()
	in.lastWrite++
	end := off + int64(len(p))
	in.markDirty(off, end)
	// A write beyond the end of the file leaves a gap of zeros, which needs no undo record.
	for from := off; from < end; {
		to := min(end, (from/sectorBytes+1)*sectorBytes)
		in.undo = append(in.undo, preimage{from, in.saveOld(from, to), in.lastWrite, uint16(to - from)})
		from = to
	}
	if end > int64(len(in.data)) {
		in.grow(end)
		in.sizes = append(in.sizes, end)
	}
	copy(in.data[off:], p)
	if len(in.defects) > 0 {
		in.clearDefects(p, off)
	}
}

// saveOld copies part of a sector to in.old, and returns its offset there, or allZero.
func (in *inode) saveOld(from, to int64) int {
	if from >= int64(len(in.data)) {
		return allZero
	}
	before := in.data[from:min(to, int64(len(in.data)))]
	if bytes.Equal(before, emptySector[:len(before)]) {
		return allZero
	}
	offset := len(in.old)
	in.old = append(append(in.old, before...), emptySector[len(before):to-from]...)
	return offset
}

// undoWrite reverts a write in data, which is the file's content or a copy.
func (in *inode) undoWrite(data []byte, p preimage) {
	switch {
	case p.off >= int64(len(data)):
	case p.old == allZero:
		copy(data[p.off:], emptySector[:p.size])
	default:
		copy(data[p.off:], in.old[p.old:][:p.size])
	}
}

func (in *inode) grow(size int64) {
	if size <= int64(cap(in.data)) {
		oldLen := len(in.data)
		in.data = in.data[:size]
		clear(in.data[oldLen:])
		return
	}
	// Double the capacity of a file that grows in small steps. A file that is written at once only
	// needs space for a trailer.
	data := make([]byte, size, size+int64(len(in.data))+sectorBytes)
	copy(data, in.data)
	in.data = data
}

// markSynced makes the content and size durable.
func (in *inode) markSynced() {
	in.undo = in.undo[:0]
	in.old = in.old[:0]
	in.sizes = in.sizes[:0]
	in.syncedSize = int64(len(in.data))
}

// losePower reverts each sector, and the size, to one of the states that it had since the last
// sync.
func (in *inode) losePower(d *Disk) {
	if len(in.undo) > 0 {
		in.ensureOwned()
		in.loseSectors(d)
	}
	in.evict(0, int64(len(in.data)))
	if len(in.sizes) > 0 {
		size := in.syncedSize
		if i := d.rng.Intn(len(in.sizes) + 1); i > 0 {
			size = in.sizes[i-1]
		}
		if size < int64(len(in.data)) {
			in.data = in.data[:size]
		}
	}
	in.markSynced()
}

// The outcomes of a power loss for a file's unsynced writes.
const (
	keepRandomSectors = iota // each sector independently
	keepWritePrefix          // all writes up to some point, the last one partly
	keepNoWrites
	keepAllWrites
)

func (in *inode) loseSectors(d *Disk) {
	outcome := d.rng.Weighted([]int{7, 3, 1, 1})
	cut := d.rng.Intn(len(in.undo) + 1)
	// kept[sector] is how many of the sector's unsynced writes reached the disk.
	kept := make(map[int64]int)
	versions := make(map[int64]int)
	var order []int64
	for i, u := range in.undo {
		if versions[u.sector()] == 0 {
			order = append(order, u.sector())
		}
		versions[u.sector()]++
		if outcome == keepAllWrites || outcome == keepWritePrefix && i < cut {
			kept[u.sector()] = versions[u.sector()]
		}
	}
	if outcome == keepRandomSectors {
		for _, s := range order {
			kept[s] = d.rng.Intn(versions[s] + 1)
		}
	}
	in.countLosses(d, kept)
	for i := len(in.undo) - 1; i >= 0; i-- {
		u := in.undo[i]
		versions[u.sector()]--
		if versions[u.sector()] >= kept[u.sector()] {
			in.undoWrite(in.data, u)
		}
	}
}

// countLosses counts the torn and the lost writes.
func (in *inode) countLosses(d *Disk, keptVersions map[int64]int) {
	seen := make(map[int64]int)
	var write uint32
	var kept, lost int
	flush := func() {
		switch {
		case lost > 0 && kept > 0:
			d.host.w.Counts.TornWrites++
		case lost > 0:
			d.host.w.Counts.LostWrites++
		}
		kept, lost = 0, 0
	}
	for _, u := range in.undo {
		if u.write != write {
			flush()
			write = u.write
		}
		if seen[u.sector()] < keptVersions[u.sector()] {
			kept++
		} else {
			lost++
		}
		seen[u.sector()]++
	}
	flush()
}
