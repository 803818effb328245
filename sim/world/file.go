package world

import (
	"bytes"
	"errors"
	"fmt"
	"io"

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

func (f *handle) checkOpen(op string) error {
	if f.closed || f.epoch != f.disk.host.epoch {
		return fmt.Errorf("%s %s: file already closed", op, f.name)
	}
	return nil
}

// ReadAt implements io.ReaderAt.
func (f *handle) ReadAt(p []byte, off int64) (int, error) {
	if err := f.checkOpen("read"); err != nil {
		return 0, err
	}
	f.disk.reads++
	if f.disk.OnRead != nil {
		f.disk.OnRead(f.name, off, int64(len(p)))
	}
	if off < 0 {
		return 0, fmt.Errorf("read %s: offset %d is negative", f.name, off)
	}
	if off >= int64(len(f.ino.data)) {
		if len(p) == 0 {
			return 0, nil
		}
		return 0, io.EOF
	}
	n := copy(p, f.ino.data[off:])
	if len(f.ino.defects) > 0 {
		if readable, err := f.applyDefects(p[:n], off); err != nil {
			return readable, err
		}
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt implements io.WriterAt.
func (f *handle) WriteAt(p []byte, off int64) (int, error) {
	if err := f.checkOpen("write"); err != nil {
		return 0, err
	}
	if off < 0 {
		return 0, fmt.Errorf("write %s: offset %d is negative", f.name, off)
	}
	d := f.disk
	if d.host.countDownToCrash(false) {
		n := d.host.rng.Intn(len(p) + 1)
		f.ino.write(p[:n], off)
		if 0 < n && n < len(p) {
			d.host.w.Counts.TornWrites++
		}
		panic(crashPanic{})
	}
	if err := d.countOp("write"); err != nil {
		f.ino.write(p[:len(p)/2], off)
		return len(p) / 2, err
	}
	if d.failingWrites > 0 {
		d.failingWrites--
		d.injectedErrors++
		n := d.rng.Intn(len(p) + 1)
		f.ino.write(p[:n], off)
		return n, fmt.Errorf("write %s: %w", f.name, errIO)
	}
	if growth := off + int64(len(p)) - int64(len(f.ino.data)); growth > 0 && !d.hasSpace(growth) {
		d.injectedErrors++
		d.host.w.Counts.DiskFull++
		n := max(0, min(int64(len(p)), d.limit-d.Used()+int64(len(p))-growth))
		f.ino.write(p[:n], off)
		return int(n), fmt.Errorf("write %s: %w", f.name, port.ErrNoSpace)
	}
	f.write(p, off)
	d.host.w.Counts.BytesWritten += uint64(len(p))
	if d.host.w.diskListener != nil {
		d.logf("writes %d bytes at %d of %s", len(p), off, d.nameOf(f.ino))
	}
	d.host.w.Note(DiskWrite, d.host.id, uint64(off), xxhash.Sum64(p))
	return len(p), nil
}

// Size returns the size in bytes.
func (f *handle) Size() (int64, error) {
	if err := f.checkOpen("size of"); err != nil {
		return 0, err
	}
	return int64(len(f.ino.data)), nil
}

// Sync makes the content and size durable. A failed sync leaves the disk as a power loss would, but
// reads still return all written data. See cache.go.
func (f *handle) Sync() error {
	if err := f.checkOpen("sync"); err != nil {
		return err
	}
	d := f.disk
	if err := d.beginOp("sync"); err != nil {
		f.ino.failSync(d)
		return err
	}
	if d.injectSyncFailure(len(f.ino.undo) * sectorBytes) {
		f.ino.failSync(d)
		return fmt.Errorf("sync %s: %w", f.name, errIO)
	}
	f.ino.markSynced()
	d.syncedAt = d.host.w.now
	d.syncs = d.syncs + 1
	d.host.w.Counts.Syncs++
	if d.host.w.diskListener != nil {
		d.logf("syncs %s", d.nameOf(f.ino))
	}
	d.host.w.Note(DiskSync, d.host.id, xxhash.Sum64String(f.name), uint64(len(f.ino.data)))
	return nil
}

// Close closes the file.
func (f *handle) Close() error {
	if err := f.checkOpen("close"); err != nil {
		return err
	}
	f.closed = true
	return nil
}

// write puts p into the page cache, and records the old bytes.
func (n *inode) write(p []byte, off int64) {
	if len(p) == 0 {
		return
	}
	n.ensureOwned()
	n.lastWrite++
	end := off + int64(len(p))
	n.markDirty(off, end)
	// A write beyond the end of the file leaves a gap of zeros, which needs no undo record.
	for from := off; from < end; {
		to := min(end, (from/sectorBytes+1)*sectorBytes)
		n.undo = append(n.undo, preimage{from, n.saveOld(from, to), n.lastWrite, uint16(to - from)})
		from = to
	}
	if end > int64(len(n.data)) {
		n.grow(end)
		n.sizes = append(n.sizes, end)
	}
	copy(n.data[off:], p)
	if len(n.defects) > 0 {
		n.clearDefects(p, off)
	}
}

// saveOld copies part of a sector to n.old, and returns its offset there, or allZero.
func (n *inode) saveOld(from, to int64) int {
	if from >= int64(len(n.data)) {
		return allZero
	}
	before := n.data[from:min(to, int64(len(n.data)))]
	if bytes.Equal(before, emptySector[:len(before)]) {
		return allZero
	}
	at := len(n.old)
	n.old = append(append(n.old, before...), emptySector[len(before):to-from]...)
	return at
}

// undoWrite reverts a write in data, which is the file's content or a copy.
func (n *inode) undoWrite(data []byte, p preimage) {
	switch {
	case p.off >= int64(len(data)):
	case p.old == allZero:
		copy(data[p.off:], emptySector[:p.size])
	default:
		copy(data[p.off:], n.old[p.old:][:p.size])
	}
}

func (n *inode) grow(size int64) {
	if size <= int64(cap(n.data)) {
		oldLen := len(n.data)
		n.data = n.data[:size]
		clear(n.data[oldLen:])
		return
	}
	// Double the capacity of a file that grows in small steps. A file that is written at once only
	// needs space for a trailer.
	data := make([]byte, size, size+int64(len(n.data))+sectorBytes)
	copy(data, n.data)
	n.data = data
}

// markSynced makes the content and size durable.
func (n *inode) markSynced() {
	n.undo = n.undo[:0]
	n.old = n.old[:0]
	n.sizes = n.sizes[:0]
	n.syncedSize = int64(len(n.data))
}

// losePower reverts each sector, and the size, to one of the states that it had since the last
// sync.
func (n *inode) losePower(d *Disk) {
	if len(n.undo) > 0 {
		n.ensureOwned()
		n.loseSectors(d)
	}
	n.evict(0, int64(len(n.data)))
	if len(n.sizes) > 0 {
		size := n.syncedSize
		if i := d.rng.Intn(len(n.sizes) + 1); i > 0 {
			size = n.sizes[i-1]
		}
		if size < int64(len(n.data)) {
			n.data = n.data[:size]
		}
	}
	n.markSynced()
}

// The outcomes of a power loss for a file's unsynced writes.
const (
	keepRandomSectors = iota // each sector independently
	keepWritePrefix          // all writes up to some point, the last one partly
	keepNoWrites
	keepAllWrites
)

func (n *inode) loseSectors(d *Disk) {
	outcome := d.rng.Weighted([]int{7, 3, 1, 1})
	cut := d.rng.Intn(len(n.undo) + 1)
	// kept[sector] is how many of the sector's unsynced writes reached the disk.
	kept := make(map[int64]int)
	versions := make(map[int64]int)
	var order []int64
	for i, u := range n.undo {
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
	n.countLosses(d, kept)
	for i := len(n.undo) - 1; i >= 0; i-- {
		u := n.undo[i]
		versions[u.sector()]--
		if versions[u.sector()] >= kept[u.sector()] {
			n.undoWrite(n.data, u)
		}
	}
}

// countLosses counts the torn and the lost writes.
func (n *inode) countLosses(d *Disk, keptVersions map[int64]int) {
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
	for _, u := range n.undo {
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
