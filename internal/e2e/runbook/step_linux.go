package runbook

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Runbook is the numbered list under one heading.
type Runbook struct {
	site         *Site
	name         string
	steps        []*Step
	placeholders map[string]string
	// setAside is set once data was set aside in a run with Site.PlantFailures.
	setAside bool
}

// Step is one item of a runbook. It may be run any number of times.
type Step struct {
	printedStep
	runbook     *Runbook
	number      int
	begun, done bool
}

// Open reads a runbook, named as "page.md#anchor". The run fails unless all its steps complete.
func (s *Site) Open(name string) *Runbook {
	s.T.Helper()
	file, _, _ := strings.Cut(name, "#")
	page, err := os.ReadFile(filepath.Join("../../../docs", file))
	s.must(err)
	return s.open(name, string(page))
}

func (s *Site) open(name, page string) *Runbook {
	s.T.Helper()
	_, anchor, _ := strings.Cut(name, "#")
	steps, err := parse(page, anchor)
	if err != nil {
		s.T.Fatalf("%s: %v", name, err)
	}
	r := &Runbook{site: s, name: name, placeholders: map[string]string{}}
	for i, p := range steps {
		r.steps = append(r.steps, &Step{printedStep: p, runbook: r, number: i + 1})
	}
	s.runbooks = append(s.runbooks, r)
	return r
}

// Fill takes pairs of a placeholder and its value. Addresses and paths in values are not mapped.
func (r *Runbook) Fill(pairs ...string) {
	for pair := range slices.Chunk(pairs, 2) {
		r.placeholders[pair[0]] = pair[1]
	}
}

// Step returns the step with this number.
func (r *Runbook) Step(number int) *Step {
	r.site.T.Helper()
	if number < 1 || number > len(r.steps) {
		r.site.T.Fatalf("%s has no step %d", r.name, number)
	}
	return r.steps[number-1]
}

func (r *Runbook) checkComplete() error {
	for _, step := range r.steps {
		if !step.done {
			return fmt.Errorf("%v was not run to its end", step)
		}
	}
	return nil
}

func (s *Step) String() string { return fmt.Sprintf("%s step %d", s.runbook.name, s.number) }

func (s *Step) begin(withCommands bool) error {
	switch {
	case s.number > 1 && !s.runbook.steps[s.number-2].begun:
		return fmt.Errorf("%v runs before step %d", s, s.number-1)
	case withCommands && len(s.commands) == 0:
		return fmt.Errorf("%v has no commands: use Do", s)
	case !withCommands && len(s.commands)+len(s.output) > 0:
		return fmt.Errorf("%v has commands or output, which Do would skip", s)
	}
	s.begun = true
	return nil
}

// Do carries out a step that has no commands.
func (s *Step) Do(action func()) {
	s.runbook.site.T.Helper()
	s.runbook.site.must(s.begin(false))
	s.runbook.fail()
	action()
	s.done = true
}

// Skip omits a step where the runbook says to.
func (s *Step) Skip() {
	s.runbook.site.must(s.begin(true))
	s.done = true
}

var word = regexp.MustCompile(`\w+|…`)

func (s *Step) script(m *Machine, commands []string) string {
	m.site.T.Helper()
	m.site.must(s.begin(true))
	var lines []string
	for _, command := range commands {
		if negated, ok := strings.CutPrefix(command, "! "); ok { // -e ignores a negated command
			command = "if " + negated + "\nthen echo 'the command did not fail'; exit 1; fi"
		}
		lines = append(lines, m.localize(command))
	}
	// -e ignores a failure before &&.
	script := strings.TrimSuffix(strings.Join(lines, "\n"), "&&") + "\n(exit $?)"
	return word.ReplaceAllStringFunc(script, func(w string) string {
		value, filled := s.runbook.placeholders[w]
		switch {
		case filled:
			return value
		case w == "NAME":
			return m.Name
		case w == "ADDRESS":
			return m.IP
		case w == "…":
			m.site.T.Fatalf("%v has an incomplete command", s)
		}
		return w
	})
}

// Start runs the step in the background.
func (s *Step) Start(m *Machine) *Job {
	m.site.T.Helper()
	job := m.start(s.script(m, s.commands))
	job.step = s
	return job
}

// On runs the step on these machines concurrently, and returns their output.
func (s *Step) On(machines ...*Machine) (output string) {
	s.runbook.site.T.Helper()
	if s.runbook.site.PlantFailures {
		return s.onWithFailures(machines)
	}
	return s.on(machines)
}

func (s *Step) on(machines []*Machine) (output string) {
	s.runbook.site.T.Helper()
	var jobs []*Job
	for _, m := range machines {
		jobs = append(jobs, s.Start(m))
	}
	for _, job := range jobs {
		output += job.Wait()
	}
	return output
}

// Until repeats the step until it succeeds. It is for steps that instruct the reader to retry.
func (s *Step) Until(m *Machine) (output string) {
	m.site.T.Helper()
	s.runbook.fail()
	m.site.Eventually(s.String(), func() (err error) {
		previous := output
		output, err = s.Start(m).result()
		if err != nil && output != previous {
			m.site.T.Logf("retrying after %v", err)
		}
		return err
	})
	return output
}

// Fails runs the step, expects a command to fail, and returns the output.
func (s *Step) Fails(m *Machine) string {
	m.site.T.Helper()
	output, err := m.start(s.script(m, s.commands)).result()
	if err == nil {
		m.site.T.Fatalf("%v did not fail on %s:\n%s", s, m.Name, output)
	}
	return output
}

// InterruptAfter runs only the first commands of the step, and drops the variables that they set.
func (s *Step) InterruptAfter(commands int, m *Machine) {
	m.site.T.Helper()
	m.start(s.script(m, s.commands[:commands]) + "\nexit").Wait()
	s.interrupted()
}

func (s *Step) interrupted() {
	s.done = false
	s.runbook.site.interrupted = true
}
