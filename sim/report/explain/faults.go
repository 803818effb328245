package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/effect"
)

// writeFaults lists the reversible faults that are active at a time. It merges a fault's links.
func (na *Reporter) writeFaults(b *strings.Builder, at time.Duration) {
	var lines []string
	peers := map[string][]string{} // by line
	for _, e := range na.Effects.ActiveAt(at) {
		line := observed.FormatTime(int64(e.Since)) + "  " + na.describeEffect(e)
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
		if e.Peer != nil && !slices.Contains(peers[line], na.Replicas[e.Peer.Index()].Name) {
			peers[line] = append(peers[line], na.Replicas[e.Peer.Index()].Name)
		}
	}
	if len(lines) > 0 {
		b.WriteString("active faults, and since when:\n")
	}
	for _, line := range lines {
		fmt.Fprintf(b, "  %s\n", strings.Join(append([]string{line}, peers[line]...), " "))
	}
}

// describeEffect returns a text to which the receivers of a link's messages can be appended.
func (na *Reporter) describeEffect(e effect.Span) string {
	if e.Host == nil {
		return fmt.Sprint(e.Part)
	}
	var text string
	switch e.Kind {
	case effect.Down:
		text = "is kept down"
	case effect.Paused:
		text = "is paused"
	case effect.SlowDisk:
		text = fmt.Sprintf("has disks at %v%% of their latency", e.Value)
	case effect.SlowLane:
		text = fmt.Sprintf("has its %s at %v%% of its latency", cluster.Lanes[e.Part.(int)], e.Value)
	case effect.StalledLane:
		text = "has a hung " + cluster.Lanes[e.Part.(int)]
	case effect.FullDisk:
		text = fmt.Sprintf("has a full disk (%v)", e.Part)
	case effect.FailingDisk:
		text = fmt.Sprintf("gets I/O errors (%v)", e.Part)
	case effect.CutLink:
		text = "cannot send to"
	case effect.LossyLink:
		text = "loses and reorders messages to"
	case effect.NoisyLink:
		text = "has corrupted messages to"
	case effect.SlowLink:
		text = fmt.Sprintf("has a delay of %v to", e.Value)
	case effect.Undialable:
		text = "cannot connect to"
	}
	return na.Replicas[e.Host.Index()].Name + " " + text
}

// maxHealthChanges limits the changes that a report lists for each member.
const maxHealthChanges = 4

// writeHealthChanges lists each member's last verdicts on itself, up to a time.
func (na *Reporter) writeHealthChanges(b *strings.Builder, at time.Duration) {
	var lines []string
	for i, statuses := range na.statuses {
		var changes []string
		previous := memberStatus{}.healthText()
		for _, status := range statuses {
			if text := status.healthText(); text != previous && status.at <= at {
				changes = append(changes, text+" at "+observed.FormatTime(int64(status.at)))
				previous = text
			}
		}
		if len(changes) > 0 {
			changes = changes[max(0, len(changes)-maxHealthChanges):]
			lines = append(lines, "  "+na.Replicas[i].Name+": "+strings.Join(changes, ", "))
		}
	}
	if len(lines) > 0 {
		fmt.Fprintf(b, "health changes:\n%s\n", strings.Join(lines, "\n"))
	}
}

func (s memberStatus) healthText() string {
	if s.health != node.Healthy && s.redirects {
		return s.health.String() + " (redirects)"
	}
	return s.health.String()
}
