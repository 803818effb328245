package sim

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// midChange is a leader that dies within a change of the members. Its last messages reach some and
// not others. So those who know that the change is committed need not be those with the longest log.
type midChange struct {
	run    *Run
	chance *prng.Source
	// dead is called when the leader is.
	dead func(*seat)

	// From the moment at which a leader sends a change:
	leader *resident
	index  uint64
	fates  map[port.MemberID]fate // looked up, never ranged over
}

// fate is what a member is not told: that the change is committed, and the entries behind it.
type fate struct{ ignorant, short bool }

// awaitsChange has the leader die that sends the next change. It stays down for long.
func (r *Run) awaitsChange(f *strike) bool {
	chance, d := f.course("death within a change"), f.duration()
	if r.midChange != nil {
		return false
	}
	r.midChange = &midChange{run: r, chance: chance, dead: func(s *seat) {
		s.comeback = true
		r.faultAfter(d, func() { s.boot(false) })
	}}
	return true
}

func (r *Run) endMidChange() { r.midChange = nil }

func (r *Run) keepsMembers() bool { return r.turnover == nil }

// loses looks at a message that is about to leave, and says whether it is lost.
func (m *midChange) loses(from *seat, to port.MemberID, payload []byte) bool {
	if m == nil || m.leader != nil && m.leader != from.now {
		return false
	}
	msg := raftOf(payload, raftpb.MsgApp, raftpb.MsgHeartbeat)
	if msg == nil || m.leader == nil && !m.begin(from, msg) {
		return false
	}
	beyond := msg.GetIndex()+uint64(len(msg.GetEntries())) > m.index
	return m.fates[to].short && beyond || m.fates[to].ignorant && msg.GetCommit() >= m.index
}

// begin says whether a message has a change that is not committed, and draws what follows.
func (m *midChange) begin(from *seat, msg *raftpb.Message) bool {
	at := slices.IndexFunc(msg.GetEntries(), func(e *raftpb.Entry) bool {
		return e.GetType() == raftpb.EntryConfChange && e.GetIndex() > msg.GetCommit()
	})
	var change raftpb.ConfChange
	if at < 0 || proto.Unmarshal(msg.GetEntries()[at].GetData(), &change) != nil {
		return false
	}
	r, leader := m.run, from.now
	m.leader, m.index, m.fates = leader, msg.GetEntries()[at].GetIndex(), map[port.MemberID]fate{}
	draw := func() fate { return fate{m.chance.Permille(500), m.chance.Permille(500)} }
	subject := draw() // that of the member whom the change is about; the others mostly have the opposite
	for _, s := range r.seats {
		one := subject
		if uint64(s.peer.ID) != change.GetNodeId() {
			if one = (fate{!subject.ignorant, !subject.short}); m.chance.Permille(300) {
				one = draw()
			}
		}
		m.fates[s.peer.ID] = one
		r.story.say("%s will hear from %s that entry %d is committed: %v; of later entries: %v", s.name, from.name, m.index, !one.ignorant, !one.short)
	}
	from.host.Do(0, world.Fault, func() { // an entry behind the change, which changes nothing
		nothing := &pb.InternalRaftRequest{LeaseCheckpoint: &pb.LeaseCheckpointRequest{}}
		statemachine.Itself.Sign(nothing)
		leader.member.Propose(node.Rank{}, nothing, func(node.Applied, error) {})
	})
	r.faultAfter(m.chance.Duration(0, 5*r.setup.Node.TickInterval), func() {
		if r.midChange != m {
			return
		}
		if r.midChange = nil; from.now == leader {
			r.story.say("%s dies within a change of the members", from.name)
			r.counts.MidChanges++
			from.crash(m.chance.Permille(500))
			m.dead(from)
		}
	})
	return true
}

// diesWithinChange has the leader of a calm cluster die for good while the number of voters goes from
// an odd one to the next even one, or back. The others are a majority of both, and must serve.
func (r *Run) diesWithinChange() {
	chance := r.world.Stream("dies within a change")
	if r.turnover == nil || r.failure != nil || len(r.voters()) < 3 || !chance.Permille(500) {
		return
	}
	r.mendValues()
	var dead *seat
	change, ready := r.nextChange(chance)
	if !ready {
		return
	}
	r.midChange = &midChange{run: r, chance: chance, dead: func(s *seat) { dead, s.absent = s, true }}
	r.askForChange(change)
	r.advance(r.world.Now()+agreeWithin, func() bool { return r.midChange == nil })
	if r.endMidChange(); dead == nil {
		return
	}
	r.recovers("without a leader that has died within a change of the members")
	dead.absent = dead.gone
	r.bootAll()
	r.recovers("after that leader is back")
}

// nextChange returns the removal of one of an even number of voters, or else the promotion of a
// learner, which it adds if there is none. ready says that all members run, and have begun.
func (r *Run) nextChange(chance *prng.Source) (change statemachine.MemberChange, ready bool) {
	learner := func() int {
		return slices.IndexFunc(r.seats, func(s *seat) bool { return s.learns && !s.removed })
	}
	if len(r.voters())%2 == 1 && learner() < 0 {
		r.askForChange(statemachine.MemberChange{Kind: statemachine.AddLearner,
			Member: statemachine.MemberInfo{PeerURLs: []string{"http://last.simulated:2380"}}})
		r.advance(r.world.Now()+agreeWithin, func() bool { return learner() >= 0 })
	}
	begun := r.advance(r.world.Now()+agreeWithin, func() bool {
		return r.leader() != nil && !slices.ContainsFunc(r.present(), func(s *seat) bool {
			return s.now == nil || s.now.committed < r.leader().now.committed
		})
	})
	if voters := r.voters(); begun && len(voters)%2 == 0 {
		voters = slices.DeleteFunc(voters, func(s *seat) bool { return s == r.leader() })
		change.Kind, change.Member.ID = statemachine.Remove, uint64(voters[chance.Intn(len(voters))].peer.ID)
	} else if begun && learner() >= 0 {
		change.Kind, change.Member.ID = statemachine.Promote, uint64(r.seats[learner()].peer.ID)
	}
	return change, change.Kind != 0
}

// askForChange asks the leader for a change of the members, if there is one.
func (r *Run) askForChange(change statemachine.MemberChange) {
	if l := r.leader(); l != nil {
		change.By = statemachine.Itself
		member := l.now.member
		l.host.Do(0, world.Fault, func() { member.ChangeMembers(node.Change{MemberChange: change}, func(node.Applied, error) {}) })
	}
}
