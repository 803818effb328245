package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"time"
)

// target is one run of a make target.
type target struct {
	Name     string
	Start    time.Time
	Duration time.Duration
	Failed   bool
}

// runTargets runs each target in a make of its own, to learn its duration and result.
func (r *report) runTargets(names []string, jobs int) error {
	return inParallel(names, jobs, func(name string) error {
		cmd := exec.Command(cmp.Or(os.Getenv("MAKE"), "make"), "--no-print-directory", name)
		cmd.Stdout = os.Stdout
		cmd.Stderr = os.Stderr
		fmt.Printf("--> %s started\n", name)
		start := time.Now()
		err := cmd.Run()
		if cmd.ProcessState == nil {
			return err
		}
		t := target{Name: name, Start: start, Duration: time.Since(start), Failed: err != nil}
		fmt.Printf("--> %s took %.0f s\n", name, t.Duration.Seconds())
		r.merge(&report{Targets: []target{t}})
		if t.Failed {
			return errFailed
		}
		return nil
	})
}
