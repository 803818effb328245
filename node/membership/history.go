package membership

import (
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/wire"
)

const (
	// foreignMessagesMin is the number of messages after which a peer of another history is logged.
	foreignMessagesMin = 4
	// foreignTimeouts is the number of election timeouts for which a peer is reported as foreign
	// after its last message. It campaigns or sends heartbeats more often than that.
	foreignTimeouts = 4
)

// History keeps a member apart from peers that have the same cluster id but other data. That is
// the result of a second bootstrap after a majority has lost its disks, or of a partial restore.
// Raft cannot detect it: it assumes that entries with the same index and term are equal.
type History struct {
	env *core.Env
	log *raftlog.Log

	disk    identity.DiskID
	genesis identity.Genesis
	id      identity.HistoryID
	// origin is 0 until Set.
	origin identity.Origin
	// peerOrigins has the origin in each peer's last handshake. It is never iterated.
	peerOrigins map[port.MemberID]identity.Origin
	// foreign has the peers whose last message came from another history.
	foreign map[port.MemberID]foreignPeer
}

type foreignPeer struct {
	messages  int // in a row
	lastHeard port.Instant
}

// NewHistory returns the history of a member. It has the id 0 until Set.
func NewHistory(env *core.Env, log *raftlog.Log) *History {
	return &History{
		env:         env,
		log:         log,
		peerOrigins: make(map[port.MemberID]identity.Origin),
		foreign:     make(map[port.MemberID]foreignPeer),
	}
}

// Set records the member's disk id, and the history to which its log belongs.
func (h *History) Set(r identity.Record) {
	g := r.Genesis
	h.disk = r.Disk
	h.genesis = g
	h.id = g.History()
	h.origin = g.Origin()
}

// Origin returns the value of port.Formats.Origin.
func (h *History) Origin() uint32 { return uint32(h.origin) }

// Handshake records a peer's origin.
func (h *History) Handshake(from port.MemberID, f port.Formats) {
	h.peerOrigins[from] = identity.Origin(f.Origin)
}

var markForeignDismissal = mark.Rare("a member ignores its removal from another history")

// AcceptDismissal reports whether a peer's report that this member was removed applies to this
// member's data. It does not if a restore or a second bootstrap has brought the id back.
func (h *History) AcceptDismissal(by port.MemberID) bool {
	origin := h.peerOrigins[by]
	if origin == 0 || origin == h.origin {
		return true
	}
	markForeignDismissal.Hit()
	h.recordForeign(by)
	return false
}

// ID returns the id of the history, or 0 if it began before data format 13.
func (h *History) ID() identity.HistoryID { return h.id }

// Network returns a network that seals all messages with the history's id.
func (h *History) Network(n port.Network) port.Network { return sealer{n, h} }

type sealer struct {
	port.Network
	history *History
}

// Send implements port.Network.
func (s sealer) Send(to port.MemberID, class port.Class, payload []byte) {
	if id := uint64(s.history.id); id != 0 {
		switch wire.Kind(payload) {
		case wire.KindProbe, wire.KindProbeResp:
		case wire.KindRaft: // newly encoded for each send
			payload = wire.Seal(payload, id)
		default:
			payload = wire.Seal(append(make([]byte, 0, len(payload)+wire.SealBytes), payload...), id)
		}
	}
	s.Network.Send(to, class, payload)
}

// SendEncoded implements port.Network. size must include wire.SealBytes, and the message
// must not be a probe.
func (s sealer) SendEncoded(
	to port.MemberID, class port.Class, size int, encode func([]byte) []byte,
) {
	id := uint64(s.history.id)
	s.Network.SendEncoded(to, class, size, func(b []byte) []byte {
		if id == 0 {
			return encode(b)
		}
		return wire.Seal(encode(b), id)
	})
}

var markForeignMessage = mark.Rare("a member drops a message of another history")

// Accept reports whether an unsealed message, whose seal had this id, is of this history.
func (h *History) Accept(from port.MemberID, message []byte, id identity.HistoryID) bool {
	switch {
	case id != h.id:
		markForeignMessage.Hit()
		h.recordForeign(from)
		h.maybeYield(from, message)
		return false
	case id == 0:
		return wire.Kind(message) == wire.KindRaft || !h.isForeign(from) // see RejectEra
	}
	if len(h.foreign) > 0 {
		delete(h.foreign, from)
	}
	return true
}

var markYield = mark.Rare(
	"a member that has bootstrapped alone meets the leader of its old cluster")

// maybeYield halts a member that has bootstrapped alone and is still the sole voter, if the message
// is the heartbeat of another history's leader. A quorum then counts this member id as its own, so
// the member has lost its disk while its peers were unreachable.
func (h *History) maybeYield(from port.MemberID, message []byte) {
	// During WAL replay, the first member of any grown cluster is the sole voter for a moment.
	sole := h.env.SoleVoter() && h.env.IsLeader() && h.env.AppliedOwnTerm()
	if !sole || !h.genesis.IsSingleMember(h.env.ID()) || !isRaft(message, raftpb.MsgHeartbeat) {
		return
	}
	markYield.Hit()
	h.env.Halt(fmt.Errorf("%w: this member has bootstrapped a new cluster on an empty data "+
		"directory, but member %x leads the cluster that it belongs to. The writes since then (up "+
		"to revision %d) stay in this data directory, and that cluster lacks them. To keep them "+
		"instead, stop that cluster for good, and start once with --force-new-cluster. %s",
		core.ErrStaleData, uint64(from), h.env.Machine().Revision(), core.StaleDataAdvice))
}

// isRaft reports whether an unsealed message is a Raft message of this type.
func isRaft(message []byte, t raftpb.MessageType) bool {
	if wire.Kind(message) != wire.KindRaft {
		return false
	}
	msg, err := wire.DecodeRaft(message[1:])
	return err == nil && msg.GetType() == t
}

func (h *History) recordForeign(from port.MemberID) {
	n := h.foreign[from].messages + 1
	h.foreign[from] = foreignPeer{messages: n, lastHeard: h.env.Now()}
	switch {
	case n < foreignMessagesMin || !core.IsPowerOfTwo(n): // log with exponential backoff
	case h.id == 0 && h.log.LastTerm() == core.FirstTerm:
		// A bootstrap by the rules before data format 13 binds no peer.
		h.env.Log(port.Error, "this member has no data, and its peers have bootstrapped the "+
			"cluster without it. Set its data directory aside, and replace it; see "+
			"docs/disaster-recovery.md#replace-a-member", "member", from)
	default:
		h.env.Log(port.Error, "rejecting a peer with a different history: members have "+
			"bootstrapped a new cluster after losing their data, or were not all restored from "+
			"the same backup. Both sides keep their data. Do not delete a data directory; see "+
			"docs/disaster-recovery.md#members-have-different-histories",
			"member", from, "own-history", fmt.Sprintf("%x", uint64(h.id)),
			"own-revision", h.env.Machine().Revision())
	}
}

func (h *History) isForeign(id port.MemberID) bool {
	p, ok := h.foreign[id]
	return ok && h.env.Clock().Now().Sub(p.lastHeard) < foreignTimeouts*h.env.ElectionTimeout()
}

// Foreign returns the peers that were recently heard from another history, sorted.
func (h *History) Foreign() []port.MemberID {
	if len(h.foreign) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(h.foreign)), func(id port.MemberID) bool {
		return h.foreign[id].messages < foreignMessagesMin || !h.isForeign(id)
	})
}
