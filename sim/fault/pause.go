package fault

import (
	"cmp"
	"time"

	"github.com/detcd/detcd/sim/cluster"
)

// pauses holds a member still for a while: it keeps all it knows, and learns late how old it is.
func pauses(r *Injector, f *strike) bool {
	d := f.duration()
	if f.yes("long", 200) {
		d = f.time("long-for", 3*time.Second, 20*time.Second)
	}
	s := f.victim("who")
	if s == nil || s.Host.Paused() {
		return false
	}
	r.Story.Highlight("%s is paused for %v", s.Name, d)
	s.Host.Pause()
	epoch := s.Host.Epoch()
	r.After(d, func() { s.Resume(epoch) })
	return true
}

func resumeAll(r *Injector) {
	for _, s := range r.Seats {
		s.Resume(s.Host.Epoch())
	}
}

// dozes suspend members, as when a virtual machine is stopped: nothing happens there for a while, and the monotonic clock stands still, too. (Where the clock goes on, it
// is a pause.) A leader that wakes up believes that it leads, and that its leases have all their time left.
func dozes(r *Injector, f *strike) bool {
	d, s := f.duration(), f.victim("who")
	if s == nil || s.Host.Paused() {
		return false
	}
	r.Story.Highlight("%s is suspended for %v, with its clock stopped", s.Name, d)
	s.Host.Doze()
	epoch := s.Host.Epoch()
	r.After(d, func() {
		s.Resume(epoch)
		awake(r)
	})
	return true
}

// awake notes that somebody has slept. As after an election, leases may have more time left than before.
func awake(r *Injector) { r.checks.Begun = append(r.checks.Begun, r.Now()) }

func wakeAll(r *Injector) {
	resumeAll(r)
	awake(r)
}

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
