package node

import (
	"errors"
	"testing"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A member that is alone and leads answers reads at once. One whose disk has failed does not: what comes after it may be acknowledged by whoever takes its place.
func TestViews_ASoleVoterAnswersAtOnceUntilItFails(t *testing.T) {
	c := newCluster(t, 1, nil)
	l := c.leader()
	v, ok := l.member.TryLinearize()
	if !ok {
		t.Fatal("a sole voter that leads can't answer a read at once")
	}
	v.Release()
	l.turn(func() { l.member.env.Fail(errors.New("the disk is broken")) })
	if _, ok := l.member.TryLinearize(); ok {
		t.Error("a member that can't go on answers reads as if it led")
	}
	l.member.AcquireView().Release() // what it knows can still be read
}

// Nobody but a sole voter can know by itself that it still leads.
func TestViews_OneOfThreeAsksTheOthers(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.leader()
	l.apply(put("a", 0))
	for _, s := range c.members {
		if _, ok := s.member.TryLinearize(); ok {
			t.Errorf("member %d of three answers a read without asking", s.id)
		}
	}
}

// A learner may have applied, and shown, what waits for values from the disk here. So a sole voter that has
// a learner asks as others do.
func TestViews_WithALearnerASoleVoterAsks(t *testing.T) {
	c := newCluster(t, 1, nil)
	l := c.leader()
	add := logentry.MemberChange{Kind: logentry.AddLearner, LearnersMax: 1,
		Member: logentry.MemberInfo{ID: 2, PeerURLs: []string{"http://b:2380"}}}
	added := false
	l.turn(func() {
		l.member.ChangeMembers(membership.Change{MemberChange: add}, func(_ core.Applied, err error) { added = err == nil })
	})
	c.until("there is a learner", func() bool { return added })
	if _, ok := l.member.TryLinearize(); ok {
		t.Error("a member that has a learner answers a read without asking")
	}
}
