package request

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A member on an old copy of its data detects that when it applies a request from a run that it has
// forgotten (see stale.go). By then it may have elected a lagging peer, whose log then outranks the
// log with the acknowledged writes. So each election message is preceded by the same evidence: the
// receiver's last incarnation that appears in the sender's log. Like any message, it can be lost.

const lastRunBytes = 1 + 2*8

// lastRun is the message that carries this evidence.
type lastRun struct {
	term        uint64 // the sender's term, which identifies its era
	incarnation uint64 // the receiver's last incarnation in the sender's log
}

// SendLastRun must be called before a Raft message is sent. For an election message, it sends the
// receiver's last known incarnation first.
func (p *Proposals) SendLastRun(msg *raftpb.Message) {
	switch msg.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgPreVoteResp, raftpb.MsgVote, raftpb.MsgVoteResp:
	default:
		return
	}
	to := port.MemberID(msg.GetTo())
	r := lastRun{term: p.env.Term(), incarnation: p.lastIncarnationOf(msg.GetTo())}
	if r.incarnation != 0 {
		p.ports.Network.Send(to, wire.RaftClass(msg), r.encode())
	}
}

// ReceiveLastRun halts the member if a peer has a request of it that its data directory cannot
// account for.
func (p *Proposals) ReceiveLastRun(from port.MemberID, payload []byte) error {
	r, err := decodeLastRun(payload)
	if err != nil || core.EraOf(r.term) != core.EraOf(p.env.Term()) {
		return err
	}
	if r.incarnation > p.env.Incarnation() || r.incarnation == p.env.Incarnation() && !p.anySent {
		p.HaltAsStale(fmt.Sprintf("member %x has a request of this member (incarnation %d)",
			uint64(from), r.incarnation))
	}
	return nil
}

// lastIncarnationOf returns the highest incarnation of a member in the state or the log. It
// includes unapplied entries, because the commit index lags after a restart. They are proof too: a
// member fsyncs its incarnation before it proposes.
func (p *Proposals) lastIncarnationOf(member uint64) uint64 {
	last := p.env.Machine().LastIncarnation(member)
	applied, _ := p.env.Machine().Applied()
	for _, e := range p.log.EntriesAfter(applied) {
		if e.GetType() != raftpb.EntryNormal {
			continue
		}
		if origin := logentry.OriginOf(e.GetData()); origin.Proposer == member {
			last = max(last, origin.Incarnation)
		}
	}
	return last
}

func (r lastRun) encode() []byte {
	b := append(make([]byte, 0, lastRunBytes), wire.KindLastRun)
	b = binary.LittleEndian.AppendUint64(b, r.term)
	return binary.LittleEndian.AppendUint64(b, r.incarnation)
}

func decodeLastRun(b []byte) (lastRun, error) {
	if len(b) != lastRunBytes {
		return lastRun{}, wire.ErrShortMessage
	}
	return lastRun{
		term:        binary.LittleEndian.Uint64(b[1:]),
		incarnation: binary.LittleEndian.Uint64(b[9:]),
	}, nil
}
