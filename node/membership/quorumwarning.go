package membership

import (
	"fmt"
	"strings"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

const (
	// warnTimeouts is the number of election timeouts after which a waiting member first warns.
	warnTimeouts = 5
	// warnBackoffMax bounds the pause between two warnings, in multiples of the first one. The
	// advice must be near the server log's end whenever an operator looks.
	warnBackoffMax = 8
)

// warningDue reports whether a member that has waited this many ticks logs a warning.
func warningDue(env *core.Env, ticks int) bool {
	intervalTicks := warnTimeouts * env.Config().ElectionTicks
	return ticks%intervalTicks == 0 &&
		(core.IsPowerOfTwo(ticks/intervalTicks) || ticks/intervalTicks%warnBackoffMax == 0)
}

// QuorumWarning is the task that explains a lasting lack of a leader. `member list` does not: it
// shows pending voters like any other.
type QuorumWarning struct {
	core.NopTask
	env   *core.Env
	ports *Ports
	// initialized is false while Bootstrap explains the wait.
	initialized func() bool
	ticks       int // without a leader
}

// NewQuorumWarning returns the task that explains a lasting lack of a leader.
func NewQuorumWarning(env *core.Env, ports *Ports, initialized func() bool) *QuorumWarning {
	return &QuorumWarning{env: env, ports: ports, initialized: initialized}
}

// Tick implements core.Task.
func (w *QuorumWarning) Tick(port.Instant) {
	if w.env.Leader() != 0 || !w.initialized() {
		w.ticks = 0
		return
	}
	w.ticks++
	if !warningDue(w.env, w.ticks) {
		return
	}
	text := "this member has no leader. "
	var missing []string
	for _, m := range w.env.Machine().Members() {
		id := port.MemberID(m.ID)
		switch {
		case m.Pending:
			text += fmt.Sprintf("The new voter %s does not count until a leader has admitted it. ",
				describeMember(m.ID, m.PeerURLs))
		case m.Votes() && id != w.env.ID() && w.ports.Network.ConnectedFor(id) == 0:
			missing = append(missing, describeMember(m.ID, m.PeerURLs))
		}
	}
	text += quorumAdvice(missing)
	if advice := w.env.Config().QuorumAdvice; advice != "" {
		text += ". " + advice
	}
	w.env.Log(port.Warn, text)
}

// quorumAdvice returns advice on regaining a quorum, given the unreachable members.
func quorumAdvice(missing []string) string {
	first := "Check the other members' logs, and the network"
	if len(missing) > 0 {
		first = "Start or reconnect " + strings.Join(missing, " and ")
	}
	return first + ". If the quorum is lost for good, see " +
		"docs/disaster-recovery.md#recover-from-quorum-loss"
}

func describeMember(id uint64, peerURLs []string) string {
	return fmt.Sprintf("%x (%s)", id, strings.Join(peerURLs, ","))
}
