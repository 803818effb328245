package world

import (
	"fmt"
	"slices"
	"strings"
)

// ErrUnreadable is wrapped by the error of a read that hits a bad sector.
var ErrUnreadable = errIO

// defect is a range of a file that does not read back as written. inode.data still holds the
// written bytes, so a run knows the correct content and can restore it.
type defect struct {
	off, size int64
	corrupt   []byte // the size bytes that reads return; nil if reads fail
}

// Defect is a damaged byte range of a file.
type Defect struct {
	File      string
	Off, Size int64
}

// FlipBits flips bits of one byte of a file, until the byte is overwritten. It reports whether it
// changed a byte.
func (d *Disk) FlipBits(name string, off int64, mask byte) bool {
	ino := d.inodeAt(name, off)
	if ino == nil || mask == 0 {
		return false
	}
	ino.addCorruption(off, []byte{ino.visibleByte(off) ^ mask})
	return true
}

// MakeUnreadable makes the sector that holds offset off unreadable, until it is overwritten. It
// reports whether the file has that offset.
func (d *Disk) MakeUnreadable(name string, off int64) bool {
	ino := d.inodeAt(name, off)
	if ino == nil {
		return false
	}
	off -= off % sectorBytes
	ino.defects = append(ino.defects, defect{off: off, size: min(sectorBytes, int64(len(ino.data))-off)})
	return true
}

// Garble makes every byte of a region read back wrong. The region must lie within its file.
func (d *Disk) Garble(region Defect) {
	ino := d.inodeAt(region.File, region.Off)
	inverted := slices.Clone(ino.data[region.Off:][:region.Size])
	for i := range inverted {
		inverted[i] = ^inverted[i]
	}
	ino.addCorruption(region.Off, inverted)
}

// Misdirect makes the next write to a file with the given name prefix succeed without reaching its
// offset. Unless targetSector is negative, the data lands in that sector of the same file, modulo
// the file's size.
func (d *Disk) Misdirect(prefix string, targetSector int64) {
	d.misdirect = &misdirection{prefix, targetSector}
}

// Misdirects reports whether a misdirected write is pending for a file with the given name prefix.
func (d *Disk) Misdirects(prefix string) bool {
	return d.misdirect != nil && strings.HasPrefix(d.misdirect.prefix, prefix)
}

// Nowhere makes Misdirect drop the write.
const Nowhere = -1

type misdirection struct {
	prefix       string
	targetSector int64
}

// RemovedWithDefects reports whether the named file was removed while it had defects.
func (d *Disk) RemovedWithDefects(name string) bool {
	return slices.Contains(d.removedDamaged, name)
}

// Defects returns the disk's damaged ranges.
func (d *Disk) Defects() (all []Defect) {
	for i := range d.names {
		for _, f := range d.names[i].ino.defects {
			all = append(all, Defect{d.names[i].name, f.off, f.size})
		}
	}
	return all
}

// RepairDefects repairs the defects for which fn returns true.
func (d *Disk) RepairDefects(fn func(Defect) bool) {
	for i := range d.names {
		ino := d.names[i].ino
		ino.defects = slices.DeleteFunc(ino.defects, func(f defect) bool { return fn(Defect{d.names[i].name, f.off, f.size}) })
	}
}

// Direct cancels Misdirect.
func (d *Disk) Direct() { d.misdirect = nil }

func (d *Disk) inodeAt(name string, off int64) *inode {
	i, ok := findEntry(d.names, name)
	if !ok || off < 0 || off >= int64(len(d.names[i].ino.data)) {
		return nil
	}
	return d.names[i].ino
}

// addCorruption makes reads at off return p instead of the written data.
func (in *inode) addCorruption(off int64, p []byte) {
	in.defects = append(in.defects, defect{off: off, size: int64(len(p)), corrupt: p})
}

// visibleByte returns the byte that a read gets. The newest defect wins.
func (in *inode) visibleByte(off int64) byte {
	for i := len(in.defects) - 1; i >= 0; i-- {
		if f := &in.defects[i]; f.corrupt != nil && f.off <= off && off < f.off+f.size {
			return f.corrupt[off-f.off]
		}
	}
	return in.data[off]
}

// applyDefects corrupts p, which was read at off. At a bad sector, it returns the number of bytes
// before it and an error.
func (h *handle) applyDefects(p []byte, off int64) (int, error) {
	end := off + int64(len(p))
	readable := end
	for _, d := range h.ino.defects {
		from, to := max(off, d.off), min(end, d.off+d.size)
		if from >= to {
			continue
		}
		if h.disk.host.inLaneWork() {
			h.disk.host.w.Counts.DefectsMet++
			h.disk.host.failedReads++
		}
		if d.corrupt == nil {
			readable = min(readable, from)
		} else {
			copy(p[from-off:to-off], d.corrupt[from-d.off:])
		}
	}
	if readable < end {
		return int(readable - off), &siteError{h.disk.site("read", h.name),
			fmt.Errorf("read %s at offset %d: %w", h.name, readable, ErrUnreadable)}
	}
	return len(p), nil
}

// inLaneWork reports whether a running member is doing lane work. Members access disks only there.
func (h *Host) inLaneWork() bool {
	return h.member != nil && slices.ContainsFunc(h.lanes, func(l *Lane) bool { return l.jobStarted })
}

// clearDefects updates the defects for a write. A bad sector that the write touches becomes good.
// In other defects, only the overwritten bytes do.
func (in *inode) clearDefects(p []byte, off int64) {
	end := off + int64(len(p))
	in.defects = slices.DeleteFunc(in.defects, func(d defect) bool {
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

// write puts p into the page cache. After a misdirected write, reads return the old data at off,
// and p at the target sector.
func (h *handle) write(p []byte, off int64) {
	ino, misdirect := h.ino, h.disk.misdirect
	if misdirect == nil || len(p) == 0 || !strings.HasPrefix(h.name, misdirect.prefix) {
		ino.write(p, off)
		return
	}
	h.disk.misdirect = nil
	h.disk.host.w.Counts.Misdirected++
	before := make([]byte, len(p))
	for i := range before {
		if pos := off + int64(i); pos < int64(len(ino.data)) {
			before[i] = ino.visibleByte(pos)
		}
	}
	ino.write(p, off)
	ino.addCorruption(off, before)
	sectors := (int64(len(ino.data)) - int64(len(p))) / sectorBytes
	if misdirect.targetSector < 0 || sectors <= 0 {
		return
	}
	// A write that lands at its own offset corrupts nothing else.
	if targetSector := misdirect.targetSector % sectors * sectorBytes; targetSector != off {
		ino.addCorruption(targetSector, slices.Clone(p))
	}
}
