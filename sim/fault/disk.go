package fault

import (
	"cmp"
	"time"

	"github.com/detcd/detcd/sim/cluster"
)

// injectSlowDisk makes a member's disks slow for a while.
func injectSlowDisk(in *Injector, f *injection) bool {
	in.slowDisk(f.anyMember("who"), f.between("percent", 500, 30_000), f.duration())
	return true
}

func (in *Injector) slowDisk(s *cluster.Replica, percent int64, d time.Duration) {
	in.Story.Highlight("%s's disk is %dx slower for %v", s.Name, percent/100, d)
	in.Effects.SlowDisk(s.Host, int(percent)).For(d)
}

// injectSlowWAL slows one member's WAL, so that it applies entries long before it fsyncs them. Then
// that member, or all members, lose power.
func injectSlowWAL(in *Injector, f *injection) bool {
	s, percent, d := f.runningMember("who"), int(f.between("percent", 1_000, 20_000)), f.duration()
	all := f.boolean("all", 600)
	if s == nil {
		return false
	}
	in.Story.Highlight("%s's WAL is %dx slower for %v", s.Name, percent/100, d)
	in.Effects.SlowLane(s.Host, cluster.WALLane, percent).For(d)
	in.Effects.After(d, func() {
		for _, other := range in.Replicas {
			if all || other == s {
				crash(other, true, "")
			}
		}
	})
	return true
}

// injectIOHang stalls one lane of a member for seconds, while the others run. For example, the WAL
// hangs while snapshots arrive, or value reads hang while entries arrive.
func injectIOHang(in *Injector, f *injection) bool {
	s, lane, d := f.runningMember("who"), f.intn("lane", len(cluster.Lanes)), f.duration()
	if s == nil {
		return false
	}
	in.Story.Highlight("%s's %s I/O hangs for %v", s.Name, laneName(lane), d)
	in.Effects.StallLane(s.Host, lane).For(d)
	return true
}

// laneName names the I/O that a worker queue does.
func laneName(lane int) string {
	name := cluster.Lanes[lane]
	return cmp.Or(laneNames[name], name)
}

var laneNames = map[string]string{
	"WALLane": "WAL", "SnapshotLane": "snapshot", "WatermarkLane": "WAL watermark",
	"HistoryLane": "catch-up", "ScrubLane": "scrubber", "ValueLane": "value file",
}

// injectBadDisk fills a disk, or fails a write or an fsync. The member may exit, but must lose
// nothing.
func injectBadDisk(in *Injector, f *injection) bool {
	s, disk := f.anyMember("who"), cluster.DiskNames[f.intn("disk", len(cluster.DiskNames))]
	kind, freeBytes, d := f.weighted("kind", 2, 1, 1), f.between("spare", 0, 4<<10), f.duration()
	switch kind {
	case 0:
		in.Story.Highlight("%s's disk is full (%d bytes free) for %v", s.Name, freeBytes, d)
		in.Effects.FillDisk(s.Host, disk, freeBytes).For(d)
	case 1:
		in.Story.Highlight("%s's next fsync will fail", s.Name)
		in.Effects.FailSync(s.Host, disk, false).For(d)
	case 2:
		in.Story.Highlight("%s's next disk write will fail", s.Name)
		in.Effects.FailWrite(s.Host, disk).For(d)
	}
	return true
}

// injectFailedSync fails the fsync of a large write. The next start may then find sectors in the
// page cache that the disk lacks.
func injectFailedSync(in *Injector, f *injection) bool {
	s, disk := f.anyMember("who"), cluster.DiskNames[f.weighted("disk", 2, 1)]
	in.Story.Highlight("%s's next large fsync will fail (%s disk)", s.Name, disk)
	in.Effects.FailSync(s.Host, disk, true).For(f.duration())
	return true
}

// injectIOErrors fails operations of every kind at random. A single failure nearly always hits the
// WAL, but these also reach snapshots, value files, garbage collection and repairs.
func injectIOErrors(in *Injector, f *injection) bool {
	s, disk := f.anyMember("who"), cluster.DiskNames[f.weighted("disk", 1, 4)]
	permille, d := 10<<f.intn("rate", 6), f.duration()
	in.Story.Highlight("%d%% of %s's background I/O fails for %v", permille/10, s.Name, d)
	in.Effects.FailRandomly(s.Host, disk, permille).For(d)
	return true
}

// injectFullDiskRestart restarts a member with a full snapshot disk. It may then be sent a
// snapshot.
func injectFullDiskRestart(in *Injector, f *injection) bool {
	s, freeBytes, d := f.anyMember("who"), f.between("spare", 0, 2<<10), f.duration()
	if !s.Host.Up() {
		return false
	}
	in.Story.Highlight("%s is killed; its disk is full (%d bytes free) for %v", s.Name, freeBytes, d)
	s.Restart(false)
	in.Effects.FillDisk(s.Host, "snap", freeBytes).For(d)
	return true
}
