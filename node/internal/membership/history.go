package membership

import (
	"fmt"
	"maps"
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/identity"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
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
// Raft cannot tell: it assumes that entries with the same index and term are equal.
type History struct {
	env *core.Env
	log *raftlog.Log

	genesis identity.Genesis
	id      identity.HistoryID
	// foreign has the peers whose last message came from another history.
	foreign map[port.MemberID]foreignPeer
}

type foreignPeer struct {
	messages  int // in a row
	lastHeard port.Instant
}

// NewHistory returns the history of a member. It has the id 0 until Set.
func NewHistory(env *core.Env, log *raftlog.Log) *History {
	return &History{env: env, log: log, foreign: make(map[port.MemberID]foreignPeer)}
}

// Set records the history to which the member's log belongs.
func (h *History) Set(g identity.Genesis) {
	h.genesis = g
	h.id = g.History()
}

// ID returns the id of the history, or 0 if it began before format 13.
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
		case wire.KindRaft, wire.KindForward, wire.KindForwardIn: // encoded anew for each send
			payload = wire.Seal(payload, id)
		default:
			payload = wire.Seal(append(make([]byte, 0, len(payload)+wire.SealBytes), payload...), id)
		}
	}
	s.Network.Send(to, class, payload)
}

var markForeignMessage = mark.Rare("a member drops a message of another history")

// Accept reports whether a message that is sealed with id is of this history.
func (h *History) Accept(from port.MemberID, kind byte, id identity.HistoryID) bool {
	switch {
	case id != h.id:
		markForeignMessage.Hit()
		h.noteForeign(from)
		return false
	case id == 0:
		return kind == wire.KindRaft || !h.isForeign(from) // see RejectEra
	}
	if len(h.foreign) > 0 {
		delete(h.foreign, from)
	}
	return true
}

func (h *History) noteForeign(from port.MemberID) {
	n := h.foreign[from].messages + 1
	h.foreign[from] = foreignPeer{messages: n, lastHeard: h.env.Now()}
	if n >= foreignMessagesMin && core.IsPowerOfTwo(n) { // log with exponential backoff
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
