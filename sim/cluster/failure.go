package cluster

import (
	"fmt"
	"runtime"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/detcd/detcd/linearizability/observed"
)

// Failure describes a violated invariant: Invariant names it, and Story explains the violation.
type Failure struct {
	Invariant string
	Message   string
	observed.Subject
	Differences []observed.Difference

	// At, Event and Lines are the time, event number and story length at detection.
	At    time.Duration
	Event uint64
	Lines int
	// Judged is set if the final checks detected it.
	Judged bool
}

// Fail ends the run. Only the first failure is kept.
func (c *Cluster) Fail(f *Failure) {
	if c.origin != nil {
		f.Message = "in the second history: " + f.Message
		c.origin.Fail(f)
		return
	}
	if c.Failure == nil && f.Invariant != c.Without && (c.Excuses == nil || !c.Excuses(f)) {
		f.Message = c.Named(f.Message)
		f.Judged = c.Checking
		f.At, f.Event = c.World.Now(), c.World.Count()
		c.Failure = f
		c.Story.Say("FAILURE of %s", f.Invariant)
		f.Lines = len(c.Story.Lines)
	}
}

// Failf is Fail for a failure without a subject.
func (c *Cluster) Failf(invariant, format string, args ...any) {
	c.Fail(&Failure{Invariant: invariant, Message: fmt.Sprintf(format, args...)})
}

// Violated calls Fail for a violation from package linearizability, unless v is nil.
func (c *Cluster) Violated(v *observed.Violation) {
	if v != nil {
		c.Fail(&Failure{Invariant: v.Invariant, Message: v.Message, Subject: v.Subject,
			Differences: v.Differences})
	}
}

// Guarded runs fn, and turns a panic into the run's failure.
func (c *Cluster) Guarded(fn func()) {
	defer func() {
		if p := recover(); p != nil {
			c.Failure = nil
			c.Excuses = nil
			c.Fail(c.Panicked(p))
		}
	}()
	fn()
}

// String describes the violation, with a table of the actual and expected fields of a wrong
// response.
func (f *Failure) String() string {
	var b strings.Builder
	b.WriteString(f.Message)
	if len(f.Differences) == 0 {
		return b.String()
	}
	b.WriteString("\n")
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "  field\tgot\twant\treason\n")
	for i, d := range f.Differences {
		if i == maxDifferences {
			fmt.Fprintf(w, "  … %d more\t\t\t\n", len(f.Differences)-i)
			break
		}
		fmt.Fprintf(w, "  %s\t%s\t%s\t%s\n", d.Field, d.Got, d.Want, d.Reason)
	}
	w.Flush() // cannot fail
	return strings.TrimSuffix(b.String(), "\n")
}

// Kind returns a key that is equal for failures with the same cause: the invariant, and for a panic
// its location.
func (f *Failure) Kind() string {
	if f.Invariant != noPanic {
		return f.Invariant
	}
	_, frames, _ := strings.Cut(f.Message, "\n  ")
	location, _, _ := strings.Cut(frames, "  ")
	return f.Invariant + ": " + location
}

// noPanic is the invariant that nothing panics.
const noPanic = "no panic"

// maxDifferences limits the reported fields of a wrong response.
const maxDifferences = 12

// Panicked returns the failure for a panic, with detcd's frames of the stack trace.
func (c *Cluster) Panicked(p any) *Failure {
	var b strings.Builder
	subject := "the checks panic"
	if h := c.World.Acting(); h != nil && !c.Checking {
		subject = c.hostName(h) + " panics"
	}
	fmt.Fprintf(&b, "%s: %v", subject, p)
	callers := make([]uintptr, 100)
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers)])
	panicking := false
	for shown := 0; shown < maxFrames; {
		f, more := frames.Next()
		if shown > 0 && strings.HasPrefix(f.Function, module+"sim/world.") {
			break // omit the event dispatch
		}
		if panicking && strings.HasPrefix(f.Function, module) {
			fmt.Fprintf(&b, "\n  %s  %s:%d", strings.TrimPrefix(f.Function, module),
				f.File[strings.LastIndexByte(f.File, '/')+1:], f.Line)
			shown++
		}
		panicking = panicking || f.Function == "runtime.gopanic"
		if !more {
			break
		}
	}
	return &Failure{Invariant: noPanic, Message: b.String()}
}

const (
	module = "github.com/detcd/detcd/"
	// maxFrames limits the reported stack frames of a panic.
	maxFrames = 12
)
