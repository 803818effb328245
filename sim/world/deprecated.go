package world

import (
	"slices"

	"github.com/detcd/detcd/node/port"
)

// Move durably moves a file to another disk of the same host.
//
// Deprecated: Use Tree.
func (d *Disk) Move(from string, to *Disk, name string) error {
	if _, found := findEntry(d.names, from); !found {
		return port.ErrNotExist
	}
	return d.move(from, to, name)
}

// HasName reports whether an open file still has a name on one of the host's disks.
//
// Deprecated: detcd no longer uses it.
func (h *Host) HasName(f port.File) bool {
	names := func(e dirEntry) bool { return e.ino == f.(*handle).ino }
	has := func(d *Disk) bool { return slices.ContainsFunc(d.names, names) }
	return slices.ContainsFunc(h.disks, has)
}
