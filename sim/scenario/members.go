package scenario

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// DiesWithinChange crashes the leader, and keeps it down, while the number of voters changes from
// odd to the next even number, or back. The others are a quorum of both configurations, and must
// serve.
func DiesWithinChange(r *Run) {
	rng := r.World.Stream("dies within a change")
	if !r.begin(len(r.Voters()) >= 3) {
		return
	}
	r.AllowChanges()
	if len(r.Voters())%2 == 1 {
		addLearner(r)
	}
	if !r.AwaitConvergence() || !awaitStableLeader(r) {
		return
	}
	change := logentry.MemberChange{Kind: logentry.Remove}
	change.Member.ID = uint64(followers(r, rng)[0].Peer.ID)
	if len(r.Voters())%2 == 1 {
		change.Kind, change.Member.ID = logentry.Promote, uint64(findLearner(r).Peer.ID)
	}
	var dead *cluster.Replica
	voters := len(r.Voters())
	r.Faults.KillWithinChange(rng, func(s *cluster.Replica) {
		dead = s
		s.Absent = true
	})
	changeUntil(r, change.Kind, change.Member, func() bool {
		return !r.Faults.AwaitsChange() || len(r.Voters()) != voters
	})
	r.sleep(r.Setup.Ticks(6))
	r.Faults.EndMidChange()
	if r.skipIf(dead == nil, skips.NotReached) {
		return
	}
	Recover(r, "after the leader crashed during a membership change")
	restartAbsent(r)
}

// restartAbsent starts the members that a scenario has kept down.
func restartAbsent(r *Run) {
	for _, s := range r.Replicas {
		s.Absent = s.Gone
	}
	r.StartAll()
	Recover(r, "after all members are back")
}

// findLearner returns a learner, or nil.
func findLearner(r *Run) *cluster.Replica {
	for _, s := range r.Replicas {
		if s.Learner && !s.Removed {
			return s
		}
	}
	return nil
}

// addLearner adds a learner, unless there is one.
func addLearner(r *Run) {
	url := fmt.Sprintf("http://learner%d.simulated:2380", len(r.Replicas))
	member := logentry.MemberInfo{PeerURLs: []string{url}}
	changeUntil(r, logentry.AddLearner, member, func() bool { return findLearner(r) != nil })
}

// addVoter adds a voter, and waits until it has its vote.
func addVoter(r *Run, peerURLs []string) {
	want := len(r.Voters()) + 1
	member := logentry.MemberInfo{PeerURLs: peerURLs}
	changeUntil(r, logentry.AddVoter, member, func() bool { return len(r.Voters()) >= want })
}

func removeMember(r *Run, s *cluster.Replica) {
	member := logentry.MemberInfo{ID: uint64(s.Peer.ID)}
	changeUntil(r, logentry.Remove, member, func() bool { return s.Removed })
}

// changeUntil repeats a membership change until it is done. The cluster refuses the duplicates.
func changeUntil(
	r *Run, kind logentry.MemberChangeKind, m logentry.MemberInfo, done func() bool,
) {
	for until := r.World.Now() + client.ServeWithin; r.Failure == nil && !done(); {
		if r.World.Now() > until {
			r.Failf("liveness", "the change %v of %+v fails: %s", kind, m, r.Clients.Positions())
		}
		requestChange(r, logentry.MemberChange{Kind: kind, Member: m})
		r.Advance(r.World.Now()+r.Setup.RequestTimeout(), done)
	}
}

// requestChange submits a membership change to the leader, if there is one.
func requestChange(r *Run, change logentry.MemberChange) {
	if l := r.Leader(); l != nil {
		change.By = statemachine.MemberCaller
		member := l.Process.Member
		l.Host.Do(0, world.Fault, func() { member.ChangeMembers(membership.Change{MemberChange: change}, func(core.Applied, error) {}) })
	}
}

// MinorityDown stops as many voters as the cluster tolerates. The others must serve.
func MinorityDown(r *Run) {
	if r.begin(len(r.Voters()) >= 3) {
		stopMinority(r, r.World.Stream("without some"))
		restartAbsent(r)
	}
}

func stopMinority(r *Run, rng *prng.Source) {
	voters := shuffled(r.Voters(), rng)
	for _, s := range voters[:(len(voters)-1)/2] {
		r.Story.Highlight("%s stays down", s.Name)
		s.Absent = true
		s.Crash(rng.Permille(300))
	}
	Recover(r, "without a minority")
}

// UnsafeChanges requests membership changes that would cost a cluster its bare quorum. It must
// refuse them.
func UnsafeChanges(r *Run) {
	if n := len(r.Voters()); !r.begin(n >= 3 && n%2 == 1 &&
		r.Setup.Limits.StrictReconfig && findLearner(r) == nil) {
		return
	}
	rng, c := r.World.Stream("unsafe changes"), r.Clients.Add()
	r.AllowChanges()
	addLearner(r)
	unstarted := r.Replicas[len(r.Replicas)-1]
	unstarted.Absent = true
	stopMinority(r, rng)
	r.sleep(10 * time.Second) // until the connections to them have timed out
	c.SwitchEndpoint()
	needed := r.Clients.PickMember(rng)
	for _, request := range []proto.Message{
		&pb.MemberPromoteRequest{ID: uint64(unstarted.Peer.ID)},
		&pb.MemberRemoveRequest{ID: uint64(needed.Peer.ID)},
	} {
		answered := !r.Clients.LogIn(c)
		c.Invoke(client.AgreeWithin, request, func(client.Reply) { answered = true })
		if r.await("a refusal", func() bool { return answered }) &&
			(needed.Removed || !unstarted.Learner) {
			r.Failf("a change that would cost the quorum is refused", "%T has taken effect", request)
		}
	}
	restartAbsent(r)
}

// Learners adds two learners in a row, which a leader with PromoteLearners must both promote. A
// sole voter must refuse its own removal beside a learner, or Raft panics.
func Learners(r *Run) {
	if !r.begin(r.Setup.Node.PromoteLearners || len(r.Voters()) == 1) {
		return
	}
	r.AllowChanges()
	for range 2 {
		addLearner(r)
		if len(r.Voters()) == 1 && !r.Setup.Node.PromoteLearners {
			sole := logentry.MemberInfo{ID: uint64(r.Voters()[0].Peer.ID)}
			requestChange(r, logentry.MemberChange{Kind: logentry.Remove, Member: sole})
		}
		Recover(r, "after a learner was added")
	}
}

// Replaced wipes a voter, which must then refuse to start. The operator removes it, and adds a
// member at its address. The new member must start on the files that the refused start has left.
func Replaced(r *Run) {
	old := shuffled(r.Voters(), r.World.Stream("replaced"))[0]
	if !r.begin(r.MembersChange() && !slices.ContainsFunc(r.Voters(), unpublished) &&
		r.Clients.Damage.IfWiped(old) == damage.Recovers) {
		return
	}
	old.Flags.RepairFromPeers = false
	refusals := r.Counts.WipedRefused
	r.Faults.Empty(old, false)
	r.await("the wiped member's refusal", func() bool { return r.Counts.WipedRefused > refusals })
	old.Crash(false)
	old.Absent = true
	i := slices.IndexFunc(r.Members, func(m logentry.MemberInfo) bool {
		return m.ID == uint64(old.Peer.ID)
	})
	member := logentry.MemberInfo{PeerURLs: r.Members[i].PeerURLs}
	replicas := len(r.Replicas)
	removeMember(r, old)
	changeUntil(r, logentry.AddVoter, member, func() bool { return len(r.Replicas) > replicas })
	if r.Failure != nil {
		return
	}
	added := r.Replicas[replicas]
	added.Absent = true // it must not start on its own host
	addedIndex := r.Checks.Next - 1
	lags := func(s *cluster.Replica) bool {
		return s.Process == nil || r.Checks.AppliedIndex(s.Process) < addedIndex
	}
	r.await("the addition", func() bool { return !slices.ContainsFunc(r.Present(), lags) })
	r.sleep(r.Setup.Ticks(1)) // until the members have published the addition
	repaired := r.Counts.Repaired
	old.Absent = false
	old.Flags.JoinExisting = true
	old.Start(false)
	if r.Failure == nil && r.Counts.Repaired == repaired {
		r.Failf("markers never keep a new member out", "%s does not start as %s", old.Name, added.Name)
	}
	added.Absent = false
	added.Start(false)
	Recover(r, "after a member was replaced manually")
}

// RevertedDisk starts a voter from an old copy of its disks, while clients write. It must lose
// none of their writes, and exit once a peer exposes it. The operator then replaces it.
func RevertedDisk(r *Run) {
	rng := r.World.Stream("reverted disk")
	s := shuffled(r.Voters(), rng)[0]
	if !r.begin(len(r.Voters()) >= 3) {
		return
	}
	r.Clients.Quiet = false
	r.Faults.Revert(s, 3*time.Second, rng)
	for range 12 {
		audit(r, r.Clients.PickMember(rng), func() {})
		r.sleep(800 * time.Millisecond)
	}
	r.skipIf(!damage.Damaged(s), skips.UnsafeOldCopy)
	Repair(r, "after a member has started from an old copy")
}
