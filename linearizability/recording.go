package linearizability

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/detcd/detcd/linearizability/search"
)

// Recording is an immutable history of calls and watches, from a Recorder or from Load.
type Recording struct {
	history search.History
	partial string
}

// Partial returns a copy that cannot pass, for a reason such as "the load was interrupted". Check
// still finds its violations, and Save keeps the reason. An empty reason changes nothing.
func (r *Recording) Partial(reason string) *Recording {
	return &Recording{history: r.history, partial: cmp.Or(reason, r.partial)}
}

// Verdict is the outcome of a check.
type Verdict int

const (
	// Undecided means that the check found no violation, but cannot rule one out.
	Undecided Verdict = iota
	// Passed means that one order of all calls explains every response and every event.
	Passed
	// Violated means that no such order exists.
	Violated
)

func (v Verdict) String() string { return [...]string{"undecided", "pass", "violation"}[v] }

// Result is the result of Recording.Check.
type Result struct {
	Verdict Verdict
	// Reason says why the verdict is not Passed. For a violation, it lists the few operations that
	// contradict each other, in order of revision.
	Reason string
	// Visualize writes a violation as porcupine's HTML page. It is nil for other verdicts.
	Visualize func(io.Writer) error
	// Reads and Writes count the successful calls, by whether they changed a key. Unknown counts
	// the other calls, and Events the events that watchers received.
	Reads, Writes, Unknown, Events int
}

// String returns the verdict, the counts and the reason.
func (r Result) String() string {
	summary := fmt.Sprintf("%v: %d reads, %d writes, %d events, %d unknown outcomes",
		r.Verdict, r.Reads, r.Writes, r.Events, r.Unknown)
	return strings.TrimSpace(summary + "\n" + r.Reason)
}

// The search may take half a minute, and some more for a long history.
const maxSearchSteps, stepsPerOperation = 20_000_000, 20

// Check checks that the calls are linearizable, with their revisions, and that each watcher
// received every event in order, up to its last one. Serializable reads and reads of old revisions
// must match their revision.
//
// The recorded keys must not exist before the recording, which must have every write to them: use
// a new prefix. Writes to other keys, compactions and the expiry of leases do no harm.
//
// The verdict is Undecided if ctx ends, if the search reaches its limit, if fewer than a tenth of
// the calls succeeded, or if the recording is Partial.
func (r *Recording) Check(ctx context.Context) Result {
	prefix := sharedPrefix(r.history.Operations)
	found := search.Check(ctx, r.history, search.Options{MaxSteps: maxSearchSteps,
		StepsPerOperation: stepsPerOperation, Format: prefix.format})
	result := Result{Reason: found.Undecided, Reads: found.Reads, Writes: found.Writes,
		Unknown: found.Unknown, Events: found.Events}
	answered := found.Reads + found.Writes
	switch {
	case found.Violation != nil:
		result.Verdict = Violated
		result.Reason = found.Violation.Text + prefix.legend()
		result.Visualize = found.Violation.Draw
	case found.Undecided != "" && ctx.Err() == nil:
		result.Reason += prefix.legend()
	case found.Undecided != "":
	case answered == 0 || 9*answered < found.Unknown:
		result.Reason = fmt.Sprintf("only %d of %d calls succeeded", answered, answered+found.Unknown)
	case r.partial != "":
		result.Reason = "No violation was found, but " + r.partial + "."
	default:
		result.Verdict = Passed
	}
	return result
}
