package scenario

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
)

// These invariants hold while two cluster histories are connected. An entry from the other history
// would also fail the checks of the committed log, but only if it is applied, which needs matching
// terms and indexes. So any response to the other history is a violation.

const (
	invariantIsolation       = "members of different histories ignore each other"
	invariantForeignReported = "a member reports the peers of another history"
)

// addIsolationChecks checks each side's messages and leaders, while the two are connected.
func (b *splitBrain) addIsolationChecks() {
	b.connected = true
	b.checkIgnores(b.Cluster, b.rival.Replicas)
	b.checkIgnores(b.rival, b.survivors)
}

func (b *splitBrain) checkIgnores(side *cluster.Cluster, others []*cluster.Replica) {
	foreign := func(id port.MemberID) bool {
		return b.connected &&
			slices.ContainsFunc(others, func(s *cluster.Replica) bool { return s.Peer.ID == id })
	}
	side.On.Sending.Add(func(m cluster.Message) bool {
		if foreign(m.To) && isResponse(m.Payload) {
			b.Failf(invariantIsolation, "%s responds to %s: %s", m.From.Replica.Name,
				b.NameOf(m.To),
				node.MessageText(m.Payload))
		}
		return false
	})
	side.On.RoleChanged.Add(func(member *cluster.Process, s core.RaftState) {
		if foreign(s.Leader) {
			b.Failf(invariantIsolation, "%s follows %s", member.Replica.Name, b.NameOf(s.Leader))
		}
	})
	side.On.Failed.Add(func(member *cluster.Process, err error) {
		// A handshake has no history, so a released build exits at any peer's newer format.
		// fault.olderBuildExit counts that, and checks its cause.
		if b.connected && !errors.Is(err, core.ErrOutdated) {
			b.Failf(invariantIsolation, "%s exits: %v", member.Replica.Name, err)
		}
	})
}

// isResponse reports whether a message shows that its sender has accepted one of the receiver's. In
// a hash check, both the hash and the corruption verdict do.
func isResponse(payload []byte) bool {
	switch wire.MessageKind(payload) {
	case "chunk-ack", "lease-answer", "ready-answer":
		return true
	case "hash":
		return payload[1] != hashRequest && payload[1] != historyHashRequest
	}
	return check.RaftOf(payload, raftpb.MsgAppResp, raftpb.MsgHeartbeatResp, raftpb.MsgVoteResp,
		raftpb.MsgPreVoteResp, raftpb.MsgReadIndexResp) != nil
}

// The requests among the operations of node/integrity/hashmessage.go.
const (
	hashRequest        = 0
	historyHashRequest = 0x80
)

// awaitReports waits until each member that receives messages from the other history reports it.
// damaged means that the first survivor cannot start.
func (b *splitBrain) awaitReports(damaged bool) {
	var silent *cluster.Replica
	reported := func() bool {
		silent = b.firstMissingReport(damaged)
		return silent == nil
	}
	for until := b.World.Now() + client.ServeWithin; b.Failure == nil && !reported(); {
		if b.World.Now() > until {
			b.Failf(invariantForeignReported, "%s has not reported them after %v", silent.Name, client.ServeWithin)
		}
		b.sleep(b.Setup.Ticks(2))
	}
}

// firstMissingReport returns a member whose report is missing, or nil. The second history's leader
// receives the survivors' campaigns, and sends heartbeats to those that are initial members.
func (b *splitBrain) firstMissingReport(damaged bool) *cluster.Replica {
	leader := b.rival.Leader()
	if leader == nil {
		return b.rival.Replicas[0]
	}
	for i, s := range b.survivors {
		switch {
		case i == 0 && damaged:
			if !cluster.Local[survivorState](s).refused {
				return s
			}
		case leader.Peer.ID == b.removed: // the survivors' transport rejects it
		case s.Joins == nil && !reportsForeign(s, leader):
			return s
		case !reportsForeign(leader, s):
			return leader
		}
	}
	return nil
}

func reportsForeign(s, foreign *cluster.Replica) bool {
	return s.Process != nil &&
		slices.Contains(s.Process.Member.Status().ForeignPeers, foreign.Peer.ID)
}
