package scenario

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// formatUpgraded reports whether the data format is the newest that all members read. If a member
// is absent, the upgrade may stay pending, as that member's build is unknown.
func formatUpgraded(r *Run) bool {
	absent := slices.ContainsFunc(r.Replicas,
		func(s *cluster.Replica) bool { return s.Absent && !s.Removed })
	present, to := r.Present(), format.Newest
	for _, s := range present {
		if s.Reads != 0 {
			to = min(to, s.Reads)
		}
	}
	for _, s := range present {
		if s.Process == nil || s.Process.Member.Status().Format < to {
			return s.Process != nil && s.Process.Member.Status().Format >= format.Floor &&
				skips.AbsentMember.If(&r.Counts, absent)
		}
	}
	return true
}

// Recover checks liveness: every member must serve a write and a linearizable read. Then clients
// stop, and all members must converge to the same state.
func Recover(r *Run, when string) {
	if r.Failure != nil {
		return
	}
	r.Clients.Quiet = false
	present := r.Present()
	pending := 0
	for _, s := range present {
		if !s.Learner { // a learner serves no clients
			pending++
			audit(r, s, func() { pending-- })
		}
	}
	if !r.await("every member to serve "+when, func() bool { return pending == 0 }) {
		return
	}
	r.Clients.Quiet = true
	converge := func() bool {
		return r.Advance(r.World.Now()+client.AgreeWithin, func() bool { return converged(r) })
	}
	ok := converge()
	if !ok {
		r.Clients.WidenWindowsForCatchUp()
		ok = converge()
	}
	if ok {
		awaitValueRepair(r, when) // this may take a while
		awaitHistorySpill(r, when)
		ok = converge()
	}
	if !ok {
		if !actor.AlarmsCleared(r.Cluster) {
			r.Failf("an alarm never outlives its cause", "%s: there is free space, but the NOSPACE alarm is still active after %v", when, client.AgreeWithin)
			return
		}
		r.Fail(&cluster.Failure{Invariant: "liveness", Message: fmt.Sprintf("%s: the members do not converge within %v: %s",
			when, client.AgreeWithin, r.Clients.Positions()), Subject: r.Clients.Waiting()})
		return
	}
	compareStates(r, when)
	if r.Failure == nil {
		skips.Recovery.Pass(&r.Counts)
		for _, f := range r.On.Recovered {
			f()
		}
	}
}

// Repair is Recover for a cluster that may have damage. After the product's own repairs, the
// operator replaces the disks that are still damaged. Then all members are intact.
func Repair(r *Run, when string) {
	Recover(r, when)
	if r.Failure == nil && r.Faults.ReplaceDamagedDisks() {
		Recover(r, "after the damaged disks were replaced")
	}
	r.Clients.Damage.EndChanges()
}

// audit starts an audit client: it writes client.AuditKey and then reads it through one member,
// retrying until both succeed.
func audit(r *Run, s *cluster.Replica, served func()) {
	c := r.Clients.Add()
	c.At = s
	key := []byte(client.AuditKey)
	var step func(ok bool)
	wrote := false
	step = func(ok bool) {
		switch {
		case ok && wrote, s.Removed: // its removal was in flight when the faults ended
			served()
			return
		case ok:
			wrote = true
		}
		r.World.After(c.Rand.Duration(0, 300*time.Millisecond), world.Client, func() {
			if wrote {
				c.Send(&pb.RangeRequest{Key: key})
				return
			}
			c.Audits++
			c.Send(&pb.PutRequest{Key: key, Value: fmt.Appendf(nil, "audit %d.%d", c.ID, c.Audits)})
		})
	}
	c.Done = step
	step(false)
}

// converged reports whether nothing is in flight, and all members have applied and fsynced the same
// entries.
func converged(r *Run) bool {
	if !formatUpgraded(r) || !removedMembersExited(r) || !learnersPromoted(r) || !actor.AlarmsCleared(r.Cluster) {
		return false
	}
	var first uint64
	for i, s := range r.Present() {
		if s.Process == nil || s.Pending {
			return false
		}
		st := s.Process.Member.Status()
		if i == 0 {
			first = st.Applied
		}
		if st.Applied != first || st.Committed != first || st.Unsynced > 0 ||
			st.PendingProposals+st.PendingReads > 0 {
			return false
		}
	}
	if !r.Clients.Idle() {
		return false
	}
	for _, s := range r.Present() {
		// A snapshot that is installed while a turn responds is published by the next turn, which
		// follows at once.
		v := s.Process.Member.AcquireView()
		published, _ := v.Applied()
		v.Release()
		if published != first {
			return false
		}
	}
	return true
}

// compareStates compares all members' states, and each one's incremental hash with a recomputed
// one.
func compareStates(r *Run, when string) {
	var first *statemachine.View
	firstHistory := sync.OnceValues(func() (uint64, error) { return first.ScanHistoryHash() })
	present := r.Present()
	for _, s := range present {
		st := s.Process.Member.Status()
		r.Violated(r.Checks.Durability.Recovered(uint64(s.Peer.ID), st.Committed))
		// Views may be pinned by a local snapshot, a transfer to each peer, a scrub, and two
		// compaction hashes, one running and one queued.
		if limit := len(r.Replicas) + 3; st.PinnedViews > limit {
			r.Failf("views are released", "%s: %s holds %d views, the oldest of entry %d; at most %d are in use",
				when, s.Name, st.PinnedViews, st.OldestView, limit)
			return
		}
		v := s.Process.Member.AcquireView()
		defer v.Release()
		if v.StateHash() != v.ScanStateHash() {
			_, readErr := v.ScanHistoryHash()
			r.Failf("replica equality",
				"%s: the incremental hash of %s does not match its state. Read error: %v", when, s.Name, readErr)
			return
		}
		if first == nil {
			first = v
			r.Clients.NoteAuthors(v)
			continue
		}
		if v.StateHash() != first.StateHash() || v.Revision() != first.Revision() {
			r.Failf("replica equality", "%s: %s has revision %d and hash %x, %s has %d and %x", when,
				present[0].Name, first.Revision(), first.StateHash(), s.Name, v.Revision(), v.StateHash())
			return
		}
		historyA, readErrA := firstHistory()
		historyB, readErrB := v.ScanHistoryHash()
		if historyA != historyB || readErrA != nil || readErrB != nil {
			r.Failf("replica equality", "%s: the history of %s has hash %x, that of %s %x", when,
				present[0].Name, historyA, s.Name, historyB)
			return
		}
		a, _, errA := first.HashKV(0)
		b, _, errB := v.HashKV(0)
		if a != b || errA != nil || errB != nil {
			r.Failf("replica equality", "%s: HashKV of %s is %x (%v), of %s %x (%v)", when,
				present[0].Name, a, errA, s.Name, b, errB)
			return
		}
	}
}

// LosesPower cuts the power of all members at once. In some runs, one is first damaged at rest.
func LosesPower(r *Run) {
	if !r.begin(true) {
		return
	}
	rng := r.World.Stream("damage at rest")
	s := r.Clients.PickMember(rng)
	if rng.Permille(200) && r.Clients.Damage.IfDamaged(s) == damage.Recovers {
		r.sleep(fault.IdleAfter(r.Cluster) + time.Second)
		fault.Damage(s, &fault.PendingDamage{Kind: fault.FlipLast, Rand: rng}, true)
		Repair(r, "after a member was damaged at rest")
	}
	r.Story.Highlight("all members lose power at once")
	for _, s := range r.Replicas {
		s.Restart(true)
	}
	Recover(r, "after all members lost power")
}

// isStranded reports whether a removed member cannot learn of its removal, as all its known peers
// are removed too.
func isStranded(s *cluster.Replica) bool {
	if s.Process == nil {
		return false
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	for _, o := range s.Cluster.Replicas {
		if _, known := v.Member(uint64(o.Peer.ID)); known && !o.Removed {
			return false
		}
	}
	return !slices.ContainsFunc(s.Joins, func(p core.Peer) bool {
		return slices.ContainsFunc(s.Cluster.Replicas, func(o *cluster.Replica) bool { return o.Peer.ID == p.ID && !o.Removed })
	})
}

// removedMembersExited reports whether every removed member has exited, or is stranded.
func removedMembersExited(r *Run) bool {
	for _, s := range r.Replicas {
		if s.Removed && !s.Gone && !skips.Stranded.If(&r.Counts, isStranded(s)) {
			return false
		}
	}
	return true
}

// learnersPromoted reports whether no learner awaits automatic promotion.
func learnersPromoted(r *Run) bool {
	return !r.Setup.Node.PromoteLearners || !slices.ContainsFunc(r.Present(), func(s *cluster.Replica) bool { return s.Learner })
}

// valueRepairTimeout is how soon after the last fault a damaged value must be repaired. Peers are
// queried one at a time, and some are just starting.
const valueRepairTimeout = 30 * time.Second

// awaitValueRepair reads all values on all members, as a scrub does, until peers have repaired the
// damaged ones.
func awaitValueRepair(r *Run, when string) {
	if !slices.ContainsFunc(r.Present(), func(s *cluster.Replica) bool { return len(check.ValueFiles(s)) > 0 }) {
		return
	}
	for until := r.World.Now() + valueRepairTimeout; r.Failure == nil; r.sleep(time.Second) {
		s, err := findUnreadableValue(r)
		if err == nil {
			return
		}
		if r.World.Now() >= until {
			r.Failf("a damaged value comes from another member", "%s: after %v, %s still lacks a value: %v", when, valueRepairTimeout, s.Name, err)
		}
	}
}

// historySpillTimeout is how soon after the last fault old revisions must leave memory. A member
// that has found its disk full waits 10 s.
const historySpillTimeout = 15 * time.Second

// awaitHistorySpill waits until each member's revision history in memory is within its limit.
func awaitHistorySpill(r *Run, when string) {
	limit := r.Setup.Node.Limits.HistoryBytes
	for until := r.World.Now() + historySpillTimeout; limit > 0 && r.Failure == nil; {
		present := r.Present()
		i := slices.IndexFunc(present, func(s *cluster.Replica) bool {
			return s.Process.Member.History() > limit
		})
		if i < 0 {
			return
		}
		if s := present[i]; r.World.Now() >= until {
			r.Failf("old history leaves the memory",
				"%s: after %v, history takes %d bytes of %s's memory, and may take %d",
				when, historySpillTimeout, s.Process.Member.History(), s.Name, limit)
		}
		r.sleep(time.Second)
	}
}

// findUnreadableValue returns a member that cannot read one of its values, and the error.
func findUnreadableValue(r *Run) (member *cluster.Replica, readErr error) {
	for _, s := range r.Present() {
		v := s.Process.Member.AcquireView()
		v.CheckValues(0, math.MaxInt64) // reports all damage to the member
		all := v.Stored()
		for _, ok, err := all.Next(); ok || err != nil; _, ok, err = all.Next() {
			if err != nil {
				member, readErr = s, err
			}
		}
		v.Release()
	}
	return member, readErr
}
