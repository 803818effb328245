package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node/boot"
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
	if !r.begin(len(r.Present()) >= 2 && r.Counts.LastOnes == 0) || !r.awaitAgreement() {
		return
	}
	var history uint64
	if l := r.Leader(); l != nil {
		history = l.Process.Member.Status().HistoryID
	}
	w := startWriters(r, chance)
	long := w.outrun()
	if r.Failure != nil {
		return
	}
	r.Story.Highlight("quorum loss: all members but one are lost for good")
	for _, s := range r.Seats {
		s.Crash(chance.Permille(700))
		s.StartPlanned = true
	}
	w.over = true
	left := goOnAlone(r, chance, long, history)
	if left == nil {
		return
	}
	r.Advance(r.World.Now()+client.ServeWithin, func() bool { return w.writing == 0 })
	Recover(r, "after all other members were lost for good")
	if left.Flags.ForceNewCluster && r.MembersChange() && r.Failure == nil {
		flagStays(r, left)
	}
}

// goOnAlone starts one of the stopped members as the only one, by --force-new-cluster or by
// `detcdutl recover`. It looks at first before the others, unless that is nil. history is the
// cluster's id of it so far. It returns that member, or nil if the run has failed.
func goOnAlone(r *Run, chance *prng.Source, first *cluster.Seat, history uint64) *cluster.Seat {
	left := lastOne(r, chance, first)
	forces := chance.Permille(500)
	if left == nil {
		r.Failf("durability", "entry %d was committed, and no member has it any more", r.Checks.Next-1)
		return nil
	}
	if forces {
		fault.RearmForce(left)
	} else {
		left = refound(r, cmp.Or(first, r.Present()[chance.Intn(len(r.Present()))]), chance)
	}
	if left == nil {
		return nil
	}
	for _, s := range r.Seats {
		if s != left {
			s.Gone, s.Absent = true, true
		}
	}
	left.Removed, left.Learner, left.Flags.ForceNewCluster = false, false, forces
	r.Checks.Changes = replicas.Changes{} // the operator gives the others up
	r.Counts.LastOnes++
	r.On.Started.Add(func(*cluster.Process) { noteTerm(r, left) })
	left.Start(true)
	if p := left.Process; forces && p != nil && history != 0 && p.Member.Status().HistoryID == history {
		r.Failf("a forced start begins a new history", "%s still has the history %x", left.Name, history)
	}
	return left
}

const promiseFlagIsUsedUp = "a flag that has done its work does nothing more"

// flagStays adds a member, and starts the first one again with --force-new-cluster still given.
func flagStays(r *Run, left *cluster.Seat) {
	addLearner(r)
	left.Restart(false)
	if Recover(r, "with a flag that was not dropped"); r.Failure == nil && len(r.Present()) < 2 {
		r.Failf(promiseFlagIsUsedUp,
			"%s has thrown out the member that was added since --force-new-cluster was given", left.Name)
	}
}

// lastWrites are clients that write until it is over.
type lastWrites struct {
	run     *Run
	chance  *prng.Source
	writing int
	over    bool
}

// startWriters adds some, and lets them write for a moment.
func startWriters(r *Run, chance *prng.Source) *lastWrites {
	r.Clients.Quiet = false
	w := &lastWrites{run: r, chance: chance}
	for range 2 + chance.Intn(3) {
		w.add(r.Clients.PickMember(chance))
	}
	r.sleep(chance.Duration(50*time.Millisecond, time.Second))
	return w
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
	defer r.Effects.Isolate(l.Host).Release()
	for range 8 {
		w.add(l)
	}
	leaders := r.Counts.Leaders
	r.Advance(r.World.Now()+5*r.Setup.ElectionTimeout(), func() bool { return r.Counts.Leaders != leaders })
	r.sleep(w.chance.Duration(0, 50*time.Millisecond))
	return l
}

// lastOne picks a member that has all that was committed. It looks at first before the others, if there is one.
func lastOne(r *Run, chance *prng.Source, first *cluster.Seat) *cluster.Seat {
	committed := wal.LogEnd{Index: r.Checks.Next - 1, Term: r.Checks.Last}
	// Two followers can commit an entry that their leader has neither written nor applied.
	if end := r.Checks.CommittedEnd(); end.Later(committed) {
		committed = end
	}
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

// noteTerm notes the term that was written to the member's log: nobody else tells of it.
func noteTerm(r *Run, s *cluster.Seat) {
	if about, err := wal.Verify(s.Host.Disk("wal").Durable()); err == nil {
		r.Checks.Headers.Reached(about.Term, false)
	}
}

// refound makes a new cluster of the latest data, as `detcdutl recover` does, and returns whose it is.
func refound(r *Run, first *cluster.Seat, chance *prng.Source) *cluster.Seat {
	id := chance.Uint64() | 1
	left := onLatest(r, first, func(s *cluster.Seat, others []string) error {
		dir, err := s.OpenDir(false)
		if err != nil {
			return err
		}
		if who, _, _ := boot.IdentityIn(s.Host.Tree(), s.Flags.DataDir); who.Cluster == id {
			others = nil // it was done before the power was lost
		}
		how := boot.Recovery{Refounding: offline.Refounding{Cluster: id}, Others: others,
			WALDir: s.Flags.WALDir, Logger: s.Logger(), Means: offline.Means{Observer: s.Observer()}}
		how.Means.SegmentBytes = r.Setup.Node.SegmentBytes
		done, err := boot.Recover(s.Host.Tree(), dir, how)
		if err == nil {
			r.Story.Say("%s begins cluster %x, with all up to entry %d", s.Name, id, done.Index)
			r.Rosters.Refounded(done.Index)
		}
		return err
	})
	r.Setup.Node.ClusterID, r.Checks.Headers.Cluster, r.Clients.Refounded = id, id, r.Now()
	return left
}
