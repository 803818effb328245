package fault

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
)

// midChangeCrash crashes a leader during a membership change. Its last messages reach only some
// members. So the members that know of the commit need not have the longest log.
type midChangeCrash struct {
	injector *Injector
	rng      *prng.Source
	// onCrash is called after the leader's crash.
	onCrash func(*cluster.Replica)

	// These are set once a leader sends a change.
	leader  *cluster.Process
	index   uint64
	filters map[port.MemberID]dropFilter // never iterated
}

// dropFilter selects the messages that a member misses: the change's commit, or later entries.
type dropFilter struct{ dropCommit, dropLaterEntries bool }

// newMidChangeCrashes crashes the leader that sends the next membership change. That member stays
// down for a long time.
func newMidChangeCrashes(in *Injector) actions {
	if !in.MembersChange() {
		return actions{}
	}
	return actions{inject: func(f *injection) bool {
		rng, d := f.forkRNG("death within a change"), f.duration()
		if in.AwaitsChange() {
			return false
		}
		in.KillWithinChange(rng, func(s *cluster.Replica) { s.StartAfter(d) })
		return true
	}}
}

// KillWithinChange crashes the leader that sends the next membership change, and then calls
// onCrash.
func (in *Injector) KillWithinChange(rng *prng.Source, onCrash func(*cluster.Replica)) {
	in.midChange = &midChangeCrash{injector: in, rng: rng, onCrash: onCrash}
}

// AwaitsChange reports whether a KillWithinChange is pending.
func (in *Injector) AwaitsChange() bool { return in.midChange != nil }

// EndMidChange cancels a pending KillWithinChange.
func (in *Injector) EndMidChange() { in.midChange = nil }

// shouldDrop reports whether an outgoing message is to be dropped.
func (m *midChangeCrash) shouldDrop(sent cluster.Message) bool {
	from, to, payload := sent.From.Replica, sent.To, sent.Payload
	if m == nil || m.leader != nil && m.leader != from.Process {
		return false
	}
	msg := check.RaftOf(payload, raftpb.MsgApp, raftpb.MsgHeartbeat)
	if msg == nil || m.leader == nil && !m.maybeBegin(from, msg) {
		return false
	}
	hasLaterEntries := msg.GetIndex()+uint64(len(msg.GetEntries())) > m.index
	return m.filters[to].dropLaterEntries && hasLaterEntries || m.filters[to].dropCommit && msg.GetCommit() >= m.index
}

// maybeBegin reports whether a message has an uncommitted membership change. If so, it draws the
// filters, and schedules the crash.
func (m *midChangeCrash) maybeBegin(from *cluster.Replica, msg *raftpb.Message) bool {
	i := slices.IndexFunc(msg.GetEntries(), func(e *raftpb.Entry) bool {
		return e.GetType() == raftpb.EntryConfChange && e.GetIndex() > msg.GetCommit()
	})
	var change raftpb.ConfChange
	if i < 0 || proto.Unmarshal(msg.GetEntries()[i].GetData(), &change) != nil {
		return false
	}
	in, leader := m.injector, from.Process
	m.leader, m.index, m.filters = leader, msg.GetEntries()[i].GetIndex(), map[port.MemberID]dropFilter{}
	draw := func() dropFilter { return dropFilter{m.rng.Permille(500), m.rng.Permille(500)} }
	subject := draw() // for the changed member; most others get the opposite
	for _, s := range in.Replicas {
		filter := subject
		if uint64(s.Peer.ID) != change.GetNodeId() {
			if filter = (dropFilter{!subject.dropCommit, !subject.dropLaterEntries}); m.rng.Permille(300) {
				filter = draw()
			}
		}
		m.filters[s.Peer.ID] = filter
		in.Story.Say("%s will receive from %s the commit of entry %d: %v; later entries: %v", s.Name, from.Name, m.index, !filter.dropCommit, !filter.dropLaterEntries)
	}
	from.Host.Do(0, world.Fault, func() { // a no-op entry after the change
		noop := &pb.InternalRaftRequest{LeaseCheckpoint: &pb.LeaseCheckpointRequest{}}
		statemachine.MemberCaller.Sign(noop)
		leader.Member.Propose(core.Priority{}, noop, func(core.Applied, error) {})
	})
	in.After(m.rng.Duration(0, 5*in.Setup.Node.TickInterval), func() {
		if in.midChange != m {
			return
		}
		in.midChange = nil
		if from.Process == leader {
			in.Story.Highlight("leader %s crashes during a membership change", from.Name)
			in.Counts.MidChanges++
			from.Crash(m.rng.Permille(500))
			m.onCrash(from)
		}
	})
	return true
}
