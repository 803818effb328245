package scenario

import (
	"slices"
	"time"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/statemachine"
)

// Replaced has a voter of a calm cluster lose its disks. It is refused, and --repair-from-peers,
// or a removal and an addition, must then bring a new voter to its place.
func Replaced(r *Run) {
	chance, voters := r.World.Stream("replaced"), r.Voters()
	s := voters[chance.Intn(len(voters))]
	if r.Failure != nil || !r.MembersChange() || !chance.Permille(200) || s.Process == nil ||
		s.Process.Published == 0 {
		return
	}
	fault.MendValues(r.Cluster)
	if s.Flags.RepairFromPeers = false; !r.Faults.Wipe(s, false) {
		return
	}
	r.Advance(r.World.Now()+client.AgreeWithin, func() bool {
		return s.Process != nil && s.Process.Failed
	})
	s.Crash(false)
	if chance.Permille(500) {
		replaceManually(r, s)
		return
	}
	for until := r.World.Now() + client.ServeWithin; r.Failure == nil &&
		(!s.Gone || len(r.Voters()) < len(voters)); {
		if r.World.Now() > until {
			r.Failf("each way out that a message names helps",
				"no voter has taken the place of %s by --repair-from-peers: %s", s.Name, r.Clients.Positions())
		}
		if !s.Gone {
			s.Crash(false)
			s.Repair(nil)
		}
		r.Advance(r.World.Now()+12*time.Second, func() bool {
			return s.Gone && len(r.Voters()) >= len(voters)
		})
	}
	Recover(r, "after a member was replaced")
}

// replaceManually removes a refused member, adds another at its address, and starts that one on the
// files that the refused start has left.
func replaceManually(r *Run, old *cluster.Seat) {
	old.Absent = true
	at := slices.IndexFunc(r.Members, func(m statemachine.MemberInfo) bool {
		return m.ID == uint64(old.Peer.ID)
	})
	member := statemachine.MemberInfo{PeerURLs: r.Members[at].PeerURLs}
	seats := len(r.Seats)
	removeMember(r, old)
	changeUntil(r, statemachine.AddVoter, member, func() bool { return len(r.Seats) > seats })
	if r.Failure != nil {
		return
	}
	added := r.Seats[seats]
	added.Absent = true // it must not start on a machine of its own
	addedBy := r.Checks.Next - 1
	lags := func(s *cluster.Seat) bool {
		return s.Process == nil || s.Process.Published == 0 || s.Process.Member.Status().Applied < addedBy
	}
	r.Advance(r.World.Now()+client.AgreeWithin, func() bool {
		return !slices.ContainsFunc(r.Present(), lags)
	})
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
