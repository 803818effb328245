package check

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// A member may remove a file of values only where nothing leads to it. The run finds the roots by
// itself, and looks at the removal: the read that would fail may never come.

const rootsPromise = "no file goes that something leads to"

// roots is what a run knows of what leads to a member's files.
type roots struct {
	// removed are the files that it has removed in this life.
	removed map[uint32]bool
	// created is the file that it has created last, at createdAt.
	created   string
	createdAt time.Duration
	// named has the files of each snapshot that was looked at; looked up, never ranged.
	named map[snapshot.Info][]uint32
	// slow is a view that somebody reads until slowUntil; nil: nobody does.
	slow      *statemachine.View
	slowUntil time.Duration
}

// guardedDisk is the disk with a member's snapshots and values.
type guardedDisk struct {
	port.Disk
	of *life
}

// abandonsRescue reports whether a removal only takes back the copy of a deleted value file, which
// the member has just failed to restore from its open descriptor.
func (r *life) abandonsRescue(name string) bool {
	return r.Seat.ValuesDamaged && r.roots.created == name &&
		r.roots.createdAt == r.checks.World.Now()
}

// Remove implements port.Disk. What a start that is refused takes back is its own affair.
func (d guardedDisk) Remove(name string) error {
	r := d.of
	if number, is := valueFileNumber(name); is && r.Member != nil && !r.abandonsRescue(name) {
		if root := r.rootOf(number); root != "" {
			r.checks.Failf(rootsPromise, "%s removes %s, though %s has values there", r.Seat.Name, name, root)
		}
		if r.roots.removed == nil {
			r.roots.removed = map[uint32]bool{}
		}
		r.roots.removed[number] = true
	}
	return d.Disk.Remove(name)
}

// Rename implements port.Disk. A snapshot that gets its name shows what a state on its way in has
// needed, and values that were being written.
func (d guardedDisk) Rename(from, to string) error {
	r := d.of
	if err := d.Disk.Rename(from, to); err != nil || !strings.HasPrefix(to, "snap-") {
		return err
	}
	r.roots.named = nil // it may have taken another one's place
	now, _ := r.Seat.Host.Disk("snap").Peek()
	for _, one := range listSnapshots(now) {
		if one.Name != to {
			continue
		}
		files, _ := snapshot.Files(now, one.Index, one.Term, format.Newest) // see namedBy
		if i := slices.IndexFunc(files, func(n uint32) bool { return r.roots.removed[n] }); i >= 0 {
			r.checks.Failf(rootsPromise, "%s has removed %s, and %s names it", r.Seat.Name, values.Name(files[i]), to)
		}
	}
	return nil
}

func valueFileNumber(name string) (number uint32, is bool) {
	if !IsValueFile(name) {
		return 0, false
	}
	_, err := fmt.Sscanf(name, ValuePrefix+"%x", &number)
	return number, err == nil
}

func listSnapshots(d port.Disk) []snapshot.Info {
	all, _ := snapshot.List(d) // never fails
	return all
}

// rootOf says what leads to a file; empty: nothing.
func (r *life) rootOf(number uint32) string {
	v := r.Member.AcquireView()
	defer v.Release()
	if len(v.Pieces(number)) > 0 {
		return "its state"
	}
	if slow := r.roots.slow; slow != nil && len(slow.Pieces(number)) > 0 {
		return "a view in use"
	}
	now, durable := r.Seat.Host.Disk("snap").Peek()
	for _, one := range listSnapshots(now) {
		if slices.Contains(r.namedBy(now, one), number) {
			return one.Name
		}
	}
	for _, one := range listSnapshots(durable) {
		if slices.Contains(r.namedBy(durable, one), number) {
			return one.Name + ", as a loss of power may leave it,"
		}
	}
	return ""
}

// namedBy returns the files that a snapshot on the member's disk names. Of one that the run has
// damaged, these are the files up to the damage.
func (r *life) namedBy(d port.Disk, one snapshot.Info) []uint32 {
	files, known := r.roots.named[one]
	if !known {
		files, _ = snapshot.Files(d, one.Index, one.Term, format.Newest)
		if r.roots.named == nil {
			r.roots.named = map[snapshot.Info][]uint32{}
		}
		r.roots.named[one] = files
	}
	return files
}

// AddSlowReaders has views be read for seconds, as a backup is, while their member takes over
// another one's state.
func (r *Checks) AddSlowReaders() { r.slowReads = r.World.Stream("slow readers") }

// mayReadSlowly is told of each message that comes.
func (r *life) mayReadSlowly(payload []byte) {
	run := r.checks
	if run.slowReads == nil || run.Healed || r.roots.slow != nil || node.MessageKind(payload) != "chunk" {
		return
	}
	if run.slowReads.Permille(500) {
		r.roots.slow = r.Member.AcquireView()
		r.roots.slowUntil = run.World.Now() + run.slowReads.Duration(time.Second, 8*time.Second)
	}
}

// endSlowRead gives the view back when its time is over, or the trouble.
func (r *life) endSlowRead() {
	if run := r.checks; r.roots.slow != nil && (run.Healed || run.World.Now() >= r.roots.slowUntil) {
		r.roots.slow.Release()
		r.roots.slow = nil
	}
}
