package scenario

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// At the end of some runs all members but one are lost for good, while clients write. Its operator has the one that is left go on alone, as --force-new-cluster does, or makes a new
// cluster of what it has, as detcdutl does. The one that is left is one that has all that was committed: else nobody could promise anything. It need not know that it is committed.

// lastOnes has the cluster go on from one member, in some runs.
func lastOnes(r *Run) {
	chance := r.World.Stream("last ones")
	if r.Failure != nil || !chance.Permille(300) || len(r.Present()) < 2 {
		return
	}
	r.Clients.Quiet = false
	w := &lastWrites{run: r, chance: chance}
	for range 2 + chance.Intn(3) {
		w.add(r.Clients.PickMember(chance))
	}
	r.Advance(r.World.Now()+chance.Duration(50*time.Millisecond, 2*time.Second), nil)
	long := w.outrun()
	if r.Failure != nil {
		return
	}
	r.Story.Say("power is lost everywhere at once, and all members but one are lost for good")
	fault.MendValues(r.Cluster) // nobody could send what is damaged
	for _, s := range r.Seats {
		s.Crash(chance.Permille(700))
		s.StartPlanned = true
	}
	left := lastOne(r, chance, long)
	if left == nil {
		r.Failf("durability", "entry %d was committed, and no member has it any more", r.Checks.Next-1)
		return
	}
	for _, s := range r.Seats {
		if s != left {
			s.Gone, s.Absent = true, true
		}
	}
	left.Removed, left.Learner = false, false
	r.Checks.Changes = replicas.Changes{} // the operator gives the others up
	r.Counts.LastOnes++
	if again := chance.Permille(400); chance.Permille(500) {
		refound(r, left, chance)
	} else if standAlone(left, chance); again && r.Failure == nil {
		standAlone(left, chance) // the flag was not dropped
	}
	noteTerm(r, left)
	w.over = true
	left.StartPlanned = false
	left.StartSoon()
	r.Advance(r.World.Now()+client.ServeWithin, func() bool { return w.writing == 0 })
	Recover(r, "after all other members were lost for good")
}

// lastWrites are clients that write until it is over.
type lastWrites struct {
	run     *Run
	chance  *prng.Source
	writing int
	over    bool
}

// add has one more client write: to this member first, and to another one where it is refused.
func (w *lastWrites) add(at *cluster.Seat) {
	c := w.run.Clients.Add()
	c.At = at
	w.writing++
	c.Done = func(ok bool) {
		if w.over || w.run.Failure != nil {
			w.writing--
			c.Done = func(bool) {}
			return
		}
		if !ok {
			c.Move()
		}
		w.run.World.After(w.chance.Duration(0, 20*time.Millisecond), world.Client, func() {
			c.Audits++
			c.Send(&pb.PutRequest{Key: fmt.Appendf(nil, "l/%d", c.ID), Value: fmt.Appendf(nil, "last %d.%d", c.ID, c.Audits)}, "l")
		})
	}
	c.Done(true)
}

// outrun has a leader write much that is never committed, as it is cut off, and the others write little that is, in some runs. So the longest log, which
// that leader has, is not the latest. It returns that leader, or nil.
func (w *lastWrites) outrun() *cluster.Seat {
	r, l := w.run, w.run.Leader()
	if !w.chance.Permille(400) || l == nil || len(r.Voters()) < 3 {
		return nil
	}
	r.Story.Say("%s, who leads, is cut off", l.Name)
	l.Isolate(true)
	for range 8 {
		w.add(l)
	}
	leaders := r.Counts.Leaders
	r.Advance(r.World.Now()+5*r.Setup.ElectionTimeout(), func() bool { return r.Counts.Leaders != leaders })
	r.Advance(r.World.Now()+w.chance.Duration(0, 50*time.Millisecond), nil)
	l.Isolate(false)
	return l
}

// lastOne picks a member that has all that was committed. It looks at first before the others, if there is one.
func lastOne(r *Run, chance *prng.Source, first *cluster.Seat) *cluster.Seat {
	committed := wal.LogEnd{Index: r.Checks.Next - 1, Term: r.Checks.Last}
	n := chance.Intn(len(r.Seats))
	if first != nil {
		n = slices.Index(r.Seats, first)
	}
	for i := range r.Seats {
		s := r.Seats[(n+i)%len(r.Seats)]
		if s.Absent || s.Removed {
			continue
		}
		about, err := wal.Verify(s.Host.Disk("wal").Durable())
		if err == nil && !committed.Later(about.End()) {
			return s
		}
	}
	return nil
}

// whileDown does something with the disks of a member that is down. The machine may lose its power in the midst of it; then it is done again.
func whileDown(s *cluster.Seat, chance *prng.Source, what string, do func(node.Config, node.Ports) error) {
	fuse := -1
	if n, die := chance.Intn(12), chance.Permille(300); die {
		fuse = n
	}
	for {
		s.Host.Begin()
		var err error
		alive := s.Host.BurnFuse(fuse, func() {
			err = do(s.Config(), s.Offline())
		})
		s.Host.Crash(!alive)
		if !alive {
			s.Cluster.Story.Say("%s loses its power meanwhile: it is done again", s.Name)
			fuse = -1
			continue
		}
		if err != nil {
			s.Cluster.Failf("a cluster goes on from what is left", "%s: %s: %v", s.Name, what, err)
		}
		return
	}
}

// standAlone makes the member the only one of its cluster.
func standAlone(s *cluster.Seat, chance *prng.Source) {
	whileDown(s, chance, "to force a new cluster", func(c node.Config, p node.Ports) error {
		left, changed, err := offline.StandAlone(c, p)
		s.Cluster.Story.Say("%s is to be the only member (changed: %v). Its log ended with entry %d, and it knew of %d that it was committed", s.Name, changed, left.Index, left.Committed)
		return err
	})
}

// noteTerm notes the term that was written to the member's log: nobody else tells of it.
func noteTerm(r *Run, s *cluster.Seat) {
	if about, err := wal.Verify(s.Host.Disk("wal").Durable()); err == nil {
		r.Checks.Headers.Reached(about.Term, false)
	}
}

// newDisks are where a new cluster's data is written, before it takes the place of the old one's.
var newDisks = [...]string{"new wal", "new snap"}

// refound makes a new cluster of what the member has.
func refound(r *Run, s *cluster.Seat, chance *prng.Source) {
	id := chance.Uint64() | 1
	whileDown(s, chance, "to make a new cluster", func(c node.Config, p node.Ports) error {
		for _, name := range newDisks {
			s.Host.Disk(name).Clear()
		}
		left, err := offline.Refound(c, p, offline.Refounding{Cluster: id}, node.Ports{WALDisk: s.Host.Disk(newDisks[0]), SnapshotDisk: s.Host.Disk(newDisks[1])})
		r.Story.Say("%s begins cluster %x, with all up to entry %d", s.Name, id, left.Index)
		r.Rosters.Refounded(left.Index)
		return err
	})
	for i, name := range cluster.DiskNames {
		s.Host.Disk(name).Restore(s.Host.Disk(newDisks[i]).Image())
	}
	r.Setup.Node.ClusterID, r.Checks.Headers.Cluster = id, id
	r.Clients.Refounded = r.Now()
	r.World.Note(world.Fault, uint64(s.Peer.ID), id, 0)
}
