package fault

import (
	"cmp"

	"github.com/detcd/detcd/sim/cluster"
)

// hangs stop one lane of a member for seconds, while all its others go on: a log that is not written
// while snapshots come, or a value that is not read while entries do.
func hangs(r *Injector, f *strike) bool {
	s, lane, d := f.victim("who"), f.below("lane", len(cluster.Lanes)), f.duration()
	if s == nil || s.Host.Hangs() {
		return false
	}
	r.Story.Highlight("%s's %s I/O hangs for %v", s.Name, laneName(lane), d)
	s.Host.Hang(lane)
	life := s.Process
	r.After(d, func() {
		if s.Process == life {
			s.Host.Unhang()
		}
	})
	return true
}

func endHangs(r *Injector) {
	for _, s := range r.Seats {
		s.Host.Unhang()
	}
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
