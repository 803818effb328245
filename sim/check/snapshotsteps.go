package check

import (
	"strings"

	"github.com/detcd/detcd/node/port"
)

// stepWritesMost bounds the writes to a member's own snapshot in one job of its lane: the blocks of
// a step, the header and the trailer. Values wait for that lane, and writes wait for values.
const stepWritesMost = 16 + 2

// Create implements port.Disk. A received snapshot is exempt: its member applies nothing meanwhile.
func (d guardedDisk) Create(name string, size int64) (port.File, error) {
	d.of.roots.created = name
	d.of.roots.createdAt = d.of.checks.World.Now()
	f, err := d.Disk.Create(name, size)
	r := d.of
	if err != nil || !strings.HasPrefix(name, "snap-") || r.Member == nil ||
		r.Member.Status().Installing {
		return f, err
	}
	r.checkOwnSnapshot(name)
	return ownSnapshot{f, r}, nil
}

type ownSnapshot struct {
	port.File
	of *life
}

// WriteAt implements port.File.
func (f ownSnapshot) WriteAt(p []byte, offset int64) (int, error) {
	r := f.of
	r.stepWrites++
	if r.stepWrites > stepWritesMost {
		r.checks.Failf("a snapshot does not block writes",
			"%s writes more than %d blocks of its snapshot without yielding the lane",
			r.Seat.Name, stepWritesMost)
	}
	return f.File.WriteAt(p, offset)
}
