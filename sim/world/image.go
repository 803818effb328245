package world

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/node/port"
)

// Image is a disk's content at one moment, both durable and cached.
type Image struct {
	names, durable []dirEntry
	pending        []dirChange
}

// Image returns a deep copy of the disk's content.
func (d *Disk) Image() *Image { return (&Image{d.names, d.durable, d.pending}).copy(false) }

// Restore replaces the disk's content with an image, which can be used again.
func (d *Disk) Restore(i *Image) { d.setImage(i.copy(false)) }

func (d *Disk) setImage(i *Image) {
	d.names = i.names
	d.durable = i.durable
	d.pending = i.pending
}

// Inherit sets the disk to a possible state of from after a power loss. from usually belongs to
// another world. It is not modified, and must not change while d is in use, as they share memory.
func (d *Disk) Inherit(from *Disk) {
	c := (&Image{from.names, from.durable, from.pending}).copy(true)
	d.durable = c.durable
	d.pending = c.pending
	d.losePower()
}

// ensureOwned copies borrowed data, so that it can be modified.
func (in *inode) ensureOwned() {
	if in.borrowed {
		in.data = bytes.Clone(in.data)
		in.borrowed = false
	}
}

func (i *Image) copy(borrow bool) *Image {
	copies := make(map[*inode]*inode) // never iterated
	dup := func(ino *inode) *inode {
		if ino == nil {
			return nil
		}
		if copies[ino] == nil {
			c := *ino
			c.borrowed = true
			if !borrow {
				c.ensureOwned()
			}
			c.unwritten = slices.Clone(ino.unwritten)
			c.undo = append([]preimage(nil), ino.undo...)
			c.old = append([]byte(nil), ino.old...)
			c.sizes = append([]int64(nil), ino.sizes...)
			c.defects = append([]defect(nil), ino.defects...)
			for i := range c.defects {
				c.defects[i].corrupt = bytes.Clone(c.defects[i].corrupt)
			}
			copies[ino] = &c
		}
		return copies[ino]
	}
	c := &Image{}
	for _, e := range i.names {
		c.names = append(c.names, dirEntry{e.name, dup(e.ino)})
	}
	for _, e := range i.durable {
		c.durable = append(c.durable, dirEntry{e.name, dup(e.ino)})
	}
	for _, p := range i.pending {
		c.pending = append(c.pending, dirChange{p.from, p.to, dup(p.ino)})
	}
	return c
}

// Empty reports whether the image has no files.
func (i *Image) Empty() bool { return len(i.names) == 0 }

// Digest returns a hash of all names and contents. Page cache eviction does not change it.
func (d *Disk) Digest() uint64 {
	h := xxhash.New()
	for i := range d.names {
		fmt.Fprintf(h, "%q %d ", d.names[i].name, len(d.names[i].ino.data))
		_, _ = h.Write(d.names[i].ino.evictedData()) // never fails
	}
	return h.Sum64()
}

// Truncate durably shortens a file, as a bad disk or an operator might. Like Overwrite and Clear,
// it reports whether it had an effect.
func (d *Disk) Truncate(name string, size int64) bool {
	i, ok := findEntry(d.names, name)
	if !ok || size < 0 || size >= int64(len(d.names[i].ino.data)) {
		return false
	}
	d.names[i].ino.data = d.names[i].ino.data[:size:size]
	return true
}

// Overwrite copies p into a file, without extending the file.
func (d *Disk) Overwrite(name string, off int64, p []byte) bool {
	i, ok := findEntry(d.names, name)
	if !ok || off < 0 || off >= int64(len(d.names[i].ino.data)) {
		return false
	}
	copy(d.names[i].ino.data[off:], p)
	return true
}

// Clear removes all files.
func (d *Disk) Clear() bool {
	hadFiles := len(d.names) > 0
	d.names = nil
	d.durable = nil
	d.pending = nil
	return hadFiles
}

// Durable returns a read-only disk with the data that is certain to survive a power loss.
func (d *Disk) Durable() port.Disk {
	var s readOnlyDisk
	for _, e := range d.durable {
		s.files = append(s.files, readOnlyFile{name: e.name, data: e.ino.durableData()})
	}
	return s
}

// Unsynced reports whether a power loss could change the content or size of a file.
func (d *Disk) Unsynced(name string) bool {
	i, ok := findEntry(d.names, name)
	if !ok {
		return false
	}
	in := d.names[i].ino
	return len(in.undo)+len(in.sizes)+len(in.unwritten) > 0
}

// Peek returns the current files, and those that a power loss may bring back. It copies nothing,
// does not count as a read, and is valid until the next write.
func (d *Disk) Peek() (now, durable port.Disk) {
	view := func(names []dirEntry) (s readOnlyDisk) {
		for _, e := range names {
			s.files = append(s.files, readOnlyFile{name: e.name, data: e.ino.data})
		}
		return s
	}
	return view(d.names), view(d.durable)
}

// durableData returns the content that completed syncs cover.
func (in *inode) durableData() []byte {
	data := bytes.Clone(in.evictedData())
	for i := len(in.undo) - 1; i >= 0; i-- {
		in.undoWrite(data, in.undo[i])
	}
	if len(in.sizes) > 0 {
		data = data[:min(in.syncedSize, int64(len(data)))]
	}
	return data
}

type readOnlyDisk struct {
	port.Disk
	files []readOnlyFile
}

type readOnlyFile struct {
	port.File
	name string
	data []byte
}

var errReadOnly = errors.New("this disk can only be read")

// List implements port.Disk.
func (d readOnlyDisk) List() ([]string, error) {
	var names []string
	for i := range d.files {
		names = append(names, d.files[i].name)
	}
	return names, nil
}

// Open implements port.Disk.
func (d readOnlyDisk) Open(name string) (port.File, error) {
	for i := range d.files {
		if d.files[i].name == name {
			return &d.files[i], nil
		}
	}
	return nil, fmt.Errorf("open %s: %w", name, port.ErrNotExist)
}

// ReadAt implements port.File.
func (f *readOnlyFile) ReadAt(p []byte, off int64) (int, error) {
	if off < 0 || off >= int64(len(f.data)) {
		return 0, io.EOF
	}
	n := copy(p, f.data[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt implements port.File.
func (f *readOnlyFile) WriteAt([]byte, int64) (int, error) { return 0, errReadOnly }

// Size implements port.File.
func (f *readOnlyFile) Size() (int64, error) { return int64(len(f.data)), nil }

// Uncache implements port.File.
func (f *readOnlyFile) Uncache(_, _ int64) {}

// Close implements port.File.
func (f *readOnlyFile) Close() error { return nil }

// SinceSync returns the time since the disk's last file sync.
func (d *Disk) SinceSync() time.Duration { return time.Duration(d.host.w.now - d.syncedAt) }
