package node

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file has what tests need to bring a cluster into one exact situation.

// change asks for a change of the members, without the strict check.
func (s *testMember) change(
	kind logentry.MemberChangeKind, id port.MemberID,
) *outcome[core.Applied] {
	o := &outcome[core.Applied]{}
	change := logentry.MemberChange{Kind: kind, Member: logentry.MemberInfo{ID: uint64(id)}}
	if kind == logentry.AddLearner || kind == logentry.AddVoter {
		change.Member.PeerURLs = s.c.peer(id).PeerURLs
	}
	s.turn(func() { s.member.ChangeMembers(membership.Change{MemberChange: change}, o.is(s.c)) })
	return o
}

// changed makes a change of the members, and waits for its answer.
func (s *testMember) changed(kind logentry.MemberChangeKind, id port.MemberID) core.Applied {
	s.c.t.Helper()
	o := s.change(kind, id)
	if s.c.until("a change is applied", o.come); o.err != nil {
		s.c.t.Fatal(o.err)
	}
	return o.value
}

// addLearner adds a learner, starts it, and lets it catch up.
func (s *testMember) addLearner() *testMember {
	s.c.t.Helper()
	s.changed(logentry.AddLearner, port.MemberID(len(s.c.members)+1))
	learner := s.c.addMember()
	learner.open()
	s.c.run(3 * time.Second)
	return learner
}

// raised waits until the member's cluster has the newest format version.
func (s *testMember) raised() *testMember {
	s.c.t.Helper()
	s.c.until("the format version is raised", func() bool { return s.member.machine.Format() == format.Newest })
	return s
}

// raftIn is raft's message in a payload; nil: it is of another kind.
func raftIn(payload []byte) *raftpb.Message {
	if wire.Kind(payload) != wire.KindRaft {
		return nil
	}
	msg, _ := wire.DecodeRaft(payload[1:])
	return msg
}

// appendsBeyond says whether a message brings, or follows, an entry after index.
func appendsBeyond(payload []byte, index uint64) bool {
	m := raftIn(payload)
	return m.GetType() == raftpb.MsgApp && m.GetIndex()+uint64(len(m.GetEntries())) > index
}

// voters are those whom the member's raft counts.
func (s *testMember) voters() []uint64 {
	return slices.Sorted(maps.Keys(s.member.raft.Status().Config.Voters.IDs()))
}

// hungLane is a lane that does nothing until it is released.
type hungLane struct {
	port.Lane
	released bool
	jobs     [][2]func()
}

// hang makes one of the lanes of the member's current run hang.
func (s *testMember) hang(lane *port.Lane) *hungLane {
	l := &hungLane{Lane: *lane}
	*lane = l
	return l
}

// Run implements port.Lane.
func (l *hungLane) Run(work, done func()) {
	if l.released {
		l.Lane.Run(work, done)
	} else {
		l.jobs = append(l.jobs, [2]func(){work, done})
	}
}

// release lets all work be done, also what is to come.
func (l *hungLane) release() {
	for _, j := range l.jobs {
		l.Lane.Run(j[0], j[1])
	}
	l.jobs, l.released = nil, true
}

// inFiles has values leave the memory at once, a few to a file, and the log be short.
func inFiles(c *core.Config) {
	keepLittle(c)
	c.Limits.ValuesFrom, c.Limits.ValueMemory, c.Limits.ValueFileBytes = 100, 1, 4000
}

// incompressible is a value of n bytes.
func incompressible(seed, n int) string {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(b) // never fails
	return string(b)
}

// keepValue is a put that has to read the key's value.
func keepValue(key string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), IgnoreValue: true}}
}
