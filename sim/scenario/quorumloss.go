package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine/format"
)

// Some runs end with quorum loss: all members but one are lost while clients write. The operator
// recovers from the survivor, with --force-new-cluster or detcdutl. The survivor has all committed
// entries, or nothing could be guaranteed. It need not know that they are committed.

// loseAllButOne plays that disaster.
func loseAllButOne(r *Run) {
	rng := r.World.Stream("last ones")
	if !r.begin(len(r.Present()) >= 2 && r.Counts.LastMemberRecoveries == 0) ||
		!r.AwaitConvergence() {
		return
	}
	var history uint64
	if l := r.Leader(); l != nil {
		history = l.Process.Member.Status().HistoryID
	}
	w := startWriters(r, rng)
	diverged := w.divergeLeader()
	if r.Failure != nil {
		return
	}
	r.Story.Highlight("quorum loss: all members but one are lost for good")
	for _, s := range r.Replicas {
		s.Crash(rng.Permille(700))
		s.StartPlanned = true
	}
	w.stopped = true
	survivor := recoverFromSurvivor(r, rng, diverged, history)
	if survivor == nil {
		return
	}
	r.Advance(r.World.Now()+client.ServeWithin, func() bool { return w.active == 0 })
	Recover(r, "after all other members were lost for good")
	if survivor.Flags.ForceNewCluster && r.MembersChange() && r.Failure == nil {
		checkForceFlagConsumed(r, survivor)
	}
}

// recoverFromSurvivor starts a stopped member as the only one, by --force-new-cluster or `detcdutl
// recover`. It tries preferred first, unless that is nil. history is the old cluster history's id.
// It returns the member, or nil if the run has failed.
func recoverFromSurvivor(r *Run, rng *prng.Source, preferred *cluster.Replica, history uint64) *cluster.Replica {
	survivor := pickSurvivor(r, rng, preferred)
	force := rng.Permille(500)
	if survivor == nil {
		r.Failf("durability", "entry %d was committed, and no member has it any more", r.Checks.Next-1)
		return nil
	}
	if force {
		fault.RearmForce(survivor)
	} else {
		survivor = recoverOffline(r, cmp.Or(preferred, r.Present()[rng.Intn(len(r.Present()))]), rng)
	}
	if survivor == nil {
		return nil
	}
	for _, s := range r.Replicas {
		if s != survivor {
			s.Gone = true
			s.Absent = true
		}
	}
	survivor.Removed = false
	survivor.Learner = false
	survivor.Flags.ForceNewCluster = force
	r.Checks.Changes = replicas.MembershipChanges{} // the operator abandons the other members
	r.Counts.LastMemberRecoveries++
	if force && skipsWhenForced(survivor) || !force && !keepsRevisions(r) {
		r.Checks.ExpectGap(r.Checks.CommittedLog().Revision(), !force)
	}
	r.On.Started.Add(func(*cluster.Process) { recordTerm(r, survivor) })
	survivor.Start(true)
	if p := survivor.Process; force && p != nil && history != 0 && p.Member.Status().HistoryID == history {
		r.Failf("a forced start begins a new history", "%s still has the history %x", survivor.Name, history)
	}
	return survivor
}

// skipsWhenForced reports whether a member's build skips revisions at a forced start.
func skipsWhenForced(s *cluster.Replica) bool { return s.Reads == 0 || s.Reads >= format.Gaps }

const invariantFlagConsumed = "a flag that has done its work does nothing more"

// checkForceFlagConsumed adds a member, and restarts the survivor with --force-new-cluster still
// set.
func checkForceFlagConsumed(r *Run, survivor *cluster.Replica) {
	addLearner(r)
	survivor.Restart(false)
	Recover(r, "with --force-new-cluster still set")
	if r.Failure == nil && len(r.Present()) < 2 {
		r.Failf(invariantFlagConsumed,
			"%s has removed the member that was added after --force-new-cluster", survivor.Name)
	}
}

// writerGroup is a set of clients that write until stopped.
type writerGroup struct {
	run     *Run
	rng     *prng.Source
	active  int
	stopped bool
}

// startWriters starts a few writers, and lets them run briefly.
func startWriters(r *Run, rng *prng.Source) *writerGroup {
	r.Clients.Quiet = false
	w := &writerGroup{run: r, rng: rng}
	for range 2 + rng.Intn(3) {
		w.add(r.Clients.PickMember(rng))
	}
	r.sleep(rng.Duration(50*time.Millisecond, time.Second))
	return w
}

// add starts a writer at the given member. It moves to another after a failure.
func (w *writerGroup) add(member *cluster.Replica) {
	c := w.run.Clients.Add()
	c.At = member
	w.active++
	c.Done = func(ok bool) {
		if w.stopped || w.run.Failure != nil {
			w.active--
			c.Done = func(bool) {}
			return
		}
		if !ok {
			c.SwitchEndpoint()
		}
		w.run.World.After(w.rng.Duration(0, 20*time.Millisecond), world.Client, func() {
			c.Audits++
			c.Send(&pb.PutRequest{Key: fmt.Appendf(nil, "l/%d", c.ID), Value: fmt.Appendf(nil, "last %d.%d", c.ID, c.Audits)})
		})
	}
	c.Done(true)
}

// divergeLeader isolates the leader in some runs, and gives it many entries that are never
// committed, while the others commit a few. The longest log is then not the most up-to-date. It
// returns that leader, or nil.
func (w *writerGroup) divergeLeader() *cluster.Replica {
	r, l := w.run, w.run.Leader()
	if !w.rng.Permille(400) || l == nil || len(r.Voters()) < 3 {
		return nil
	}
	r.Story.Say("leader %s is isolated", l.Name)
	defer r.Effects.Isolate(l.Host).Release()
	for range 8 {
		w.add(l)
	}
	leaders := r.Counts.Leaders
	r.Advance(r.World.Now()+5*r.Setup.ElectionTimeout(), func() bool { return r.Counts.Leaders != leaders })
	r.sleep(w.rng.Duration(0, 50*time.Millisecond))
	return l
}

// pickSurvivor returns a member that has all committed entries, or nil. It tries preferred first.
func pickSurvivor(r *Run, rng *prng.Source, preferred *cluster.Replica) *cluster.Replica {
	committed := wal.LogEnd{Index: r.Checks.Next - 1, Term: r.Checks.Last}
	// Two followers can commit an entry that their leader has neither written nor applied.
	if end := r.Checks.CommittedEnd(); end.After(committed) {
		committed = end
	}
	n := rng.Intn(len(r.Replicas))
	if preferred != nil {
		n = slices.Index(r.Replicas, preferred)
	}
	for i := range r.Replicas {
		s := r.Replicas[(n+i)%len(r.Replicas)]
		if s.Absent || s.Removed {
			continue
		}
		summary, err := wal.Verify(s.Host.Disk("wal").Durable())
		if err == nil && !committed.After(summary.End()) {
			return s
		}
	}
	return nil
}

// recordTerm records the term in a member's WAL, which no hook reports.
func recordTerm(r *Run, s *cluster.Replica) {
	if summary, err := wal.Verify(s.Host.Disk("wal").Durable()); err == nil {
		r.Checks.Headers.ObserveTerm(summary.Term, false)
	}
}

// recoverOffline creates a cluster from the latest data, as `detcdutl recover` does, and returns
// its member.
func recoverOffline(r *Run, first *cluster.Replica, rng *prng.Source) *cluster.Replica {
	id := rng.Uint64() | 1
	survivor := runOnLatest(r, first, func(s *cluster.Replica, others []string) error {
		index, err := recoverDir(r, s, id, others)
		if err == nil {
			r.Memberships.ForcedNewCluster(index)
			r.Checks.States.Forget(index) // it has other members now
		}
		return err
	})
	r.Setup.Node.ClusterID, r.Checks.Headers.Cluster, r.Clients.NewClusterAt = id, id, r.Now()
	return survivor
}
