package fault

import (
	"encoding/binary"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
)

// A member that runs on an old copy of its disks must not vote if a peer can expose the copy. The
// evidence is a request from that member in the peer's log. The peer must send it before each
// election message, and the member must exit on receiving it.

const invariantExposed = "peers expose an old copy before it votes"

var markEvidence = mark.Rare("an old copy receives evidence of a lost incarnation")

// evidenceIndex is an index at or before which the log has a request from a member whose disks were
// reverted, or 0.
type evidenceIndex uint64

// evidenceState is the per-process state of these checks.
type evidenceState struct {
	// evidenceSentTo is the receiver of the process's last message, if that message was evidence.
	evidenceSentTo port.MemberID
	// incarnation is set if the process runs on an old copy. Once it has had a leader (hadLeader),
	// it may have made requests itself.
	incarnation uint64
	hadLeader   bool
	// exposed is set once the process has received evidence against itself. It must exit in that
	// turn.
	exposed bool
}

func recordEvidence(in *Injector, s *cluster.Replica) {
	if in.checks.Newest[uint64(s.Peer.ID)] != 0 && in.ledger.HasDiskIDs() {
		*cluster.Local[evidenceIndex](s) = evidenceIndex(in.checks.Next - 1)
	}
}

func addEvidenceChecks(in *Injector) {
	in.On.Started.Add(func(p *cluster.Process) {
		if p.Replica.Behind == 0 || p.Replica.Reverted != nil { // an empty disk is no old copy
			return
		}
		if log, err := wal.Verify(p.Replica.Host.Disk("wal").Durable()); err == nil {
			cluster.Local[evidenceState](p).incarnation = log.Incarnation
		}
	})
	in.On.RoleChanged.Add(func(p *cluster.Process, s core.RaftState) {
		state := cluster.Local[evidenceState](p)
		state.hadLeader = state.hadLeader || s.Leader != 0
	})
	in.On.Sending.Add(func(m cluster.Message) bool {
		checkSendsEvidence(in, m)
		return false
	})
	in.On.Receiving.Add(func(p *cluster.Process, _ port.MemberID, payload []byte) []byte {
		if wire.MessageKind(payload) == "last-run" {
			cluster.Local[evidenceState](p).handleLastRun(payload)
		}
		return payload
	})
	in.On.TurnEnded.Add(func(p *cluster.Process) bool {
		if p.Replica.Behind > 0 && cluster.Local[evidenceState](p).exposed && !p.Failed && !p.Replica.Stopping {
			in.Failf(invariantExposed, "%s keeps running, although a peer has a request from an "+
				"incarnation that it has lost", p.Replica.Name)
		}
		return false
	})
}

// handleLastRun reads the incarnation from a message of node/request/previousrun.go.
func (s *evidenceState) handleLastRun(payload []byte) {
	seen := binary.LittleEndian.Uint64(payload[9:])
	if s.incarnation != 0 && (seen > s.incarnation || seen == s.incarnation && !s.hadLeader) {
		markEvidence.Hit()
		s.exposed = true
	}
}

func checkSendsEvidence(in *Injector, m cluster.Message) {
	state := cluster.Local[evidenceState](m.From)
	preceded := state.evidenceSentTo == m.To
	state.evidenceSentTo = 0
	if wire.MessageKind(m.Payload) == "last-run" {
		state.evidenceSentTo = m.To
	}
	election := check.RaftOf(m.Payload, raftpb.MsgPreVote, raftpb.MsgPreVoteResp, raftpb.MsgVote,
		raftpb.MsgVoteResp)
	// Without a handshake the sender cannot know that the receiver reads such a message.
	if preceded || election == nil || m.From.Handshakes[m.To] == (port.Formats{}) {
		return
	}
	for _, s := range in.Replicas {
		if s.Peer.ID != m.To || s.Behind == 0 || s.Removed { // a removal drops its session
			continue
		}
		if index := uint64(*cluster.Local[evidenceIndex](s)); index != 0 && in.checks.AppliedIndex(m.From) >= index {
			in.Failf(invariantExposed, "%s has applied a request of %s, and sends it a %v without "+
				"that evidence", m.From.Replica.Name, s.Name, election.GetType())
		}
	}
}
