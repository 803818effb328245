package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// restore gives a member the data of a backup in which the key k has a value. The ids stay.
func (s *testMember) restore(value string) {
	t := s.c.t
	t.Helper()
	with := statemachine.Imported{Revision: 2, Compacted: -1}
	BeginWith(&with, s.c.config.Bootstrap)
	kv, err := proto.Marshal(&mvccpb.KeyValue{Key: []byte("k"), Value: []byte(value), CreateRevision: 2, ModRevision: 2, Version: 1})
	if err != nil {
		t.Fatal(err)
	}
	im, err := statemachine.NewImporter(with)
	if err == nil {
		err = im.Add(statemachine.Stored{Revision: store.Revision{Main: 2}, Key: []byte("k"), KeyValue: kv})
	}
	if err != nil {
		t.Fatal(err)
	}
	machine, err := im.Build()
	if err != nil {
		t.Fatal(err)
	}
	s.wipe()
	built := func(store.External) (*statemachine.Machine, error) { return machine, nil }
	if err := WriteBeginning(s.config(), s.ports(), built); err != nil {
		t.Fatal(err)
	}
}

// tellK says what a member has of the key k.
func (s *testMember) tellK() string {
	got, err := s.member.machine.Published().Range(&pb.RangeRequest{Key: []byte("k")})
	if err != nil || got.Len() != 1 {
		return fmt.Sprintf("nothing, error %v", err)
	}
	return fmt.Sprintf("%s, version %d", got.KeyValue(0).GetValue(), got.KeyValue(0).GetVersion())
}

func (s *testMember) saysApart() bool {
	return slices.ContainsFunc(s.lines[port.Error], func(l string) bool { return strings.Contains(l, "a different history") })
}

// Some members of a cluster are restored with the ids that they had, and the others keep their data.
// The majority goes on with its own history. The odd member keeps its data, and all say what is wrong.
func TestEras_TwoHistoriesAreNotMixed(t *testing.T) {
	for _, one := range []struct {
		name         string
		restoredOnce bool // the old cluster has begun with a backup, too
		restored     int
		late         bool // the odd member starts when the majority is at work
		snapshots    bool
	}{
		{name: "one is restored", restored: 1},
		{name: "two are restored", restored: 2},
		{name: "one is restored, and comes late", restored: 1, late: true},
		{name: "two are restored, and the third comes late", restored: 2, late: true},
		{name: "one is restored, and the old log is gone", restored: 1, snapshots: true},
		{name: "one is restored from another backup", restored: 1, restoredOnce: true},
		{name: "two are restored from another backup", restored: 2, restoredOnce: true},
	} {
		t.Run(one.name, func(t *testing.T) {
			c := newSeats(t, 3, func(c *core.Config) {
				if one.snapshots {
					pastConfig(core.Retained{})(c)
				}
			})
			for _, s := range c.members {
				if one.restoredOnce {
					s.restore("earlier backup")
				}
				s.open()
			}
			l := c.leader()
			for i := range 60 {
				l.putK(fmt.Sprintf("%100d", i))
			}
			l.putK("old")
			c.run(3 * time.Second)
			had := map[*testMember]string{}
			for i, s := range c.members {
				if had[s] = s.tellK(); i < one.restored {
					s.restore("backup")
					had[s] = "backup, version 1"
				} else {
					s.kill()
				}
			}
			odd, majority := c.members[0], c.members[1:]
			if one.restored == 2 {
				odd, majority = c.members[2], c.members[:2]
			}
			for _, s := range majority {
				s.open()
			}
			if one.late {
				c.leader().apply(put("other", 0))
			}
			odd.open()
			c.run(time.Minute)
			for _, s := range c.members {
				if got := s.tellK(); s.failed != nil || got != had[s] || !s.saysApart() {
					t.Fatalf("member %v has %q, and had %q; it has ended with %v, and says %q", s.id, got, had[s], s.failed, s.lines[port.Error])
				}
			}
			l = c.leader()
			l.putK("new")
			c.run(time.Minute)
			if got := odd.tellK(); odd.failed != nil || got != had[odd] || odd.member.Status().Leader != 0 {
				t.Errorf("the odd member has %q, and follows %v; it has ended with %v", got, odd.member.Status().Leader, odd.failed)
			}
			if alarms := l.member.machine.CorruptMembers(); len(alarms) > 0 {
				t.Errorf("members %v are called corrupt", alarms)
			}
			if one.restored == 2 { // as the message says
				odd.restore("backup")
				odd.open()
				c.until("the third has caught up", func() bool { return odd.tellK() == l.tellK() })
				c.run(time.Minute)
				for _, s := range majority {
					if slices.Contains(s.member.Status().ForeignPeers, odd.id) {
						t.Errorf("member %v still drops what the third says", s.id)
					}
				}
			}
		})
	}
}

// A restored cluster compares its states. Then one member gets its data from before the restore back.
// That state differs, but is not corrupt.
func TestEras_AnotherHistoryIsNotCalledCorrupt(t *testing.T) {
	c := newCluster(t, 3, nil)
	for i := range 60 {
		c.leader().putK(fmt.Sprint(i))
	}
	c.run(3 * time.Second)
	odd := c.testMember(3)
	before := odd.disk.Clone()
	for _, s := range c.members {
		s.restore("backup")
	}
	for _, s := range c.members {
		s.open()
	}
	l := c.elect(1)
	c.until("states are compared", func() bool { return l.member.machine.Format() >= format.Comparison })
	odd.kill()
	odd.disk = before
	odd.open()
	l.putK("new")
	c.run(time.Minute)
	if alarms := l.member.machine.CorruptMembers(); odd.failed != nil || l.failed != nil || len(alarms) > 0 {
		t.Errorf("members %v are called corrupt; the odd one has ended with %v, the leader with %v", alarms, odd.failed, l.failed)
	}
}

// Members that are restored one by one from the same backup form a cluster. So they do with one that
// starts with an empty disk, and after they have all started again.
func TestEras_MembersOfOneBackupFormACluster(t *testing.T) {
	for _, third := range []string{"restored", "empty"} {
		c := newSeats(t, 3, nil)
		for _, s := range c.members[:2] {
			s.restore("backup")
			s.open()
			s.kill() // before it has written anything
			s.open()
		}
		c.leader().putK("second")
		if third == "restored" {
			c.testMember(3).restore("backup")
		}
		c.testMember(3).open()
		c.until("the third has caught up", func() bool { return c.testMember(3).tellK() == "second, version 2" })
		c.testMember(3).counts()
		c.run(time.Second)
		for _, s := range c.members {
			s.kill()
			s.open()
		}
		c.elect(3).putK("third")
		c.run(time.Minute)
		for _, s := range c.members {
			if got := s.tellK(); s.failed != nil || got != "third, version 3" || s.saysApart() {
				t.Errorf("the third is %s: member %v has %q; it has ended with %v, and says %q", third, s.id, got, s.failed, s.lines[port.Error])
			}
		}
	}
}

// The ids do not depend on names, so each member may call the others by its own.
func TestEras_DoNotDependOnNames(t *testing.T) {
	term := func(name string, revision int64) uint64 {
		with := statemachine.Imported{Revision: revision, Compacted: -1}
		BeginWith(&with, []core.Peer{{ID: 1, Name: name}})
		im, err := statemachine.NewImporter(with)
		if err != nil {
			t.Fatal(err)
		}
		machine, err := im.Build()
		if err != nil {
			t.Fatal(err)
		}
		return core.FirstTermOf(machine.Published())
	}
	if a, b, other := term("a", 1), term("b", 1), term("a", 2); a != b || a == other {
		t.Errorf("terms %d and %d for one backup, and %d for another", a, b, other)
	}
}

// All peers respond, so the warning must not blame the network.
func TestRestore_MembersWithoutAQuorumOfOneBackupSayWhyTheyWait(t *testing.T) {
	for name, backups := range map[string][]string{
		"different backups": {"a", "b", "c"},
		"one is restored":   {"a"},
	} {
		c := newSeats(t, 3, nil)
		for i, backup := range backups {
			c.members[i].restore(backup)
		}
		for _, s := range c.members {
			s.open()
		}
		c.run(10 * time.Second)
		for _, s := range c.members {
			if said := strings.Join(s.lines[port.Warn], "\n"); !strings.Contains(said, "same backup") {
				t.Errorf("%s: member %v says %q", name, s.id, said)
			}
		}
	}
}

// A member that has proposed must not come back as a candidate.
func TestRestore_ALateMemberCrashesAsSoonAsItHasJoined(t *testing.T) {
	c := newSeats(t, 3, nil)
	for _, s := range c.members {
		s.restore("a")
	}
	c.testMember(1).open()
	c.testMember(2).open()
	l, late := c.leader(), c.testMember(3)
	late.open()
	c.until("it has joined", func() bool { return late.member.bootstrap == nil })
	late.slowWAL(time.Hour)
	late.propose(put("k", 0))
	c.run(time.Second)
	if l.member.machine.HasProposed(3) {
		t.Fatal("it has proposed in the restored format version")
	}
	late.kill()
	late.open()
	c.until("it is level", level(l, late))
}
