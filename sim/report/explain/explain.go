// Package explain writes the failure report of a simulated run: the relevant log entries, the
// members' states and the related story lines. It only observes the run, on the simulator's
// goroutine.
package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/setup"
)

// Reporter collects the data for a failure report, and adds lines to the run's story.
type Reporter struct {
	*client.Clients
	entries  map[uint64][]*appliedEntry // by index; one element for each distinct content
	statuses [][]memberStatus           // by index in Replicas; a record of each change
	received [][]receipt                // by the receiver's index in Replicas
	links    linkTracker
}

// New returns a Reporter that is registered with the run's hooks.
func New(c *client.Clients) *Reporter {
	na := &Reporter{Clients: c, entries: map[uint64][]*appliedEntry{}}
	c.On.Stepped.Add(na.observeMembers)
	na.links.states = map[[2]*cluster.Replica]linkState{}
	c.On.Stepped.Add(na.observeLinks)
	c.On.Committed.Add(na.recordApply)
	c.On.Receiving.Add(func(p *cluster.Process, from port.MemberID, payload []byte) []byte {
		na.recordReceipt(p.Replica, from)
		logMessage(p.Replica, from, payload)
		return payload
	})
	return na
}

// Report returns the failure report, or "" if the run has not failed.
func (na *Reporter) Report() string {
	if na.Failure == nil {
		return ""
	}
	na.Story.Finish(na.Checks.CommittedLog)
	var b strings.Builder
	w := na.newWindow(na.Failure)
	na.writeCalls(&b)
	fmt.Fprintf(&b, "\n%s\n", setupSummary(&na.Setup, na.Checks.Older != 0))
	w.writeEntries(&b)
	fmt.Fprintf(&b, "the members at %s:\n", observed.FormatTime(int64(w.end)))
	na.writeMembers(&b, w.end)
	na.writeFaults(&b, w.end)
	na.writeHealthChanges(&b, w.end)
	na.writeLinks(&b)
	na.writeStateDiffs(&b)
	na.writePending(&b)
	b.WriteString("what happened:\n")
	w.writeLines(&b)
	return b.String()
}

// FailedAt returns when a failed run went wrong. History checks detect that only at the end.
func FailedAt(c *client.Clients) time.Duration {
	return (&Reporter{Clients: c}).newWindow(c.Failure).end
}

// writeCalls names the RPC and the member of each operation that the failure concerns.
func (na *Reporter) writeCalls(b *strings.Builder) {
	ops := slices.Compact(slices.Sorted(slices.Values(na.Failure.Ops)))
	for _, op := range ops[:min(len(ops), maxEntries)] {
		if op < len(na.History) { // other requests originate in a member
			fmt.Fprintf(b, "  op %d is a call of %s at %s\n", op, na.Methods[op],
				na.NameOf(port.MemberID(na.History[op].Member)))
		}
	}
}

// writePending lists the pending requests of a run that failed before the final checks.
func (na *Reporter) writePending(b *strings.Builder) {
	if na.Failure.Judged {
		return
	}
	var lines []string
	for _, op := range na.Waiting().Ops {
		o := &na.History[op]
		lines = append(lines, fmt.Sprintf("  op %d: client %d waits for %s since %s: %v", op, o.Client,
			na.NameOf(port.MemberID(o.Member)), observed.FormatTime(o.Call), story.Text{Message: o.Request}))
	}
	if len(lines) > 0 {
		fmt.Fprintf(b, "pending requests:\n%s\n", strings.Join(lines, "\n"))
	}
}

// setupSummary describes the run's setup.
func setupSummary(c *setup.Setup, mixed bool) string {
	text := fmt.Sprintf("%d members, %d clients; faults for up to %s",
		c.Members, c.Clients, story.Brief(c.FaultPhase))
	if mixed {
		text += "; mixed builds"
	}
	if c.Node.DisablePreVote {
		text += "; pre-vote disabled"
	}
	if len(c.Scaled) > 0 {
		text += "\nrandomized limits: " + strings.Join(c.Scaled, ", ")
	}
	if c.Thresholds != "" {
		text += "\nlowered thresholds: " + c.Thresholds
	}
	return text
}
