package peer

import (
	"encoding/binary"
	"fmt"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
)

// A follower that has committed entries beyond the leader's log proves that the leader's quorum runs
// on old copies of its data. If the leader halted, each next one would too. So the follower halts,
// and records that on its disk: once the leader's log has grown, Raft would take the two for equal,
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

const aheadAdvice = "Members of the quorum run on old copies of their data. To keep the later " +
	"writes, see docs/disaster-recovery.md#restore-from-volume-snapshots"

// noteAhead answers a follower's Raft messages only with the notice, from now on.
func (in *Inbox) noteAhead(follower port.MemberID, committed uint64) {
	notice := followerAhead{term: in.env.Term(), lastIndex: in.log.LastIndex()}
	in.ahead[follower] = notice
	in.ports.Network.Send(follower, port.Urgent, notice.encode())
	in.env.Log(port.Error, "stopping a follower that has committed entries which this leader "+
		"lacks. "+aheadAdvice, "member", follower, "committed", committed, "last-index", notice.lastIndex)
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
		in.env.Halt(fmt.Errorf("%w: this member has committed entry %d, but the log of leader %x "+
			"(term %d) ended with entry %d. Do not delete this data directory. %s. To drop them, move "+
			"it away, and see docs/disaster-recovery.md#replace-a-member",
			core.ErrStaleData, status.GetCommit(), uint64(from), term, lastIndex, aheadAdvice))
	}
	return nil
}
