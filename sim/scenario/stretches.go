package scenario

import (
	"cmp"
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/liveness"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// Disks lose whole stretches, and files of values are cut or deleted. That may happen to all members
// at once, while nothing else is wrong. Only a value that is hit on every member may be lost then.
// Readers get all others at their first try, and members mend all of them after they have met one.

const stretchPromise = "only a value that is hit on every member is lost"

// stretches is one such case.
type stretches struct {
	run    *Run
	chance *prng.Source
	// hit are the versions that a member can't read, oldest first; looked up, never ranged.
	hit map[*cluster.Seat][]statemachine.Stored
	// bereft is the member whose files are cut or deleted; nil: none. It starts again, and then has its
	// values in other places. So the run takes all of them for hit.
	bereft  *cluster.Seat
	readers int // that have no answer yet
}

// LosesStretches damages stretches of value files, on any number of members.
func LosesStretches(r *Run) {
	c := &stretches{run: r, chance: r.World.Stream("stretches"), hit: map[*cluster.Seat][]statemachine.Stored{}}
	if !r.begin(slices.ContainsFunc(r.Present(), hasValueFiles)) || !settles(r) {
		return
	}
	defer liveness.Steady(r.Cluster)() // a reader gives up on a peer that is silent for a moment
	// A value that is on its way to another place could be hit there, and the run would not know.
	busy := func(s *cluster.Seat) bool { return s.Process == nil || s.Host.LanesBusy() }
	if !r.await("idle disks",
		func() bool { return agreed(r) && !slices.ContainsFunc(r.Present(), busy) }) {
		return
	}
	present := r.Present()
	r.Story.Highlight("value files are corrupted, truncated or deleted")
	c.strike(present)
	r.sleep(c.within(present))
	for more := true; more; { // thousands of values take longer, but must not stall
		files := r.Counts.Scrubbed
		more = r.Advance(r.World.Now()+mendWithin, func() bool { return r.Counts.Scrubbed > files })
	}
	c.judge(present)
	r.destroyed = true
	r.awaitAgreement()
}

// strike damages the members' disks, and has each member meet some of the damage.
func (c *stretches) strike(present []*cluster.Seat) {
	c.chance.Shuffle(len(present), func(i, j int) { present[i], present[j] = present[j], present[i] })
	// Another member stays whole then, and no retained snapshot needs these files.
	if len(present) > 1 && c.run.Setup.Node.RetainLog == (node.Retained{}) && c.chance.Permille(500) {
		c.bereave(present[0])
		present = present[2:]
	}
	for _, s := range present {
		if c.chance.Permille(800) {
			c.spoil(s)
		}
	}
	for _, s := range present {
		if len(c.hit[s]) > 0 {
			s.Host.Do(0, world.Request, func() { c.meet(s) })
		}
	}
}

// spoil damages a stretch in some of a member's files, and notes the versions that need it.
func (c *stretches) spoil(s *cluster.Seat) {
	disk := s.Host.Disk("snap")
	var harmed []world.Defect
	for _, f := range check.ValueFiles(s) {
		if from := c.chance.Between(0, f.Bytes/2); f.Bytes > 0 && c.chance.Permille(700) {
			harmed = append(harmed, world.Defect{File: values.Name(f.Number), Off: from, Size: c.chance.Between(1, f.Bytes-from)})
		}
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	needs := false
	disk.OnRead = func(file string, off, n int64) {
		needs = needs || slices.ContainsFunc(harmed, func(d world.Defect) bool {
			return d.File == file && d.Off < off+n && off < d.Off+d.Size
		})
	}
	all := v.Stored()
	for one, ok, err := all.Next(); ok || err != nil; one, ok, err = all.Next() {
		if needs {
			c.hit[s], needs = append(c.hit[s], one), false
		}
	}
	disk.OnRead, s.ValuesDamaged = nil, true
	for _, d := range harmed {
		c.run.Story.Say("%d bytes at %d of %s are damaged on the disk of %s", d.Size, d.Off, d.File, s.Name)
		disk.Garble(d)
	}
}

// bereave cuts and deletes files of a member: while it is down, or a while before it starts again.
func (c *stretches) bereave(s *cluster.Seat) {
	r, disk, runs := c.run, s.Host.Disk("snap"), c.chance.Permille(400)
	if c.bereft, s.ValuesDamaged = s, true; !runs {
		s.Crash(true)
	}
	files := check.ValueFiles(s)
	if runs { // it takes no more writes without the file that it writes to
		files = files[:max(0, len(files)-1)]
	}
	for _, f := range files {
		switch name := values.Name(f.Number); c.chance.Intn(3) {
		case 0:
			r.Story.Say("%s is deleted on the disk of %s", name, s.Name)
			_ = disk.Remove(name) // it is there
		case 1:
			size := c.chance.Between(0, max(0, f.Bytes-1))
			r.Story.Say("%s is cut to %d bytes on the disk of %s", name, size, s.Name)
			disk.Truncate(name, size)
		}
	}
	r.After(c.chance.Duration(0, 3*time.Second), func() {
		s.Crash(false)
		s.Start(false)
	})
}

// meet has a member read one damaged value, or all keys, or take a backup. It is called in a turn.
func (c *stretches) meet(s *cluster.Seat) {
	m := s.Process.Member
	v := m.AcquireView()
	defer v.Release()
	one := c.hit[s][c.chance.Intn(len(c.hit[s]))]
	_, _ = v.ValueAt(one.Key, one.Revision) // the member is told
	done := func(err error) {
		c.readers--
		c.mayLack(s, "a reader is refused", err)
	}
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Serializable: true}
	if request := []proto.Message{all, &pb.SnapshotRequest{}, nil}[c.chance.Intn(3)]; request != nil {
		c.readers++
		root := statemachine.Caller{User: client.RootUser}
		_, root.AuthRevision = v.Auth()
		c.run.Clients.ServeHere(s.Process, call.Caller{Caller: root}, request, done)
	}
}

// mayLack judges an error of a member. Only one about a value counts.
func (c *stretches) mayLack(s *cluster.Seat, what string, err error) {
	var unread *statemachine.ValueError
	if !errors.As(err, &unread) {
		return
	}
	for _, o := range c.run.Present() {
		_, hit := slices.BinarySearchFunc(c.hit[o], unread.Revision, func(one statemachine.Stored, at statemachine.Revision) int {
			return one.Compare(at)
		})
		if !hit && o != c.bereft && !hasCompacted(o, unread) {
			c.run.Failf(stretchPromise, "at %s, %s: %v. %s has that value", s.Name, what, err, o.Name)
			return
		}
	}
}

// hasCompacted says whether a compaction has taken a version from a member. The clock may bring one
// at any time, and a backup that began before it still needs that version.
func hasCompacted(s *cluster.Seat, version *statemachine.ValueError) bool {
	if s.Process == nil {
		return false
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	kv, err := v.ValueAt(version.Key, version.Revision)
	return kv == nil && err == nil && v.CompactRevision() > version.Revision.Main
}

// within is the time for two quick passes over all values.
func (c *stretches) within(present []*cluster.Seat) (most time.Duration) {
	n := &c.run.Setup.Node
	bytes, step := 16*cmp.Or(int64(n.Limits.ScrubBytes), 256<<10), 2*n.TickInterval+20*c.run.Setup.DiskMost
	for _, s := range present {
		most = max(most, 2*time.Duration(2+s.Host.Disk("snap").Used()/bytes)*step)
	}
	return most
}

// judge reads all values on all members.
func (c *stretches) judge(present []*cluster.Seat) {
	r := c.run
	if r.Failure == nil && c.readers > 0 {
		r.Fail(&cluster.Failure{Promise: "liveness", Story: "a reader of damaged values has no answer"})
	}
	for _, s := range present {
		if r.Failure != nil || s.Process == nil {
			return
		}
		v := s.Process.Member.AcquireView()
		all := v.Stored()
		for _, ok, err := all.Next(); ok || err != nil; _, ok, err = all.Next() {
			c.mayLack(s, "a value is not mended", err)
		}
		v.Release()
	}
	if s := c.bereft; s != nil && r.Failure == nil && check.Needs(s, nil) {
		r.Failf(stretchPromise, "the snapshot of %s still names values in files that are cut or deleted", s.Name)
	}
}

func hasValueFiles(s *cluster.Seat) bool { return len(check.ValueFiles(s)) > 0 }
