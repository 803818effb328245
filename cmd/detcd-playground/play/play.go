// Package play runs a playground URL: a scene and the user's input. The page's web worker and the
// native program both call it, and get the same recording.
//
// Concurrency: one caller at a time in a process, as with package sim.
package play

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/detcd/detcd/cmd/detcd-playground/console"
	"github.com/detcd/detcd/cmd/detcd-playground/shell"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/playground"
	"github.com/detcd/detcd/sim/playground/recording"
)

// inputTerminals are the terminals that accept a plan's input. The page's buttons use "hand".
var inputTerminals = []string{"you", "friend", "hand"}

// Run is a cluster with its terminals.
type Run struct {
	session      *playground.Session
	system       *shell.System
	terminals    map[string]*shell.Terminal // looked up, never ranged
	pendingInput []plan.Event
}

// Begin creates the run of an address, at time zero. stopAt is sim.Options.StopAt.
func Begin(a Address, stopAt uint64) (*Run, error) {
	session, err := playground.New(&plan.Plan{Set: slices.Concat(a.Scene.set, a.Plan.Set)}, stopAt)
	if err != nil {
		return nil, err
	}
	r := &Run{session: session, system: shell.NewSystem(session),
		terminals: map[string]*shell.Terminal{}}
	if err := r.Add(a.Plan); err != nil {
		return nil, err
	}
	console.Install(r.system, session)
	for _, name := range inputTerminals {
		r.terminals[name] = r.system.Open(r.screen(name), map[string]string{console.ClientVariable: name})
	}
	r.narrate(a.Scene)
	return r, nil
}

// Add queues a plan's input lines. They must not precede the current time or earlier lines.
func (r *Run) Add(p *plan.Plan) error {
	for _, e := range p.Events {
		switch n := len(r.pendingInput); {
		case e.What != plan.TypeEvent || !slices.Contains(inputTerminals, e.Terminal):
			return fmt.Errorf("%v: the playground supports only input to the terminals %v", &e, inputTerminals)
		case e.At < r.session.Now() || n > 0 && e.At < r.pendingInput[n-1].At:
			return fmt.Errorf("%v: that time has passed", &e)
		}
		r.pendingInput = append(r.pendingInput, e)
	}
	return nil
}

// Advance runs up to a time. A line is typed after all other events of its time, so the run does
// not depend on when it was added.
func (r *Run) Advance(until time.Duration) {
	for ; len(r.pendingInput) > 0 && r.pendingInput[0].At <= until; r.pendingInput = r.pendingInput[1:] {
		e := r.pendingInput[0]
		r.session.Advance(e.At)
		r.session.After(0, func() { r.terminals[e.Terminal].Type(e.Typed) })
	}
	r.session.Advance(until)
}

// Chunk is playground.Session.Chunk.
func (r *Run) Chunk(skip int) recording.Chunk { return r.session.Chunk(skip) }

// Close stops all shell processes.
func (r *Run) Close() { r.system.Close() }

// Record returns the recording of an address, up to its Moment.
func Record(a Address, stopAt uint64) (recording.Chunk, error) {
	r, err := Begin(a, stopAt)
	if err != nil {
		return recording.Chunk{}, err
	}
	defer r.Close()
	r.Advance(a.Moment)
	return r.Chunk(0), nil
}

// End returns the time of a scene's last caption.
func End(a Address) (time.Duration, error) {
	const maxSceneDuration = 40 * time.Second
	a.Moment = maxSceneDuration
	chunk, err := Record(a, 0)
	if err != nil {
		return 0, err
	}
	for _, e := range chunk.Events {
		if e.Kind == recording.Say && e.Class == "end" {
			return e.At.Duration(), nil
		}
	}
	return 0, fmt.Errorf("the scene does not end within %v:\n%s", maxSceneDuration, recording.Transcript(chunk))
}

func (r *Run) screen(terminal string) shell.Screen {
	to := func(class string) io.Writer { return output{r.session, terminal, class} }
	onPrompt := func(prompt string) {
		e := recording.Event{Kind: recording.Prompt, Who: terminal, Text: prompt}
		if t := r.terminals[terminal]; t != nil {
			e.To = t.Variable(console.EndpointsVariable)
		}
		r.session.Record(e)
	}
	return shell.Screen{Echo: to("input"), Out: to("out"), Err: to("error"), Prompt: onPrompt}
}

// output records a terminal's output.
type output struct {
	session         *playground.Session
	terminal, class string
}

var _ console.TableScreen = output{}

// Table implements console.TableScreen.
func (o output) Table() io.Writer { return output{o.session, o.terminal, "table"} }

func (o output) Write(b []byte) (int, error) {
	if len(b) > 0 {
		o.session.Record(recording.Event{Kind: recording.Output, Class: o.class, Who: o.terminal, Text: string(b)})
	}
	return len(b), nil
}
