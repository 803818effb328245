package world

import (
	"fmt"
	"slices"
	"strings"
)

// ErrUnreadable is what errors.Is finds in the error of a read that meets sectors which can't be read.
var ErrUnreadable = errIO

// defect is a place in a file that does not give back what was written there. What was written stands in inode.data all the same: so a run knows what is
// owed, and can mend the disk.
type defect struct {
	off, size int64
	corrupt   []byte // what is read in place of it, size bytes; nil: the read fails
}

// Defect names a defect: where it begins, and how long it is, in bytes.
type Defect struct {
	File      string
	Off, Size int64
}

// Rot flips bits of one byte of a file: who reads it from now on reads the wrong byte, until it is written again. It says whether there is such a byte.
func (d *Disk) Rot(name string, off int64, mask byte) bool {
	ino := d.inodeAt(name, off)
	if ino == nil || mask == 0 {
		return false
	}
	ino.addCorruption(off, []byte{ino.visibleByte(off) ^ mask})
	return true
}

// Spoil makes the sector of a file that holds the byte at off one that can't be read, until it is written again. It says whether there is such a byte.
func (d *Disk) Spoil(name string, off int64) bool {
	ino := d.inodeAt(name, off)
	if ino == nil {
		return false
	}
	off -= off % sectorBytes
	ino.defects = append(ino.defects, defect{off: off, size: min(sectorBytes, int64(len(ino.data))-off)})
	return true
}

// Garble has each byte of a stretch, which must lie within its file, be read as another one.
func (d *Disk) Garble(region Defect) {
	ino := d.inodeAt(region.File, region.Off)
	inverted := slices.Clone(ino.data[region.Off:][:region.Size])
	for i := range inverted {
		inverted[i] = ^inverted[i]
	}
	ino.addCorruption(region.Off, inverted)
}

// Misdirect has the next write to a file whose name begins with prefix be reported as done, though it never gets to its place. Where elsewhere is not
// negative, the write ends up in that sector of the same file (counted round and round).
func (d *Disk) Misdirect(prefix string, targetSector int64) {
	d.misdirect = &misdirection{prefix, targetSector}
}

// Misdirects says whether the write that Misdirect spoke of is yet to come, and goes to a file whose name begins with prefix.
func (d *Disk) Misdirects(prefix string) bool {
	return d.misdirect != nil && strings.HasPrefix(d.misdirect.prefix, prefix)
}

// Nowhere is no sector: see Misdirect.
const Nowhere = -1

type misdirection struct {
	prefix       string
	targetSector int64
}

// Wreck says whether a file was removed that had defects.
func (d *Disk) Wreck(name string) bool { return slices.Contains(d.removedDamaged, name) }

// Defects lists the places of this disk that do not give back what was written.
func (d *Disk) Defects() (all []Defect) {
	for i := range d.names {
		for _, f := range d.names[i].ino.defects {
			all = append(all, Defect{d.names[i].name, f.off, f.size})
		}
	}
	return all
}

// Mend has those defects give back what was written for which fn says so.
func (d *Disk) Mend(fn func(Defect) bool) {
	for i := range d.names {
		n := d.names[i].ino
		n.defects = slices.DeleteFunc(n.defects, func(f defect) bool { return fn(Defect{d.names[i].name, f.off, f.size}) })
	}
}

// Direct takes Misdirect back.
func (d *Disk) Direct() { d.misdirect = nil }

func (d *Disk) inodeAt(name string, off int64) *inode {
	i, ok := findEntry(d.names, name)
	if !ok || off < 0 || off >= int64(len(d.names[i].ino.data)) {
		return nil
	}
	return d.names[i].ino
}

// addCorruption has a file show p from off on, whatever was written there.
func (n *inode) addCorruption(off int64, p []byte) {
	n.defects = append(n.defects, defect{off: off, size: int64(len(p)), corrupt: p})
}

// visibleByte is the byte that a read gets. The newest defect counts.
func (n *inode) visibleByte(off int64) byte {
	for i := len(n.defects) - 1; i >= 0; i-- {
		if f := &n.defects[i]; f.corrupt != nil && f.off <= off && off < f.off+f.size {
			return f.corrupt[off-f.off]
		}
	}
	return n.data[off]
}

// applyDefects puts into p, which was read from off on, what the defects show. Where a part of p can't be read, it returns how much comes before that, and an error.
func (f *handle) applyDefects(p []byte, off int64) (int, error) {
	end := off + int64(len(p))
	readable := end
	for _, d := range f.ino.defects {
		from, to := max(off, d.off), min(end, d.off+d.size)
		if from >= to {
			continue
		}
		if f.disk.host.inLaneWork() {
			f.disk.host.w.Counts.DefectsMet++
		}
		if d.corrupt == nil {
			readable = min(readable, from)
		} else {
			copy(p[from-off:to-off], d.corrupt[from-d.off:])
		}
	}
	if readable < end {
		return int(readable - off), fmt.Errorf("read %s at offset %d: %w", f.name, readable, ErrUnreadable)
	}
	return len(p), nil
}

// inLaneWork says whether a running member reads just now: it does so in its lanes only.
func (h *Host) inLaneWork() bool {
	return h.member != nil && slices.ContainsFunc(h.lanes, func(l *Lane) bool { return l.jobStarted })
}

// clearDefects is what a write does to defects: a sector that can't be read is replaced by a good one, and of the others the bytes that are written are
// good again.
func (n *inode) clearDefects(p []byte, off int64) {
	end := off + int64(len(p))
	n.defects = slices.DeleteFunc(n.defects, func(d defect) bool {
		from, to := max(off, d.off), min(end, d.off+d.size)
		if from >= to {
			return false
		}
		if d.corrupt != nil {
			copy(d.corrupt[from-d.off:], p[from-off:to-off])
		}
		return d.corrupt == nil || to-from == d.size
	})
}

// write puts p into the page cache. A write that goes astray leaves its place as it was, as far as readers see, and shows p elsewhere.
func (f *handle) write(p []byte, off int64) {
	n, a := f.ino, f.disk.misdirect
	if a == nil || len(p) == 0 || !strings.HasPrefix(f.name, a.prefix) {
		n.write(p, off)
		return
	}
	f.disk.misdirect = nil
	f.disk.host.w.Counts.Misdirected++
	before := make([]byte, len(p))
	for i := range before {
		if at := off + int64(i); at < int64(len(n.data)) {
			before[i] = n.visibleByte(at)
		}
	}
	n.write(p, off)
	n.addCorruption(off, before)
	sectors := (int64(len(n.data)) - int64(len(p))) / sectorBytes
	if a.targetSector < 0 || sectors <= 0 {
		return
	}
	if targetSector := a.targetSector % sectors * sectorBytes; targetSector != off { // its own place would be no other
		n.addCorruption(targetSector, slices.Clone(p))
	}
}
