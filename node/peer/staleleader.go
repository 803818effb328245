package peer

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
)

// A follower that has committed entries beyond the leader's log proves that its quorum runs on old
// copies of its data. If the leader halted, each successor would too. So the follower halts, and
// records that on its disk: once the leader's log has grown, Raft would consider both logs equal,
// and the follower would serve other data.

// followerAhead is the leader's notice to such a follower.
type followerAhead struct {
	term      uint64
	lastIndex uint64 // of the leader's log when it found out
}

const followerAheadBytes = 1 + 2*8

func (a followerAhead) encode() []byte {
	b := append(make([]byte, 0, followerAheadBytes), wire.KindAhead)
	b = binary.LittleEndian.AppendUint64(b, a.term)
	return binary.LittleEndian.AppendUint64(b, a.lastIndex)
}

// aheadAdvice avoids the usual comparison of the logs, which the quorum wins by its later term.
const aheadAdvice = "Members of the quorum run on old copies of their data. To keep the " +
	"follower's writes, and drop those that the quorum has taken since, start all members with " +
	"--recover, and only that follower in members= " +
	"(see docs/disaster-recovery.md#recover-from-quorum-loss)"

// recordAhead answers a follower's Raft messages only with the notice, from now on.
func (in *Inbox) recordAhead(follower port.MemberID, committed uint64) {
	notice := followerAhead{term: in.env.Term(), lastIndex: in.log.LastIndex()}
	in.ahead[follower] = notice
	in.ports.Network.Send(follower, port.Urgent, notice.encode())
	in.env.Log(port.Error, "stopping a follower that has committed entries which this leader "+
		"lacks", "member", follower, "committed", committed, "last-index", notice.lastIndex,
		"advice", aheadAdvice)
}

// Handshake forgets that a peer was ahead, as it may have restarted on other data.
func (in *Inbox) Handshake(from port.MemberID) { delete(in.ahead, from) }

// ReceiveAhead halts the member, unless the notice is a late one for a disk that it had before.
func (in *Inbox) ReceiveAhead(from port.MemberID, payload []byte) error {
	if len(payload) < followerAheadBytes {
		return wire.ErrShortMessage
	}
	term := binary.LittleEndian.Uint64(payload[1:])
	lastIndex := binary.LittleEndian.Uint64(payload[9:])
	status := in.raft.BasicStatus()
	if status.GetTerm() >= term && status.GetCommit() > lastIndex {
		in.haltAsAhead(from, term)
	}
	return nil
}

// overwritesApplied reports whether a current leader's MsgApp has an entry of a later term in the
// place of an applied one. That exposes this follower even after the leader's log has grown.
func (in *Inbox) overwritesApplied(msg *raftpb.Message) bool {
	applied, term := in.env.Machine().Applied()
	if msg.GetIndex() > applied || in.env.Machine().Format() < format.Admission {
		return false // older data formats have logs of several histories under one id
	}
	entryTerm := msg.GetLogTerm()
	if n := min(applied-msg.GetIndex(), uint64(len(msg.GetEntries()))); n > 0 {
		entryTerm = msg.GetEntries()[n-1].GetTerm()
	}
	return entryTerm > term && msg.GetTerm() >= in.raft.BasicStatus().GetTerm()
}

func (in *Inbox) haltAsAhead(leader port.MemberID, term uint64) {
	in.env.Halt(fmt.Errorf("%w: this follower has committed entries that leader %x (term %d) lacks. "+
		"Do not delete its data directory. %s. To keep the quorum's writes instead, move the "+
		"directory away, and see docs/disaster-recovery.md#replace-a-member",
		core.ErrStaleData, uint64(leader), term, aheadAdvice))
}
