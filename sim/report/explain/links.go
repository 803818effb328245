package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/report/story"
)

// linkTracker keeps the state of each directed link between members. It freezes at the failure,
// because faults are healed afterwards.
type linkTracker struct {
	states     map[[2]*cluster.Replica]linkState // by sender and receiver; never ranged
	leaderless bool
	linesSeen  int // story lines at the last update
}

type linkState struct {
	obstacles string
	since     time.Duration
	cause     string // the story line that accompanied the change, if any
}

// observeLinks records the link changes since the last event.
func (na *Reporter) observeLinks() {
	if na.Failure != nil {
		return
	}
	cause, newLines := "", na.Story.Lines[min(na.links.linesSeen, len(na.Story.Lines)):]
	if i := slices.IndexFunc(newLines,
		func(l story.Line) bool { return l.Kind == story.OfMembers }); i >= 0 {
		cause = newLines[i].Text
	}
	na.links.linesSeen, na.links.leaderless = len(na.Story.Lines), na.Leader() == nil
	for _, from := range na.Replicas {
		for _, to := range na.Replicas {
			link := [2]*cluster.Replica{from, to}
			obstacles := strings.Join(na.World.Net().Obstacles(from.Host, to.Host), ", ")
			if obstacles != na.links.states[link].obstacles {
				na.links.states[link] = linkState{obstacles, na.World.Now(), cause}
			}
		}
	}
}

// writeLinks lists the links and their faults, if the cluster makes no progress. For a silent link
// it adds the cause of the last change.
func (na *Reporter) writeLinks(b *strings.Builder) {
	f := na.Failure
	if f.Judged ||
		f.Invariant != "liveness" && f.Invariant != "catching up" && !na.links.leaderless {
		return
	}
	b.WriteString("links:\n")
	for _, from := range na.Present() {
		for _, to := range na.Present() {
			if from == to {
				continue
			}
			l, last := na.links.states[[2]*cluster.Replica{from, to}], "no message ever arrived"
			receivedAt, found := na.lastReceived(from, to, f.At)
			if found {
				last = "last message " + story.Brief(f.At-receivedAt) + " ago"
			}
			fmt.Fprintf(b, "  %s > %s: %s (for %s); %s\n",
				from.Name, to.Name, cmp.Or(l.obstacles, "open"), story.Brief(f.At-l.since), last)
			if l.cause != "" && f.At-receivedAt > na.Setup.ElectionTimeout() {
				fmt.Fprintf(b, "      cause: %s\n", truncate(l.cause, maxLineLength))
			}
		}
	}
}

// lastReceived returns when receiver last got a message from sender, up to asOf.
func (na *Reporter) lastReceived(sender, receiver *cluster.Replica, asOf time.Duration) (at time.Duration,
	found bool) {
	if i := receiver.Host.Index(); i < len(na.received) {
		for _, r := range slices.Backward(na.received[i]) {
			if r.from == sender.Host.Index() && r.at <= asOf {
				return r.at, true
			}
		}
	}
	return 0, false
}
