package fault

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/world"
)

// slowDisks makes a member's disks slow for a while.
func slowDisks(r *Injector, f *strike) bool {
	r.slowDisk(f.anybody("who"), f.between("percent", 500, 30_000), f.duration())
	return true
}

func (r *Injector) slowDisk(s *cluster.Seat, percent int64, d time.Duration) {
	r.Story.Highlight("%s's disk is %dx slower for %v", s.Name, percent/100, d)
	r.Effects.SlowDisk(s.Host, int(percent)).For(d)
}

// slowWALs make one member's WAL slow, so that it applies entries long before it fsyncs them. Then
// that member, or all members, lose power.
func slowWALs(r *Injector, f *strike) bool {
	s, percent, d := f.victim("who"), int(f.between("percent", 1_000, 20_000)), f.duration()
	all := f.yes("all", 600)
	if s == nil {
		return false
	}
	r.Story.Highlight("%s's WAL is %dx slower for %v", s.Name, percent/100, d)
	r.Effects.SlowLane(s.Host, cluster.WALLane, percent).For(d)
	r.Effects.After(d, func() {
		for _, other := range r.Seats {
			if all || other == s {
				crash(other, true, "")
			}
		}
	})
	return true
}

// hangs stop one lane of a member for seconds, while all its others go on: a log that is not written
// while snapshots come, or a value that is not read while entries do.
func hangs(r *Injector, f *strike) bool {
	s, lane, d := f.victim("who"), f.below("lane", len(cluster.Lanes)), f.duration()
	if s == nil {
		return false
	}
	r.Story.Highlight("%s's %s I/O hangs for %v", s.Name, laneName(lane), d)
	r.Effects.StallLane(s.Host, lane).For(d)
	return true
}

// laneName names the I/O that a worker queue does.
func laneName(lane int) string {
	name := cluster.Lanes[lane]
	return cmp.Or(laneNames[name], name)
}

var laneNames = map[string]string{
	"WALLane": "WAL", "SnapshotLane": "snapshot", "ReachLane": "WAL watermark",
	"HistoryLane": "catch-up", "ScrubLane": "scrubber", "ValueLane": "value file",
}

// badDisks fills a disk, or fails a write or an fsync. The member may exit, but must lose nothing.
func badDisks(r *Injector, f *strike) bool {
	s, disk := f.anybody("who"), cluster.DiskNames[f.below("disk", len(cluster.DiskNames))]
	kind, spare, d := f.oneOf("kind", 2, 1, 1), f.between("spare", 0, 4<<10), f.duration()
	switch kind {
	case 0:
		r.Story.Highlight("%s's disk is full (%d bytes free) for %v", s.Name, spare, d)
		r.Effects.FillDisk(s.Host, disk, spare).For(d)
	case 1:
		r.Story.Highlight("%s's next fsync will fail", s.Name)
		r.Effects.FailSync(s.Host, disk, false).For(d)
	case 2:
		r.Story.Highlight("%s's next disk write will fail", s.Name)
		r.Effects.FailWrite(s.Host, disk).For(d)
	}
	return true
}

// failsSync fails the fsync of a large write. The next start may then find sectors in the page
// cache that the disk lacks.
func failsSync(r *Injector, f *strike) bool {
	s, disk := f.anybody("who"), cluster.DiskNames[f.oneOf("disk", 2, 1)]
	r.Story.Highlight("%s's next large fsync will fail (%s disk)", s.Name, disk)
	r.Effects.FailSync(s.Host, disk, true).For(f.duration())
	return true
}

// ioErrors fails operations of every kind at random. A single failure nearly always hits the WAL,
// but these also reach snapshots, value files, garbage collection and repairs.
func ioErrors(r *Injector, f *strike) bool {
	s, disk := f.anybody("who"), cluster.DiskNames[f.oneOf("disk", 1, 4)]
	permille, d := 10<<f.below("rate", 6), f.duration()
	r.Story.Highlight("%d%% of %s's background I/O fails for %v", permille/10, s.Name, d)
	r.Effects.FailRandomly(s.Host, disk, permille).For(d)
	return true
}

// crams restarts a member with a full snapshot disk. It may be sent a snapshot then.
func crams(r *Injector, f *strike) bool {
	s, spare, d := f.anybody("who"), f.between("spare", 0, 2<<10), f.duration()
	if !s.Host.Up() {
		return false
	}
	r.Story.Highlight("%s is killed; its disk is full (%d bytes free) for %v", s.Name, spare, d)
	s.Restart(false)
	r.Effects.FillDisk(s.Host, "snap", spare).For(d)
	return true
}

// isDiskError reports whether err wraps an error that the member's disk has returned to this
// process.
func isDiskError(s *cluster.Seat, err error) bool {
	return s.Refusals() > s.RefusalsAtStart && !errors.Is(err, wal.ErrCorrupt) &&
		(errors.Is(err, port.ErrNoSpace) || errors.Is(err, world.ErrUnreadable))
}

var diskError = cluster.Excuse{
	Why: verdict.DiskError.Name,
	Applies: func(s *cluster.Seat, err error, starting bool) bool {
		if !starting && isDiskError(s, err) {
			s.Cluster.Counts.Failed++
			return true
		}
		// A start needs no space for value files.
		return isDiskError(s, err) &&
			!(errors.Is(err, port.ErrNoSpace) && strings.Contains(err.Error(), check.ValuePrefix))
	},
}
