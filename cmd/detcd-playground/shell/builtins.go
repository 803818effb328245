package shell

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// builtins returns the shell's built-in commands.
func builtins() map[string]Command {
	return map[string]Command{
		"true":  func(*Process, []string) error { return nil },
		"false": func(*Process, []string) error { return Exit(1) },
		"[": func(p *Process, args []string) error {
			if len(args) == 0 || args[len(args)-1] != "]" {
				return errors.New("[: ] is missing")
			}
			return test(p, args[:len(args)-1])
		},
		"test": test, "export": export, "unset": unset, "sleep": sleep, "sh": sh,
		"jobs": jobs, "kill": kill, "wait": wait,
	}
}

func export(p *Process, args []string) error {
	for _, a := range args {
		if name, value, assigns := strings.Cut(a, "="); assigns {
			p.variables[name] = value
		}
	}
	return nil
}

func unset(p *Process, names []string) error {
	for _, name := range names {
		delete(p.variables, name)
	}
	return nil
}

func sleep(p *Process, args []string) error {
	d, err := time.ParseDuration(strings.TrimSuffix(strings.Join(args, " "), "s") + "s")
	if err != nil {
		return errors.New("usage: sleep SECONDS")
	}
	p.Sleep(d)
	return nil
}

func sh(p *Process, args []string) error {
	switch {
	case len(args) == 2 && args[0] == "-c":
		return p.subshell().Script(args[1])
	case len(args) != 1:
		return errors.New("usage: sh -c COMMANDS, or sh FILE")
	}
	text, err := p.ReadFile(args[0])
	if err != nil {
		return err
	}
	return p.subshell().Script(string(text))
}

// comparisons maps each operator of test to the cmp.Compare results that satisfy it.
var comparisons = map[string][]int{
	"-eq": {0}, "-ne": {-1, 1}, "-lt": {-1}, "-le": {-1, 0}, "-gt": {1}, "-ge": {0, 1},
}

func test(_ *Process, args []string) error {
	var result bool
	switch {
	case len(args) < 2:
		result = strings.Join(args, "") != ""
	case len(args) == 2 && (args[0] == "-z" || args[0] == "-n"):
		result = (args[1] == "") == (args[0] == "-z")
	case len(args) == 3 && (args[1] == "=" || args[1] == "!="):
		result = (args[0] == args[2]) == (args[1] == "=")
	case len(args) == 3 && comparisons[args[1]] != nil:
		a, errA := strconv.ParseInt(args[0], 10, 64)
		b, errB := strconv.ParseInt(args[2], 10, 64)
		if errA != nil || errB != nil {
			return fmt.Errorf("test: %s compares numbers, not %q and %q", args[1], args[0], args[2])
		}
		result = slices.Contains(comparisons[args[1]], cmp.Compare(a, b))
	default:
		return errors.New("test supports only -z, -n, =, != and -eq, -ne, -lt, -le, -gt, -ge")
	}
	if !result {
		return Exit(1)
	}
	return nil
}

// runningJobs returns this shell's unfinished background jobs.
func (p *Process) runningJobs() []*job {
	return slices.DeleteFunc(slices.Clone(p.children), func(j *job) bool { return j.main.exited })
}

func jobs(p *Process, _ []string) error {
	for _, j := range p.runningJobs() {
		fmt.Fprintln(p.Stdout, j.id)
	}
	return nil
}

var signals = map[string]Signal{
	"-2": Interrupt, "-INT": Interrupt, "-9": Kill, "-KILL": Kill, "-15": Terminate, "-TERM": Terminate,
	"-STOP": Stop, "-CONT": Continue,
}

func kill(p *Process, ids []string) error {
	signal := Terminate
	if len(ids) > 0 && signals[ids[0]] != 0 {
		signal, ids = signals[ids[0]], ids[1:]
	}
	if len(ids) == 0 {
		return errors.New("usage: kill [-9|-INT|-STOP|-CONT] JOBS")
	}
	var unknown error
	for _, id := range ids {
		running := p.runningJobs()
		if i := slices.IndexFunc(running, func(j *job) bool { return strconv.Itoa(j.id) == id }); i >= 0 {
			running[i].signal(signal)
		} else {
			unknown = fmt.Errorf("kill: no such job %s; run jobs for a list", id)
		}
	}
	p.Sleep(0) // let the jobs handle the signal first
	return unknown
}

func wait(p *Process, ids []string) error {
	for _, j := range p.runningJobs() {
		if len(ids) == 0 || slices.Contains(ids, strconv.Itoa(j.id)) {
			p.thread.join(j.main)
		}
	}
	return nil
}
