package replicas

import (
	"testing"

	. "github.com/detcd/detcd/linearizability/logtest"
	"github.com/detcd/detcd/linearizability/observed"
)

func TestMembers(t *testing.T) {
	roster := func(ids ...uint64) Membership { return Membership{Voters: ids} }
	grown := func() *Members {
		m := &Members{}
		m.Observe(1, 1, roster(1), roster(1))
		m.Observe(1, 5, Membership{Voters: []uint64{1}, Learners: []uint64{2}}, Membership{Voters: []uint64{1}, Learners: []uint64{2}})
		m.Observe(1, 7, roster(1, 2), roster(1, 2))
		m.Observe(2, 9, roster(2), roster(2))
		return m
	}
	m := grown()
	if r := m.At(6); !r.Has(2) || len(r.Voters) != 1 || m.RemovedBy(1) != 9 || m.RemovedBy(2) != 0 {
		t.Fatalf("%+v", m)
	}
	for _, breaks := range []func(m *Members) *observed.Violation{
		func(m *Members) *observed.Violation {
			_, v := m.Observe(2, 10, roster(2, 3), roster(2))
			return v
		}, // raft has another configuration
		func(m *Members) *observed.Violation { _, v := m.Observe(2, 7, roster(2), roster(2)); return v }, // a member has others
		func(m *Members) *observed.Violation {
			_, v := m.Observe(2, 10, roster(1, 2), roster(1, 2))
			return v
		}, // somebody comes back
	} {
		WantViolation(t, breaks(grown()), "who belongs to the cluster")
	}
}

func TestMembers_ForcedNewClusterRightAfterAChange(t *testing.T) {
	var m Members
	both, alone := Membership{Voters: []uint64{1, 2}}, Membership{Voters: []uint64{2}}
	m.Observe(1, 5, both, both)
	m.ForcedNewCluster(5)
	if newest, v := m.Observe(2, 5, alone, alone); !newest || v != nil {
		t.Errorf("the new cluster: newest %v, %v", newest, v)
	}
	_, v := m.Observe(2, 5, both, both)
	WantViolation(t, v, "who belongs to the cluster")
}

func TestChanges(t *testing.T) {
	const invariant = "an acknowledged change of the members is never undone"
	voters := func(ids ...uint64) Membership { return Membership{Voters: ids} }
	learns := Membership{Voters: []uint64{1}, Learners: []uint64{2}}
	one := func(id uint64, votes, learner bool, now Membership) *MembershipChanges {
		c := &MembershipChanges{}
		WantViolation(t, c.Acknowledged(id, 5, votes, learner, now), "")
		return c
	}
	WantViolation(t, one(2, false, true, learns).Check(6, voters(1, 2)), "") // promoted
	WantViolation(t, one(2, true, false, voters(1, 2)).Check(4, voters(1)), "")
	removed := one(2, true, false, voters(1, 2))
	removed.RemovalRequested(2, 7)
	WantViolation(t, removed.Check(6, voters(1)), invariant) // too early
	WantViolation(t, removed.Check(7, voters(1)), "")
	WantViolation(t, removed.Check(8, voters(1)), "")

	WantViolation(t, (&MembershipChanges{}).Acknowledged(2, 5, true, false, learns), invariant)        // a promotion is not there
	WantViolation(t, (&MembershipChanges{}).Acknowledged(1, 5, false, false, voters(1, 2)), invariant) // a removal is not there
	WantViolation(t, one(2, true, false, voters(1, 2)).Check(6, voters(1)), invariant)                 // it is gone, and nobody has asked for that
	WantViolation(t, one(2, true, false, voters(1, 2)).Check(6, learns), invariant)                    // it learns again
	WantViolation(t, one(2, false, false, voters(1)).Check(6, voters(1, 2)), invariant)                // it is back
}

func TestRemoved(t *testing.T) {
	var r RemovedProposers
	r.Proposed(5, 2, 0)
	r.Proposed(6, 2, 6) // it removes itself
	r.Proposed(7, 2, 6)
	WantViolation(t, r.Applied(1, 5, 10, 11), "")
	WantViolation(t, r.Applied(1, 6, 11, 12), "")
	WantViolation(t, r.Applied(1, 7, 12, 12), "")
	WantViolation(t, r.Applied(3, 7, 12, 13), "a removed member changes nothing any more")
}
