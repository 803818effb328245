package scenario

import (
	"cmp"
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/liveness"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// Extents of value files are corrupted, and files are truncated or deleted, possibly on all members
// at once. Only a value that is damaged on every member may be lost. Reads of all others must
// succeed at the first attempt, and a member that finds one damaged value must repair all of its
// own.

const invariantValueLoss = "only a value that is hit on every member is lost"

// extentLoss is the state of that disaster.
type extentLoss struct {
	run *Run
	rng *prng.Source
	// damaged lists each member's unreadable versions, oldest first. It is never iterated.
	damaged map[*cluster.Replica][]statemachine.Stored
	// lostFiles is the member whose files are truncated or deleted, or nil. Its values move when it
	// restarts, so all of them count as damaged.
	lostFiles    *cluster.Replica
	pendingReads int
}

// LosesExtents corrupts extents (byte ranges) of value files, on any number of members.
func LosesExtents(r *Run) {
	l := &extentLoss{run: r, rng: r.World.Stream("stretches"), damaged: map[*cluster.Replica][]statemachine.Stored{}}
	if !r.begin(slices.ContainsFunc(r.Present(), hasValueFiles)) || !awaitStableLeader(r) {
		return
	}
	defer liveness.Steady(r.Cluster)() // a reader gives up on a briefly silent peer
	r.sleep(cluster.CacheCycle)        // a copy in the value cache would hide the damage
	// A value that is being moved could be damaged at its new location, unknown to the run.
	busy := func(s *cluster.Replica) bool { return s.Process == nil || s.Host.LanesBusy() }
	if !r.await("idle disks",
		func() bool { return converged(r) && !slices.ContainsFunc(r.Present(), busy) }) {
		return
	}
	present := r.Present()
	r.Story.Highlight("value files are corrupted, truncated or deleted")
	l.inject(present)
	r.sleep(l.repairTime(present))
	for more := true; more; { // thousands of values take longer, but must not stall
		files := r.Counts.Scrubbed
		more = r.Advance(r.World.Now()+valueRepairTimeout, func() bool { return r.Counts.Scrubbed > files })
	}
	l.verify(present)
	r.destroyed = true
	r.AwaitConvergence()
}

// inject damages the members' disks, and makes each member read some of the damage.
func (l *extentLoss) inject(present []*cluster.Replica) {
	l.rng.Shuffle(len(present), func(i, j int) { present[i], present[j] = present[j], present[i] })
	// Another member then stays intact, and no retained snapshot needs these files.
	if len(present) > 1 && l.run.Setup.Node.RetainLog == (core.Retained{}) && l.rng.Permille(500) {
		l.loseFiles(present[0])
		present = present[2:]
	}
	for _, s := range present {
		if l.rng.Permille(800) {
			l.corruptExtents(s)
		}
	}
	for _, s := range present {
		if len(l.damaged[s]) > 0 {
			s.Host.Do(0, world.Request, func() { l.readDamaged(s) })
		}
	}
}

// corruptExtents corrupts an extent in some of a member's files, and records the affected versions.
func (l *extentLoss) corruptExtents(s *cluster.Replica) {
	disk := s.Host.Disk("snap")
	var defects []world.Defect
	for _, f := range check.ValueFiles(s) {
		if from := l.rng.Between(0, f.Bytes/2); f.Bytes > 0 && l.rng.Permille(700) {
			defects = append(defects, world.Defect{File: values.Name(f.Number), Off: from, Size: l.rng.Between(1, f.Bytes-from)})
		}
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	readsDefect := false
	disk.OnRead = func(file string, off, n int64) {
		readsDefect = readsDefect || slices.ContainsFunc(defects, func(d world.Defect) bool {
			return d.File == file && d.Off < off+n && off < d.Off+d.Size
		})
	}
	all := v.Stored()
	for version, ok, err := all.Next(); ok || err != nil; version, ok, err = all.Next() {
		if readsDefect {
			l.damaged[s], readsDefect = append(l.damaged[s], version), false
		}
	}
	disk.OnRead = nil
	s.ValuesDamaged = true
	for _, d := range defects {
		l.run.Story.Say("%d bytes at %d of %s are damaged on the disk of %s", d.Size, d.Off, d.File, s.Name)
		disk.Garble(d)
	}
}

// loseFiles truncates and deletes files of a member, while it is down or shortly before a restart.
func (l *extentLoss) loseFiles(s *cluster.Replica) {
	r, disk, whileRunning := l.run, s.Host.Disk("snap"), l.rng.Permille(400)
	l.lostFiles = s
	s.ValuesDamaged = true
	if !whileRunning {
		s.Crash(true)
	}
	files := check.ValueFiles(s)
	if whileRunning { // without its active file it would accept no writes
		files = files[:max(0, len(files)-1)]
	}
	for _, f := range files {
		switch name := values.Name(f.Number); l.rng.Intn(3) {
		case 0:
			r.Story.Say("%s is deleted on the disk of %s", name, s.Name)
			_ = disk.Remove(name) // it exists
		case 1:
			size := l.rng.Between(0, max(0, f.Bytes-1))
			r.Story.Say("%s is truncated to %d bytes on the disk of %s", name, size, s.Name)
			disk.Truncate(name, size)
		}
	}
	r.After(l.rng.Duration(0, 3*time.Second), func() {
		s.Crash(false)
		s.Start(false)
	})
}

// readDamaged reads one damaged value, and sometimes all keys or a snapshot. It must be called in a
// turn.
func (l *extentLoss) readDamaged(s *cluster.Replica) {
	m := s.Process.Member
	v := m.AcquireView()
	defer v.Release()
	version := l.damaged[s][l.rng.Intn(len(l.damaged[s]))]
	_, _ = v.ValueAt(version.Key, version.Revision) // reports the damage to the member
	done := func(err error) {
		l.pendingReads--
		l.checkValueError(s, "a reader is refused", err)
	}
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Serializable: true}
	if request := []proto.Message{all, &pb.SnapshotRequest{}, nil}[l.rng.Intn(3)]; request != nil {
		l.pendingReads++
		root := logentry.Caller{User: client.RootUser}
		_, root.AuthRevision = v.Auth()
		l.run.Clients.ServeHere(s.Process, call.Caller{Caller: root}, request, done)
	}
}

// checkValueError fails the run if err is a ValueError for a value that some member has intact.
func (l *extentLoss) checkValueError(s *cluster.Replica, description string, err error) {
	var valueErr *store.ValueError
	if !errors.As(err, &valueErr) {
		return
	}
	for _, o := range l.run.Present() {
		_, hit := slices.BinarySearchFunc(l.damaged[o], valueErr.Revision, func(version statemachine.Stored, revision store.Revision) int {
			return version.Compare(revision)
		})
		if !hit && o != l.lostFiles && !hasCompacted(o, valueErr) {
			l.run.Failf(invariantValueLoss, "at %s, %s: %v. %s has that value", s.Name, description, err, o.Name)
			return
		}
	}
}

// hasCompacted reports whether a member has compacted a version. Auto-compaction may run at any
// time, and a backup that began earlier still needs that version.
func hasCompacted(s *cluster.Replica, version *store.ValueError) bool {
	if s.Process == nil {
		return false
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	kv, err := v.ValueAt(version.Key, version.Revision)
	return kv == nil && err == nil && v.CompactRevision() > version.Revision.Main
}

// repairTime returns the time for two fast passes over all values.
func (l *extentLoss) repairTime(present []*cluster.Replica) (d time.Duration) {
	n := &l.run.Setup.Node
	bytes, step := 16*cmp.Or(int64(n.Limits.ScrubBytes), 256<<10), 2*n.TickInterval+20*l.run.Setup.MaxDiskLatency
	for _, s := range present {
		d = max(d, 2*time.Duration(2+s.Host.Disk("snap").Used()/bytes)*step)
	}
	return d
}

// verify reads all values on all members.
func (l *extentLoss) verify(present []*cluster.Replica) {
	r := l.run
	if r.Failure == nil && l.pendingReads > 0 {
		r.Fail(&cluster.Failure{Invariant: "liveness", Message: "a read of damaged values has no response"})
	}
	for _, s := range present {
		if r.Failure != nil || s.Process == nil {
			return
		}
		v := s.Process.Member.AcquireView()
		all := v.Stored()
		for _, ok, err := all.Next(); ok || err != nil; _, ok, err = all.Next() {
			l.checkValueError(s, "a value is not repaired", err)
		}
		v.Release()
	}
	if s := l.lostFiles; s != nil && r.Failure == nil && check.Needs(s, nil) {
		r.Failf(invariantValueLoss, "the snapshot of %s still references files that are truncated or deleted", s.Name)
	}
}

func hasValueFiles(s *cluster.Replica) bool { return len(check.ValueFiles(s)) > 0 }
