package cluster

import (
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
)

// Hooks are how checks, clients, faults and stories learn what happens to members. Listeners are
// told in the order in which they were added. Where two of them draw or schedule, that order is
// part of the fingerprint.
type Hooks struct {
	// Stepped follows each event.
	Stepped hook[func()]
	// Recovered follows each liveness check that passes: the members serve, and their states match.
	Recovered hook[func()]

	// Seated is told of each new seat, and Removed of each member that belongs to the cluster no
	// more. Reconfigured follows each change of the members, as each member applies it.
	Seated, Removed hook[func(*Seat)]
	Reconfigured    hook[func(*Process, Change)]

	// Starting comes before anything else of a start. Wiring may wrap the member's ports.
	Starting hook[func(*Seat)]
	Wiring   hook[func(*Process, *node.Ports)]
	// Opening may open the member itself, to judge how that goes. If it says that the member has
	// refused to start, all that follows is its matter.
	Opening hook[func(s *Seat, open func() error) (refused bool)]
	Refused hook[func(*Seat, error)]
	Started hook[func(*Process)]
	Failed  hook[func(*Process, error)]
	// Crashing sees the disks before they lose what was not synced, and Crashed after that.
	Crashing, Crashed hook[func(*Seat)]

	// Sending may keep a message from leaving. Then no later listener sees it.
	Sending hook[func(Message) (kept bool)]
	Sent    hook[func(Message)]
	// Peers sees whom a member tells the network of.
	Peers hook[func(*Process, []port.Peer)]
	// Greeted sees a peer's handshake arrive.
	Greeted hook[func(*Process, port.MemberID)]
	// Receiving returns what the member is to take the message for.
	Receiving hook[func(p *Process, from port.MemberID, payload []byte) []byte]

	// TurnEnding comes before the member ends a turn. TurnEnded follows, and says whether it has
	// called the member, so that another turn must be ended.
	TurnEnding hook[func(*Process)]
	TurnEnded  hook[func(*Process) (again bool)]

	// The rest is what members tell their node.Observer. Nobody is told of entries and states from
	// Seat.WrongFrom on. RoleChanged finds the former role in the process; Elected comes before it.
	Writing            hook[func(p *Process, first, last uint64, durable bool)]
	Committed          hook[func(*Process, node.LogEntry)]
	Applied, Installed hook[func(*Process, node.StateMark)]
	PutOff             hook[func(p *Process, index uint64, positions []int)]
	CatchingUp         hook[func(follower port.MemberID, snapshot bool)]
	Damaged            hook[func(p *Process, file string, offset int64, repaired bool)]
	Cleaned            hook[func(p *Process, files []uint32)]
	Elected            hook[func(*Process)]
	RoleChanged        hook[func(*Process, node.Standing)]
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

// locals are what listeners keep of a seat or a process, by type; looked up, never ranged.
type locals struct{ byType map[any]any }

func (l *locals) localState() *locals { return l }

// Local returns what a listener keeps of a seat, or of a process. It begins as the zero value. With
// a type that its package does not export, nobody else can touch it.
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
