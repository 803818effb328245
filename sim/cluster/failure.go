package cluster

import (
	"fmt"
	"runtime"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/detcd/detcd/linearizability"
)

// Failure says which promise was broken, how, and what it is about.
type Failure struct {
	Promise string
	Story   string
	linearizability.Subject
	Differences []linearizability.Difference

	// The run found out at the time At, in the event Event, when its story had so many Lines.
	At    time.Duration
	Event uint64
	Lines int
	// Judged: that was when all was over.
	Judged bool
}

// Fail ends the run: the first failure counts.
func (c *Cluster) Fail(f *Failure) {
	if c.origin != nil {
		f.Story = "in the second history: " + f.Story
		c.origin.Fail(f)
		return
	}
	if c.Failure == nil && f.Promise != c.Without {
		f.Story, f.Judged = c.Named(f.Story), c.Judging
		f.At, f.Event = c.World.Now(), c.World.Count()
		c.Failure = f
		c.Story.Say("FAILURE of %s", f.Promise)
		f.Lines = len(c.Story.Lines)
	}
}

// Failf is Fail for a failure that is about nobody in particular.
func (c *Cluster) Failf(invariant, format string, args ...any) {
	c.Fail(&Failure{Promise: invariant, Story: fmt.Sprintf(format, args...)})
}

// Violated is Fail for what a check of package linearizability has found, if it has.
func (c *Cluster) Violated(v *linearizability.Violation) {
	if v != nil {
		c.Fail(&Failure{Promise: v.Promise, Story: v.Story, Subject: v.Subject,
			Differences: v.Differences})
	}
}

// Guarded turns a panic into the failure of the run: a member that panics has a bug.
func (c *Cluster) Guarded(fn func()) {
	defer func() {
		if p := recover(); p != nil {
			c.Failure = nil
			c.Fail(c.Panicked(p))
		}
	}()
	fn()
}

// String says how the promise was broken, and sets beside each other what a wrong answer said and what it had to say.
func (f *Failure) String() string {
	var b strings.Builder
	b.WriteString(f.Story)
	if len(f.Differences) == 0 {
		return b.String()
	}
	b.WriteString("\n")
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "  field\tgot\thad to be\tbecause of\n")
	for i, d := range f.Differences {
		if i == maxDifferences {
			fmt.Fprintf(w, "  … %d more\t\t\t\n", len(f.Differences)-i)
			break
		}
		fmt.Fprintf(w, "  %s\t%s\t%s\t%s\n", d.Field, d.Got, d.Want, d.Why)
	}
	w.Flush() // into memory
	return strings.TrimSuffix(b.String(), "\n")
}

// Kind says what has failed, so that two failures with the same cause have the same: the promise,
// and of a panic also where it was.
func (f *Failure) Kind() string {
	if f.Promise != noPanic {
		return f.Promise
	}
	_, frames, _ := strings.Cut(f.Story, "\n  ")
	location, _, _ := strings.Cut(frames, "  ")
	return f.Promise + ": " + location
}

// noPanic is the promise that nothing panics.
const noPanic = "no panic"

// maxDifferences is how many fields of a wrong answer are told.
const maxDifferences = 12

// Panicked is the failure of a member that panics: where it did, without what led there outside of detcd.
func (c *Cluster) Panicked(p any) *Failure {
	var b strings.Builder
	subject := "the checks panic"
	if h := c.World.Acting(); h != nil && !c.Judging {
		subject = c.hostName(h) + " panics"
	}
	fmt.Fprintf(&b, "%s: %v", subject, p)
	callers := make([]uintptr, 100)
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers)])
	panicking := false
	for shown := 0; shown < maxFrames; {
		f, more := frames.Next()
		if shown > 0 && strings.HasPrefix(f.Function, module+"sim/world.") {
			break // how the event came to the member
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
	return &Failure{Promise: noPanic, Story: b.String()}
}

const (
	module = "github.com/detcd/detcd/"
	// maxFrames is how many calls are told that led to a panic.
	maxFrames = 12
)
