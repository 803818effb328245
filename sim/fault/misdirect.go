package fault

import (
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/world"
)

// misdirections have a write of a member go nowhere, or elsewhere in the same file, though the disk says that it is done.
func misdirections(r *Injector, f *strike) bool {
	disk, file := "wal", "wal-"
	if f.yes("snap", 400) {
		disk, file = "snap", []string{"snap-", "reach"}[f.oneOf("file", 3, 1)]
	}
	if disk == "snap" && f.beside("misdirected values").yes("values", 500) {
		file = check.ValuePrefix
	}
	elsewhere := f.between("elsewhere", 0, 1<<30)
	if f.yes("nowhere", 500) {
		elsewhere = world.Nowhere
	}
	struck := false
	for _, s := range f.afflicted() {
		if !mayDamage(s, file) {
			continue
		}
		r.Story.Highlight("%s's next write to %s* will be lost or misdirected", s.Name, file)
		s.Host.Disk(disk).Misdirect(file, elsewhere)
		struck = true
	}
	return struck
}
