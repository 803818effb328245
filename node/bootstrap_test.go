package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

// holds says whether the member's published state has a key.
func (s *testMember) holds(key string) bool {
	r, err := s.member.views.Published().Range(&pb.RangeRequest{Key: []byte(key)})
	return err == nil && r.Response().GetCount() == 1
}

// newlyBorn says that it is not decided yet how the member's log begins.
func (s *testMember) newlyBorn() bool { return s.member.bootstrap != nil }

func TestUninitialized_AWipedMemberThatIsKnownIsRefused(t *testing.T) {
	for _, cut := range []bool{false, true} {
		c := newCluster(t, 3, nil)
		l := c.elect(1)
		for i := range 10 {
			l.apply(put(fmt.Sprint(i), 0))
		}
		wiped := c.testMember(3)
		wiped.apply(put("of its own", 0)) // so that all know it, and not only the leader
		c.run(time.Second)
		old := wiped.wipe()
		// Whoever of the others it can reach.
		c.lose = func(from, to port.MemberID, _ []byte) bool {
			return cut && (from == 1 && to == 3 || from == 3 && to == 1)
		}
		wiped.open()
		c.until("the wiped member ends", func() bool { return wiped.failed != nil })
		if !errors.Is(wiped.failed, membership.ErrBootstrapped) || !strings.Contains(wiped.failed.Error(), "member 3 has already been bootstrapped") {
			t.Fatalf("it ends with: %v", wiped.failed)
		}
		// With the same empty disk it is refused again, and with its own it is as before.
		wiped.kill()
		wiped.open()
		c.until("the wiped member ends again", func() bool { return wiped.failed != nil })
		l.apply(put("later", 0))
		wiped.kill()
		wiped.disk = old
		wiped.open()
		c.lose = nil
		c.until("the member has what was written meanwhile", func() bool { return wiped.failed != nil || wiped.holds("later") })
		if wiped.failed != nil {
			t.Fatalf("with its own disk it ends with: %v", wiped.failed)
		}
	}
}

func TestUninitialized_FoundersStartInAnyOrder(t *testing.T) {
	for _, gap := range []time.Duration{0, 50 * time.Millisecond, 300 * time.Millisecond, 1500 * time.Millisecond, 20 * time.Second} {
		for _, n := range []int{2, 3, 4, 5} {
			for _, preVote := range []bool{true, false} {
				c := newSeats(t, n, func(c *core.Config) { c.DisablePreVote = !preVote })
				for _, s := range c.members {
					s.open()
					c.run(gap)
				}
				for _, s := range c.members {
					s.apply(put(fmt.Sprint("by ", s.id), 0))
				}
				if gap == 0 && c.now() > 3*time.Second {
					t.Errorf("%d members that start together serve after %v", n, c.now())
				}
				for _, s := range c.members {
					if s.failed != nil {
						t.Errorf("member %d of %d, started %v apart, failed: %v", s.id, n, gap, s.failed)
					}
				}
			}
		}
	}
}

func TestUninitialized_AnEmptyClusterWaitsForAllInitialMembers(t *testing.T) {
	for _, n := range []int{2, 3, 4, 5} {
		c := newSeats(t, n, nil)
		early, late := c.members[:n-1], c.members[n-1]
		for _, s := range early {
			s.open()
		}
		c.run(time.Minute)
		awaited := "waiting for " + c.peer(late.id).Name
		for _, s := range early {
			if !s.newlyBorn() || s.failed != nil {
				t.Fatalf("%d of %d members have founded a cluster", n-1, n)
			}
			warnings := s.lines[port.Warn]
			if len(warnings) < 1 || len(warnings) > 4 || !strings.Contains(warnings[0], awaited+" (") {
				t.Errorf("in a minute of waiting it warned %q", warnings)
			}
			if got := s.member.Status().Awaited; !strings.HasPrefix(got, awaited+":") {
				t.Errorf("its status says %q", got)
			}
		}
		late.open()
		early[0].apply(put("a", 0))
	}
}

// An uninitialized member takes no part in raft, whatever it is sent.
func TestUninitialized_IsSilentUntilItIsDecided(t *testing.T) {
	c := newSeats(t, 3, nil)
	c.bootstrapWith(c.members[:2]...)
	c.elect(1)
	late := c.testMember(3)
	c.lose = func(from, to port.MemberID, payload []byte) bool {
		kind := wire.Kind(payload)
		if from == 3 && kind != wire.KindProbe && kind != wire.KindProbeResp {
			t.Errorf("an uninitialized member sends a message of kind %s",
				wire.MessageKind(payload))
		}
		return to == 3 && kind == wire.KindProbeResp // nobody answers
	}
	late.open()
	c.run(30 * time.Second)
	c.elect(2)
	c.run(30 * time.Second)
	if !late.newlyBorn() || late.member.log.Writes() > 1 {
		t.Errorf("it was decided, or written, without an answer")
	}
	c.lose = nil
	c.until("it is decided", func() bool { return !late.newlyBorn() })
}

func TestUninitialized_AnswersToAnEarlierRunDoNotCount(t *testing.T) {
	c := newSeats(t, 3, nil)
	var answers []func()
	c.lose = func(from, to port.MemberID, payload []byte) bool {
		if wire.Kind(payload) == wire.KindProbeResp && to == 3 {
			p := slices.Clone(payload)
			answers = append(answers, func() { c.deliver(from, to, p) })
		}
		return false
	}
	for _, s := range c.members {
		s.open()
	}
	l := c.elect(1)
	l.apply(put("a", 0))
	if len(answers) < 2 {
		t.Fatalf("member 3 got %d answers", len(answers))
	}
	wiped := c.testMember(3)
	wiped.wipe()
	c.lose = func(from, to port.MemberID, _ []byte) bool { return to == 3 }
	wiped.open()
	for _, again := range answers {
		again()
	}
	c.run(10 * time.Second)
	if !wiped.newlyBorn() {
		t.Error("it believed answers that were for an earlier run")
	}
}

// What would have raft panic ends the member, with words for people.
func TestMember_EndsWhereLogsDoNotFitTogether(t *testing.T) {
	send := func(c *cluster, to *testMember, msg *raftpb.Message) {
		msg.To = new(uint64(to.id))
		to.receive(port.MemberID(msg.GetFrom()), wire.EncodeRaft(msg))
	}
	for name, x := range map[string]func(c *cluster, l, f *testMember) *testMember{
		"a heartbeat commits what was never here": func(c *cluster, l, f *testMember) *testMember {
			mark.Named("a heartbeat shows that a member has lost acknowledged entries").Expect(c.t)
			send(c, f, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(l.id)), Term: new(l.member.env.Term()), Commit: new(uint64(1000))})
			return f
		},
		"raft gives up": func(c *cluster, l, f *testMember) *testMember {
			mark.Named("Raft panics on a message because data was lost").Expect(c.t)
			at := f.member.log.LastIndex()
			for i := range uint64(2) { // the second one replaces what the first one has committed
				send(c, f, &raftpb.Message{Type: raftpb.MsgApp.Enum(), From: new(uint64(l.id)), Term: new(l.member.env.Term()), Index: new(at + i), LogTerm: new(l.member.env.Term()),
					Commit: new(at + 5), Entries: []*raftpb.Entry{{Index: new(at + 1), Term: new(l.member.env.Term() - i)}}})
			}
			return f
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, nil)
			l := c.elect(1)
			l.apply(put("a", 0))
			c.run(time.Second)
			ended := x(c, l, c.testMember(2))
			if !errors.Is(ended.failed, core.ErrDataLost) {
				t.Fatalf("failed with %v", ended.failed)
			}
			ownDisk := name == "a heartbeat commits what was never here"
			if errors.Is(ended.failed, core.ErrStaleData) != ownDisk {
				t.Errorf("the evidence is against its own disk: %t, but it says: %v", ownDisk, ended.failed)
			}
			if !strings.Contains(ended.failed.Error(), "put the right data directory back") {
				t.Error("it does not say what to do")
			}
			c.run(10 * time.Second)
			for _, s := range c.members {
				if s != ended {
					s.apply(put("b", 0)) // the others go on
				}
			}
		})
	}
}

// A message that raft can't read is dropped.
func TestMember_DropsAHeartbeatAnswerThatIsTooShort(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	l.turn(func() {
		l.member.Receive(2, wire.EncodeRaft(&raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(l.member.env.Term()),
			Context: []byte{1, 2, 3}}))
	})
	l.apply(put("a", 0))
}

// With only some of the initial members, a late one could elect itself.
func TestBootstrap_ALateMemberAppliesAllOrNone(t *testing.T) {
	c := newSeats(t, 3, func(c *core.Config) {
		c.Limits.AppendBytes = 1
		c.Limits.AppendsInFlightBytes = 1
	})
	c.bootstrapWith(c.members[1:]...)
	c.leader().apply(put("k", 0))
	late := c.testMember(1)
	late.open()
	c.until("the late member has caught up", func() bool {
		if n := len(late.member.machine.Published().Members()); n != 0 && n != 3 {
			t.Fatalf("it has a configuration of %d members", n)
		}
		return late.holds("k")
	})
}

// bootstrapWith starts only the given initial members, in a history that lacks the others. A
// restore begins such a history, and version 0.4.0 did so with empty disks too.
func (c *cluster) bootstrapWith(founders ...*testMember) {
	g := identity.Genesis{Epoch: 1}
	for _, s := range founders {
		s.open()
		disk := membership.NewDiskID(s.member.env.Config())
		g.Founders = append(g.Founders, identity.Founder{Member: s.id, Disk: disk})
	}
	c.run(tick / 2)
	for i, s := range founders {
		peer := g.Founders[(i+1)%len(founders)]
		resp := membership.ProbeResp{RunID: s.member.env.Config().RunID,
			Lineage: membership.Lineage{Initialized: true, Disk: peer.Disk, Genesis: g}}
		s.receive(peer.Member, resp.Encode())
	}
}
