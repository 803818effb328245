package fault

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// midChange is a leader that dies within a change of the members. Its last messages reach some and
// not others. So those who know that the change is committed need not be those with the longest log.
type midChange struct {
	run    *Injector
	chance *prng.Source
	// dead is called when the leader is.
	dead func(*cluster.Seat)

	// From the moment at which a leader sends a change:
	leader *cluster.Process
	index  uint64
	fates  map[port.MemberID]fate // looked up, never ranged over
}

// fate is what a member is not told: that the change is committed, and the entries behind it.
type fate struct{ ignorant, short bool }

// newMidChanges has the leader die that sends the next change. It stays down for long.
func newMidChanges(r *Injector) actions {
	if !r.MembersChange() {
		return actions{}
	}
	return actions{strike: func(f *strike) bool {
		chance, d := f.course("death within a change"), f.duration()
		if r.AwaitsChange() {
			return false
		}
		r.KillWithinChange(chance, func(s *cluster.Seat) { s.StartAfter(d) })
		return true
	}}
}

// KillWithinChange has the leader die that sends the next change. Then dead is called.
func (r *Injector) KillWithinChange(chance *prng.Source, dead func(*cluster.Seat)) {
	r.midChange = &midChange{run: r, chance: chance, dead: dead}
}

// AwaitsChange says whether that has yet to happen.
func (r *Injector) AwaitsChange() bool { return r.midChange != nil }

// EndMidChange calls it off.
func (r *Injector) EndMidChange() { r.midChange = nil }

// loses looks at a message that is about to leave, and says whether it is lost.
func (m *midChange) loses(sent cluster.Message) bool {
	from, to, payload := sent.From.Seat, sent.To, sent.Payload
	if m == nil || m.leader != nil && m.leader != from.Process {
		return false
	}
	msg := check.RaftOf(payload, raftpb.MsgApp, raftpb.MsgHeartbeat)
	if msg == nil || m.leader == nil && !m.begin(from, msg) {
		return false
	}
	beyond := msg.GetIndex()+uint64(len(msg.GetEntries())) > m.index
	return m.fates[to].short && beyond || m.fates[to].ignorant && msg.GetCommit() >= m.index
}

// begin says whether a message has a change that is not committed, and draws what follows.
func (m *midChange) begin(from *cluster.Seat, msg *raftpb.Message) bool {
	at := slices.IndexFunc(msg.GetEntries(), func(e *raftpb.Entry) bool {
		return e.GetType() == raftpb.EntryConfChange && e.GetIndex() > msg.GetCommit()
	})
	var change raftpb.ConfChange
	if at < 0 || proto.Unmarshal(msg.GetEntries()[at].GetData(), &change) != nil {
		return false
	}
	r, leader := m.run, from.Process
	m.leader, m.index, m.fates = leader, msg.GetEntries()[at].GetIndex(), map[port.MemberID]fate{}
	draw := func() fate { return fate{m.chance.Permille(500), m.chance.Permille(500)} }
	subject := draw() // that of the member whom the change is about; the others mostly have the opposite
	for _, s := range r.Seats {
		one := subject
		if uint64(s.Peer.ID) != change.GetNodeId() {
			if one = (fate{!subject.ignorant, !subject.short}); m.chance.Permille(300) {
				one = draw()
			}
		}
		m.fates[s.Peer.ID] = one
		r.Story.Say("%s will hear from %s that entry %d is committed: %v; of later entries: %v", s.Name, from.Name, m.index, !one.ignorant, !one.short)
	}
	from.Host.Do(0, world.Fault, func() { // an entry behind the change, which changes nothing
		nothing := &pb.InternalRaftRequest{LeaseCheckpoint: &pb.LeaseCheckpointRequest{}}
		statemachine.Itself.Sign(nothing)
		leader.Member.Propose(node.Rank{}, nothing, func(node.Applied, error) {})
	})
	r.After(m.chance.Duration(0, 5*r.Setup.Node.TickInterval), func() {
		if r.midChange != m {
			return
		}
		if r.midChange = nil; from.Process == leader {
			r.Story.Highlight("leader %s crashes during a membership change", from.Name)
			r.Counts.MidChanges++
			from.Crash(m.chance.Permille(500))
			m.dead(from)
		}
	})
	return true
}
