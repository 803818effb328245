package scenario

import (
	"slices"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// DiesWithinChange has the leader of a calm cluster die for good while the number of voters goes from
// an odd one to the next even one, or back. The others are a majority of both, and must serve.
func DiesWithinChange(r *Run) {
	chance := r.World.Stream("dies within a change")
	if !r.MembersChange() || r.Failure != nil || len(r.Voters()) < 3 || !chance.Permille(500) {
		return
	}
	fault.MendValues(r.Cluster)
	var dead *cluster.Seat
	change, ready := nextChange(r, chance)
	// Builds without commit hints can be left without a leader, as etcd can (peer/hints.go).
	lacksHints := func(s *cluster.Seat) bool { return s.Reads != 0 && s.Reads < format.Departures }
	if !ready || slices.ContainsFunc(r.Present(), lacksHints) {
		return
	}
	r.Faults.KillWithinChange(chance, func(s *cluster.Seat) { dead, s.Absent = s, true })
	askForChange(r, change)
	r.Advance(r.World.Now()+client.AgreeWithin, func() bool { return !r.Faults.AwaitsChange() })
	if r.Faults.EndMidChange(); dead == nil {
		return
	}
	Recover(r, "without a leader that has died within a change of the members")
	dead.Absent = dead.Gone
	r.StartAll()
	Recover(r, "after that leader is back")
}

// nextChange returns the removal of one of an even number of voters, or else the promotion of a
// learner, which it adds if there is none. ready says that all members run, and have begun.
func nextChange(r *Run, chance *prng.Source) (change statemachine.MemberChange, ready bool) {
	if len(r.Voters())%2 == 1 && learner(r) < 0 {
		addLearner(r)
	}
	begun := r.Advance(r.World.Now()+client.AgreeWithin, func() bool {
		return r.Leader() != nil && !slices.ContainsFunc(r.Present(), func(s *cluster.Seat) bool {
			return s.Process == nil || r.Checks.Committed(s.Process) < r.Checks.Committed(r.Leader().Process)
		})
	})
	if voters := r.Voters(); begun && len(voters)%2 == 0 {
		voters = slices.DeleteFunc(voters, func(s *cluster.Seat) bool { return s == r.Leader() })
		change.Kind, change.Member.ID = statemachine.Remove, uint64(voters[chance.Intn(len(voters))].Peer.ID)
	} else if begun && learner(r) >= 0 {
		change.Kind, change.Member.ID = statemachine.Promote, uint64(r.Seats[learner(r)].Peer.ID)
	}
	return change, change.Kind != 0
}

func learner(r *Run) int {
	return slices.IndexFunc(r.Seats, func(s *cluster.Seat) bool { return s.Learner && !s.Removed })
}

// addLearner asks for one, and says whether it has come.
func addLearner(r *Run) bool {
	askForChange(r, statemachine.MemberChange{Kind: statemachine.AddLearner,
		Member: statemachine.MemberInfo{PeerURLs: []string{"http://last.simulated:2380"}}})
	return r.Advance(r.World.Now()+client.AgreeWithin, func() bool { return learner(r) >= 0 })
}

// addVoter adds a voter, and waits until it counts.
func addVoter(r *Run, peerURLs []string) {
	want := len(r.Voters()) + 1
	member := statemachine.MemberInfo{PeerURLs: peerURLs}
	changeUntil(r, statemachine.AddVoter, member, func() bool { return len(r.Voters()) >= want })
}

func removeMember(r *Run, s *cluster.Seat) {
	member := statemachine.MemberInfo{ID: uint64(s.Peer.ID)}
	changeUntil(r, statemachine.Remove, member, func() bool { return s.Removed })
}

// changeUntil repeats a membership change until it is done. The cluster refuses the duplicates.
func changeUntil(
	r *Run, kind statemachine.MemberChangeKind, m statemachine.MemberInfo, done func() bool,
) {
	for until := r.World.Now() + client.ServeWithin; r.Failure == nil && !done(); {
		if r.World.Now() > until {
			r.Failf("liveness", "the change %v of %+v fails: %s", kind, m, r.Clients.Positions())
		}
		askForChange(r, statemachine.MemberChange{Kind: kind, Member: m})
		r.Advance(r.World.Now()+r.Setup.RequestTimeout(), done)
	}
}

// askForChange asks the leader for a change of the members, if there is one.
func askForChange(r *Run, change statemachine.MemberChange) {
	if l := r.Leader(); l != nil {
		change.By = statemachine.Itself
		member := l.Process.Member
		l.Host.Do(0, world.Fault, func() { member.ChangeMembers(node.Change{MemberChange: change}, func(node.Applied, error) {}) })
	}
}

// WithoutSome holds the members that a changed cluster has come to to the promise that any majority of them serves, whoever learns.
func WithoutSome(r *Run) {
	if !r.MembersChange() || r.Failure != nil {
		return
	}
	begun := func() bool {
		return !slices.ContainsFunc(r.Voters(), func(s *cluster.Seat) bool { return s.Process == nil || s.Process.Member.Status().Applied == 0 })
	}
	if !r.Advance(r.World.Now()+client.ServeWithin, begun) { // the last one may have been added just now
		r.Fail(&cluster.Failure{Promise: "liveness", Story: "a member that was added last does not begin: " + r.Clients.Positions()})
		return
	}
	chance, voters := r.World.Stream("without some"), r.Voters()
	down := chance.Intn((len(voters)-1)/2 + 1)
	chance.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
	for _, s := range r.Seats {
		if absent := s.Learner && chance.Permille(500) || slices.Contains(voters[:down], s); absent && !s.Removed {
			r.Story.Highlight("%s stays down", s.Name)
			s.Absent = true
			s.Crash(chance.Permille(300))
		}
	}
	Recover(r, "without some of the members that the cluster has come to")
	for _, s := range r.Seats {
		s.Absent = s.Gone
	}
	r.StartAll()
	Recover(r, "after these are back")
}
