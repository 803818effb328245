package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/story"
)

// links are the directions between two members, as they were when the run failed: faults are mended
// after that.
type links struct {
	states     map[[2]*cluster.Seat]linkState // from, to; looked up, never ranged
	leaderless bool
	lines      int // of the story, at the last look
}

type linkState struct {
	obstacles string
	since     time.Duration
	cause     string // the line of the story that came with the change; empty: none did
}

// observeLinks notes what has changed for the links since the last event.
func (r *Narrator) observeLinks() {
	if r.Failure != nil {
		return
	}
	cause, said := "", r.Story.Lines[min(r.links.lines, len(r.Story.Lines)):]
	if i := slices.IndexFunc(said,
		func(l story.Line) bool { return l.Kind == story.OfMembers }); i >= 0 {
		cause = said[i].Text
	}
	r.links.lines, r.links.leaderless = len(r.Story.Lines), r.Leader() == nil
	for _, from := range r.Seats {
		for _, to := range r.Seats {
			ends := [2]*cluster.Seat{from, to}
			now := strings.Join(r.World.Net().Obstacles(from.Host, to.Host), ", ")
			if now != r.links.states[ends].obstacles {
				r.links.states[ends] = linkState{now, r.World.Now(), cause}
			}
		}
	}
}

// tellLinks says who reaches whom, and why not, where a cluster makes no progress. Of a link that
// is silent it also tells what last changed it.
func (r *Narrator) tellLinks(b *strings.Builder) {
	f := r.Failure
	if f.Judged || f.Promise != "liveness" && f.Promise != "catching up" && !r.links.leaderless {
		return
	}
	b.WriteString("the links:\n")
	for _, from := range r.Present() {
		for _, to := range r.Present() {
			if from == to {
				continue
			}
			l, last := r.links.states[[2]*cluster.Seat{from, to}], "nothing has ever come"
			came, ever := r.lastCame(from, to, f.At)
			if ever {
				last = "the last message came " + story.Brief(f.At-came) + " ago"
			}
			fmt.Fprintf(b, "  %s > %s: %s (for %s); %s\n",
				from.Name, to.Name, cmp.Or(l.obstacles, "open"), story.Brief(f.At-l.since), last)
			if l.cause != "" && f.At-came > r.Setup.ElectionTimeout() {
				fmt.Fprintf(b, "      since this: %s\n", shorten(l.cause, lineShown))
			}
		}
	}
}

// lastCame says when a member had last heard another one, by a time.
func (r *Narrator) lastCame(from, to *cluster.Seat, by time.Duration) (at time.Duration,
	ever bool) {
	if i := to.Host.Index(); i < len(r.heard) {
		for _, h := range slices.Backward(r.heard[i]) {
			if h.from == from.Host.Index() && h.at <= by {
				return h.at, true
			}
		}
	}
	return 0, false
}
