package node

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/port"
)

// Both followers are unreachable for 1.8 s, while a lease of 2 s is renewed at the leader.
func TestLeaseHold_SurvivesAShortQuorumLoss(t *testing.T) {
	for phase := range 10 {
		c := newCluster(t, 3, nil)
		l := c.elect(1).raised()
		c.run(time.Duration(phase) * tick)
		l.apply(grant(7, 2))
		for i := range 60 {
			l.cut = i >= 5 && i < 23
			c.testMember(2).cut = l.cut
			if i%6 == 0 {
				l.renew(7)
			}
			c.run(tick)
		}
		if !c.leader().has(7) {
			t.Errorf("phase %d: the lease has expired", phase)
		}
	}
}

// The deadline passes while the renewal waits for a quorum.
func TestLeaseHold_WhereverTheRenewalWaits(t *testing.T) {
	for _, tc := range []struct {
		name   string
		at     port.MemberID
		change func(*core.Config)
	}{
		{"at the leader", 1, nil},
		{"forwarded", 2, nil},
		{"in a full window", 1, func(c *core.Config) { c.Limits.LeaseMessages = 1 }},
		{"after a checkpoint", 1, func(c *core.Config) { c.LeaseCheckpointInterval = time.Second }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t, 3, tc.change)
			l := c.elect(1).raised()
			l.apply(grant(7, 3))
			l.apply(grant(8, 3))
			c.run(3*time.Second - 2*tick)
			c.lose = func(from, _ port.MemberID, _ []byte) bool { return from == l.id }
			l.turn(func() { l.member.TimeToLive(8, func(lease.TTL, error) {}) })
			o := c.testMember(tc.at).renew(7)
			c.run(5 * tick)
			if o.come() {
				t.Fatal("the renewal is answered without a quorum")
			}
			c.lose = nil
			c.run(time.Second)
			if o.value != 3 || !l.has(7) || l.has(8) {
				t.Fatalf("TTL %d, error %v; renewed lease exists: %v, the other: %v",
					o.value, o.err, l.has(7), l.has(8))
			}
			c.run(3*time.Second + 2*tick)
			if l.has(7) {
				t.Error("the lease does not expire after its last renewal")
			}
		})
	}
}

// A follower forwards more requests than its window holds while the leader has no quorum.
func TestLeaseHold_BehindManyRequestsAtAFollower(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	f := c.testMember(2)
	l.apply(grant(7, 3))
	c.run(3*time.Second - 4*tick)
	c.lose = func(from, _ port.MemberID, _ []byte) bool { return from == l.id }
	for range 2 * f.member.env.Config().Limits.LeaseMessages {
		f.turn(func() { f.member.TimeToLive(8, func(lease.TTL, error) {}) })
	}
	o := f.renew(7)
	c.run(7 * tick)
	c.lose = nil
	c.run(2 * time.Second)
	if o.value != 3 || !l.has(7) {
		t.Fatalf("TTL %d, error %v; the renewed lease exists: %v", o.value, o.err, l.has(7))
	}
}
