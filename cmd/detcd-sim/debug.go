package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"

	"github.com/detcd/detcd/sim/setup"
)

// delvePackage is run if dlv is not on the PATH.
const delvePackage = "github.com/go-delve/delve/cmd/dlv@v1.27.2"

// debugCommand runs a seed or plan in Delve, and stops at the start of an event. It must run in the
// repository's root.
func debugCommand(args []string) error {
	set := flag.NewFlagSet("detcd-sim debug", flag.ContinueOnError)
	stopAt := set.Uint64("at", 0, "the `event` to stop at, as numbered by -story and -trace")
	seed := set.Uint64("seed", 1, "debug the run of this `seed`")
	plan := set.String("plan", "", "debug the plan in this `file`")
	address := set.String("address", "", "debug the run at this `address` of the playground")
	mixed := set.Bool("mixed", false, mixedHelp)
	var kind string
	defineKind(set, &kind)
	var overrides setup.Overrides
	overrides.Define(set)
	without := set.String("without", "", withoutHelp)
	if err := parseFlags(set, args); err != nil {
		return err
	}
	if err := checkOverrides(overrides, kind, *plan+*address); err != nil {
		return err
	}
	if *stopAt == 0 {
		return errors.New("debug needs -at=N, the event to stop at; -story=FILE lists the numbers")
	}
	dir, err := os.MkdirTemp("", "detcd-debug-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program, script := filepath.Join(dir, "detcd-sim"), filepath.Join(dir, "stop")
	main := "./cmd/detcd-sim"
	run := []string{fmt.Sprintf("-at=%d", *stopAt), fmt.Sprintf("-mixed=%v", *mixed), "-without=" + *without}
	if kind != "" {
		run = append(run, "-kind="+kind)
	}
	switch {
	case *address != "":
		main, run = "./cmd/detcd-playground", []string{"replay", run[0], *address}
	case *plan != "":
		run = append(run, "-plan="+*plan)
	default:
		run = append(run, fmt.Sprintf("-seed=%d", *seed))
		run = append(run, overrides.Args()...)
	}
	// Disable optimizations only in detcd's packages: rebuilding the others would take minutes.
	err = runAttached("go", "build", "-tags="+buildTags(), "-gcflags=github.com/detcd/detcd/...=-N -l",
		"-o", program, main)
	if err != nil {
		return err
	}
	const commands = "break github.com/detcd/detcd/sim/world.stepBegins\ncontinue\nstepout\n"
	if err := os.WriteFile(script, []byte(commands), 0o600); err != nil {
		return err
	}
	fmt.Printf("Stopping at event %d. Type `step` to enter the member that handles it.\n", *stopAt)
	run = append([]string{"exec", "--init=" + script, program, "--"}, run...)
	if dlv, err := exec.LookPath("dlv"); err == nil {
		return runAttached(dlv, run...)
	}
	return runAttached("go", append([]string{"run", delvePackage}, run...)...)
}

// buildTags returns the build tags of this program.
func buildTags() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "-tags" {
				return s.Value
			}
		}
	}
	return ""
}

// runAttached runs a program on the caller's terminal.
func runAttached(name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s %s: %w", name, args[0], err)
	}
	return nil
}
