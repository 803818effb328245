package scenario

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
)

// These are the invariants of two histories that meet. A foreign entry would fail the ledger too,
// but only once it is applied, which takes luck with terms and indexes. Any response is too much.

const (
	promiseApart   = "members of different histories ignore each other"
	promiseForeign = "a member reports the peers of another history"
)

// checkApart checks each side's messages and leaders, while the two meet.
func (p *split) checkApart() {
	p.meeting = true
	p.ignores(p.Cluster, p.rival.Seats)
	p.ignores(p.rival, p.survivors)
}

func (p *split) ignores(side *cluster.Cluster, others []*cluster.Seat) {
	foreign := func(id port.MemberID) bool {
		return p.meeting &&
			slices.ContainsFunc(others, func(s *cluster.Seat) bool { return s.Peer.ID == id })
	}
	side.On.Sending.Add(func(m cluster.Message) bool {
		if foreign(m.To) && isResponse(m.Payload) {
			p.Failf(promiseApart, "%s responds to %s: %s", m.From.Seat.Name, p.NameOf(m.To),
				node.MessageText(m.Payload))
		}
		return false
	})
	side.On.RoleChanged.Add(func(member *cluster.Process, s node.Standing) {
		if foreign(s.Leader) {
			p.Failf(promiseApart, "%s follows %s", member.Seat.Name, p.NameOf(s.Leader))
		}
	})
	side.On.Failed.Add(func(member *cluster.Process, err error) {
		if p.meeting {
			p.Failf(promiseApart, "%s exits: %v", member.Seat.Name, err)
		}
	})
}

// isResponse reports whether a message shows that its sender has accepted one of the receiver's. Of
// a hash check, all but the request does: the hash, and the verdict that the receiver is corrupt.
func isResponse(payload []byte) bool {
	switch node.MessageKind(payload) {
	case "chunk-ack", "lease-answer", "ready-answer":
		return true
	case "hash":
		return payload[1] != hashRequest && payload[1] != historyHashRequest
	}
	return check.RaftOf(payload, raftpb.MsgAppResp, raftpb.MsgHeartbeatResp, raftpb.MsgVoteResp,
		raftpb.MsgPreVoteResp, raftpb.MsgReadIndexResp) != nil
}

// The requests among the operations of node/internal/integrity/hashmessage.go.
const (
	hashRequest        = 0
	historyHashRequest = 0x80
)

// awaitReports waits until each member that hears the other history says so. damaged reports that
// the first survivor cannot start.
func (p *split) awaitReports(damaged bool) {
	var silent *cluster.Seat
	reported := func() bool {
		silent = p.firstSilent(damaged)
		return silent == nil
	}
	for until := p.World.Now() + client.ServeWithin; p.Failure == nil && !reported(); {
		if p.World.Now() > until {
			p.Failf(promiseForeign, "%s has not, after %v", silent.Name, client.ServeWithin)
		}
		p.sleep(p.Setup.Ticks(2))
	}
}

// firstSilent returns a member that owes a report, or nil. The second history's leader hears the
// survivors campaign, and sends heartbeats to those that are initial members.
func (p *split) firstSilent(damaged bool) *cluster.Seat {
	leader := p.rival.Leader()
	if leader == nil {
		return p.rival.Seats[0]
	}
	for i, s := range p.survivors {
		switch {
		case i == 0 && damaged:
			if !cluster.Local[lastCopy](s).refused {
				return s
			}
		case leader.Peer.ID == p.removed: // the survivors' transport rejects it
		case s.Joins == nil && !reports(s, leader):
			return s
		case !reports(leader, s):
			return leader
		}
	}
	return nil
}

func reports(s, foreign *cluster.Seat) bool {
	return s.Process != nil && slices.Contains(s.Process.Member.Status().Foreign, foreign.Peer.ID)
}
