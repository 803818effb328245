package timeline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/detcd/detcd/sim/report/explain"
)

// Report returns the timeline of the finished run. replay is the command that explains a failure.
func (r *Recorder) Report(replay string) string {
	r.settle()
	var b strings.Builder
	r.writeSetup(&b)
	r.writeEvents(&b)
	r.writeTotals(&b)
	r.writeChecks(&b)
	r.writeVerdict(&b, replay)
	return b.String()
}

func (r *Recorder) writeSetup(b *strings.Builder) {
	s := &r.run.Setup
	members := count(s.Members, "member")
	if added := len(r.run.Replicas) - s.Members; added > 0 || r.run.Counts.Removed > 0 {
		members += fmt.Sprintf(" (later %d added, %d removed)", added, r.run.Counts.Removed)
	}
	items := []string{members, "election timeout " + duration(s.ElectionTimeout())}
	var drift int64 // in millionths
	for _, d := range s.Drift {
		drift = max(drift, d, -d)
	}
	for _, option := range []struct {
		on   bool
		name string
	}{
		{drift >= 1000, fmt.Sprintf("clock drift up to %.1f%%", float64(drift)/1e4)},
		{s.Node.DisablePreVote, "no pre-vote"},
		{r.run.Checks.Older != 0, "mixed builds"},
		{s.Users, "RBAC"},
		{s.Backups, "continuous backup"},
		{r.run.Counts.HTTP2Calls > 0, "gRPC over HTTP/2"},
	} {
		if option.on {
			items = append(items, option.name)
		}
	}
	paragraph(b, "setup", items...)
}

func (r *Recorder) writeEvents(b *strings.Builder) {
	events := r.events
	failed := r.run.Failure != nil
	end := r.run.World.Now()
	if failed {
		end = explain.FailedAt(r.run)
		events = slices.DeleteFunc(slices.Clone(events), func(e event) bool { return e.at > end })
	}
	rows := choose(events, failed, maxRows)
	for len(r.lines(rows)) > maxRows {
		rows = choose(events, failed, len(rows)-1)
	}
	fmt.Fprintf(b, "\n   time  up   leader term commit  event (%d of %d; -story=FILE has all)\n",
		len(rows), len(events))
	for _, line := range r.lines(rows) {
		fmt.Fprintln(b, line)
	}
	if failed {
		fmt.Fprintf(b, "%6.1fs%27s-- INVARIANT VIOLATED\n", end.Seconds(), "")
	}
	b.WriteString("\n")
}

func (r *Recorder) writeTotals(b *strings.Builder) {
	w := &r.run.World.Counts
	c := &r.run.Counts
	faults := nonzero(count(w.Crashes, "crash"), count(w.Pauses, "pause"),
		count(c.Partitions, "partition"), count(w.Lost, "dropped message"),
		count(w.TornWrites, "torn write"), count(w.LostWrites, "lost unsynced write"),
		count(w.Misdirected, "misdirected write"), count(w.FailedSyncs, "failed fsync"),
		count(c.BitFlips, "bit flip"), count(c.Unreadable, "bad sector"),
		count(c.Wiped, "disk wipe"))
	if len(faults) > 0 {
		paragraph(b, "faults", faults...)
	}
}

// writeChecks claims only checks that have run: those of the history come at the end, and stop at
// the first violation.
func (r *Recorder) writeChecks(b *strings.Builder) {
	c := &r.run.Counts
	paragraph(b, "checked", "replication: "+count(c.Leaders, "election"),
		count(r.run.Checks.Next-1, "committed entry"), count(r.hashes, "state hash"))
	optional := func(name string, counts ...string) {
		if items := nonzero(counts...); len(items) > 0 {
			items[0] = name + ": " + items[0]
			paragraph(b, "", items...)
		}
	}
	optional("recovery", count(r.recoveries, "liveness check"),
		count(c.CrashImages, "disk image")+" booted",
		count(c.Restored+c.PointInTimeRecoveries, "point-in-time restore"))
	if r.run.Failure != nil {
		return
	}
	ops := uint64(len(r.run.History))
	paragraph(b, "", fmt.Sprintf("linearizability: %s (%d succeeded, %d rejected, %d indeterminate)",
		count(ops, "request"), c.Answered, c.Refused, ops-c.Answered-c.Refused))
	optional("API guarantees", count(c.WatchEvents, "watch event"),
		count(c.Renewed, "lease renewal"),
		count(c.Locked, "lock"), count(c.Elected, "campaign"), count(c.Backups, "snapshot"))
}

// failureLines is how much of a failure's description the verdict quotes.
const failureLines = 3

func (r *Recorder) writeVerdict(b *strings.Builder, replay string) {
	f := r.run.Failure
	if f == nil {
		elapsed := duration(r.run.World.Now())
		verdict := []string{"no invariant violated in " + elapsed + " of simulated time"}
		if r.run.Without != "" {
			verdict = append(verdict, fmt.Sprintf("with %q disabled", r.run.Without))
		}
		paragraph(b, "PASS", verdict...)
		return
	}
	paragraph(b, "FAIL", "invariant violated: "+f.Invariant)
	lines := strings.Split(strings.TrimSpace(f.Message), "\n")
	for _, line := range lines[:min(len(lines), failureLines)] {
		paragraph(b, "", line)
	}
	paragraph(b, "", "full report: "+replay)
}
