package check

import (
	"strings"

	"github.com/detcd/detcd/node/port"
)

// maxStepWrites bounds the writes to a member's own snapshot in one job of its lane: the blocks of
// a step, the header and the trailer. Values wait for that lane, and writes wait for values.
const maxStepWrites = 16 + 2

// Create implements port.Disk. A received snapshot is exempt: its member applies nothing meanwhile.
func (d checkedDisk) Create(name string, size int64) (port.File, error) {
	d.owner.roots.created = name
	d.owner.roots.createdAt = d.owner.checks.World.Now()
	f, err := d.Disk.Create(name, size)
	ps := d.owner
	if err != nil || !strings.HasPrefix(name, "snap-") || ps.Member == nil ||
		ps.Member.Status().Installing {
		return f, err
	}
	ps.checkOwnSnapshot(name)
	return ownSnapshot{f, ps}, nil
}

type ownSnapshot struct {
	port.File
	owner *processState
}

// WriteAt implements port.File.
func (s ownSnapshot) WriteAt(p []byte, offset int64) (int, error) {
	ps := s.owner
	ps.stepWrites++
	if ps.stepWrites > maxStepWrites {
		ps.checks.Failf("a snapshot does not block writes",
			"%s writes more than %d blocks of its snapshot without yielding the lane",
			ps.Replica.Name, maxStepWrites)
	}
	return s.File.WriteAt(p, offset)
}
