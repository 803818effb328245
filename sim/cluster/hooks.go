package cluster

import (
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// Hooks notify checks, clients, faults and stories of the members' events. Listeners run in order
// of registration. If two of them draw or schedule, that order is part of the fingerprint.
type Hooks struct {
	// Stepped follows each event.
	Stepped hook[func()]
	// Recovered follows each liveness check that passes: the members serve, and their states match.
	Recovered hook[func()]
	// Rival reports a second cluster history, before it has members.
	Rival hook[func(*Cluster)]

	// ReplicaAdded reports each new replica, and Removed each removed member. Reconfigured follows
	// each membership change, as each member applies it.
	ReplicaAdded, Removed hook[func(*Replica)]
	Reconfigured          hook[func(*Process, Change)]

	// Starting runs first in a start. Wiring may wrap the member's ports.
	Starting hook[func(*Replica)]
	Wiring   hook[func(*Process, *node.Ports)]
	// Opening may open the member itself, to check the outcome. If it returns true, the member has
	// refused to start, and the listener handles the consequences.
	Opening hook[func(s *Replica, open func() error) (refused bool)]
	Refused hook[func(*Replica, error)]
	Started hook[func(*Process)]
	Failed  hook[func(*Process, error)]
	// Logged gets the messages of a server log. Those of the Raft library come only with a story.
	Logged hook[func(*Replica, string)]
	// Crashing runs before the disks lose unsynced data, and Crashed afterwards.
	Crashing, Crashed hook[func(*Replica)]

	// Sending may intercept a message. Later listeners then do not see it.
	Sending hook[func(Message) (kept bool)]
	Sent    hook[func(Message)]
	// Peers reports each call of SetPeers.
	Peers hook[func(*Process, []port.Peer)]
	// Announcing reports each call of SetFormats.
	Announcing hook[func(*Process, port.Formats)]
	// PeerConnected reports a peer's handshake.
	PeerConnected hook[func(*Process, port.MemberID)]
	// Receiving returns the payload to deliver, which it may replace.
	Receiving hook[func(p *Process, from port.MemberID, payload []byte) []byte]

	// TurnEnding runs before the member ends a turn. TurnEnded follows, and reports whether it has
	// called the member, which then needs another turn.
	TurnEnding hook[func(*Process)]
	TurnEnded  hook[func(*Process) (again bool)]

	// The remaining hooks forward core.Observer. Deferred reports requests aborted on a conflict.
	// Entries and states are not reported once Replica.WrongFrom is set. During RoleChanged,
	// Process.Role is still the previous role. Elected runs before RoleChanged.
	Writing            hook[func(p *Process, first, last uint64, durable bool)]
	Committed          hook[func(*Process, core.LogEntry)]
	Applied, Installed hook[func(*Process, core.IndexedHash)]
	Deferred           hook[func(p *Process, index uint64, positions []int)]
	CatchingUp         hook[func(follower port.MemberID, snapshot bool)]
	Damaged            hook[func(p *Process, file string, offset int64, repaired bool)]
	Cleaned            hook[func(p *Process, files []uint32)]
	Elected            hook[func(*Process)]
	RoleChanged        hook[func(*Process, core.RaftState)]
}

type hook[F any] []F

// Add adds a listener.
func (h *hook[F]) Add(f F) { *h = append(*h, f) }

func notify[T any](h hook[func(T)], arg T) {
	for _, f := range h {
		f(arg)
	}
}

func notify2[T, U any](h hook[func(T, U)], a T, b U) {
	for _, f := range h {
		f(a, b)
	}
}

// locals holds the listeners' state for a replica or process, by type. It is never iterated.
type locals struct{ byType map[any]any }

func (l *locals) localState() *locals { return l }

// Local returns a listener's state for a replica or process, initially the zero value. An
// unexported T keeps the state private to its package.
func Local[T any](owner interface{ localState() *locals }) *T {
	l := owner.localState()
	value, ok := l.byType[(*T)(nil)].(*T)
	if !ok {
		if value = new(T); l.byType == nil {
			l.byType = map[any]any{}
		}
		l.byType[(*T)(nil)] = value
	}
	return value
}
