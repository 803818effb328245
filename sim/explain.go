package sim

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
)

// Explain returns the report of a failed run, which it reruns to record the story. If porcupine
// rejected the history, Explain writes an HTML visualization to the file that create returns.
func Explain(r Result, create func(name string) (path string, file io.WriteCloser, err error)) string {
	rerun := Simulate(Options{Seed: r.Seed, Kind: r.Kind, Plan: r.Plan, Story: io.Discard,
		Mixed: r.Mixed, Without: r.Without, Overrides: r.Overrides})
	var b strings.Builder
	subject := fmt.Sprintf("seed %d", r.Seed)
	if r.Plan != nil {
		subject = "the plan"
	}
	fmt.Fprintf(&b, "%s violated the invariant: %s\n%s\n", subject, r.Failure.Invariant, r.Failure)
	if rerun.Fingerprint != r.Fingerprint {
		fmt.Fprintf(&b, "The run is not deterministic: a rerun has the fingerprint %016x, not %016x.\n", rerun.Fingerprint, r.Fingerprint)
	}
	if r.Failure.Invariant == plan.Invariant && r.Failure.Judged {
		return b.String() // the plan's mistake is all there is to tell
	}
	b.WriteString(rerun.Story)
	if r.Visualize != nil {
		path, err := writeVisualization(r, create)
		if err != nil {
			fmt.Fprintf(&b, "the history can't be drawn: %v\n", err)
		} else {
			fmt.Fprintf(&b, "the operations around the error are drawn in %s\n", path)
		}
	}
	fmt.Fprintf(&b, "replay it with: %s\n", r.Replay())
	b.WriteString("  add -timeline for an overview, -story=FILE for the full log, " +
		"-trace=FILE for every event\n")
	fmt.Fprintf(&b, "stop there in a debugger: %s\n", r.command("debug", fmt.Sprintf("-at=%d", r.Failure.Event)))
	if r.Plan == nil {
		fmt.Fprintf(&b, "minimize it: %s\n", r.command("shrink", "-o=FILE"))
	}
	return b.String()
}

// Replay returns the command that repeats the run.
func (r *Result) Replay() string { return r.command() }

// installedAs is the program's name in packages and archives, whose users may have no clone to run
// it from. The linker sets it.
var installedAs string

// command returns a detcd-sim command line for this run.
func (r *Result) command(args ...string) string {
	command := "go run "
	if tags := buildTags(); tags != "" {
		command += "-tags=" + tags + " "
	}
	command += "./cmd/detcd-sim"
	if installedAs != "" && !slices.Contains(args, "debug") { // a debugger needs the source
		command = installedAs
	}
	command = strings.Join(append([]string{command}, args...), " ")
	if r.Plan != nil {
		command += " -plan=" + cmp.Or(r.Plan.Path, "FILE")
	} else {
		command += fmt.Sprintf(" -seed=%d", r.Seed)
	}
	if r.Kind != "" && r.Plan == nil {
		command += " -kind=" + r.Kind
	}
	for _, arg := range r.Overrides.Args() {
		command += " " + arg
	}
	if r.Mixed {
		command += " -mixed"
	}
	if r.Without != "" {
		command += fmt.Sprintf(" -without=%q", r.Without)
	}
	return command
}

// buildTags returns this program's build tags, except that of `make build`, which affects no run.
func buildTags() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "-tags" {
				return strings.TrimPrefix(strings.TrimPrefix(s.Value, "grpcnotrace"), ",")
			}
		}
	}
	return ""
}

func writeVisualization(r Result, create func(name string) (string, io.WriteCloser, error)) (string, error) {
	invariant := strings.Map(func(c rune) rune {
		if c >= 'a' && c <= 'z' {
			return c
		}
		return '-'
	}, strings.ToLower(r.Failure.Invariant))
	path, file, err := create(fmt.Sprintf("detcd-seed-%d-%s.html", r.Seed, strings.Trim(invariant, "-")))
	if err != nil {
		return "", err
	}
	return path, errors.Join(r.Visualize(file), file.Close())
}

var _ fmt.Stringer = (*cluster.Failure)(nil)
