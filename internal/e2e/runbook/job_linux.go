package runbook

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// Job is a script that runs in a machine's shell.
type Job struct {
	machine     *Machine
	step        *Step // nil for a test's own script
	script, log string
	process     *processtest.Process
	input       io.Writer
}

// session wraps a script so that its variables and functions carry over to the machine's next
// script. The default of ETCDCTL_ENDPOINTS is not saved, as it follows Site.Use.
const session = `set -ae -o pipefail
. "$RUNBOOK_ROOT/session"
%s
[ "$ETCDCTL_ENDPOINTS" != "$RUNBOOK_ENDPOINTS" ] || unset ETCDCTL_ENDPOINTS
unset RUNBOOK_ENDPOINTS
{ export -p; declare -f; echo 'cd "$PWD"'; } > "$RUNBOOK_ROOT/session.$$"
mv "$RUNBOOK_ROOT/session.$$" "$RUNBOOK_ROOT/session"`

func (m *Machine) start(script string) *Job {
	s := m.site
	s.T.Helper()
	j := &Job{machine: m, script: script, log: filepath.Join(s.dir, fmt.Sprint("job", len(s.jobs)))}
	endpoints := strings.Join(s.inUse().clientURLs(), ",")
	if endpoints == "" {
		endpoints = "https://" + m.IP + ":2379" // never the tools' default, which is the host's
	}
	cmd := exec.Command("bash", "--norc", "-c", fmt.Sprintf(session, script))
	cmd.Dir = m.Path("/root")
	cmd.Env = append(m.environ(), "RUNBOOK_ROOT="+m.root,
		"RUNBOOK_ENDPOINTS="+endpoints, "ETCDCTL_ENDPOINTS="+endpoints,
		"ETCDCTL_USER=root:"+password, "ETCDCTL_CACERT="+m.Path("/etc/detcd/ca.pem"),
		"ETCDCTL_CERT="+m.Path("/etc/detcd/client.pem"),
		"ETCDCTL_KEY="+m.Path("/etc/detcd/client.key"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	var err error
	j.input, err = cmd.StdinPipe()
	s.must(err)
	j.process, err = processtest.Start(cmd, j.log)
	s.must(err)
	s.jobs = append(s.jobs, j)
	return j
}

// Output returns the job's stdout and stderr so far.
func (j *Job) Output() string {
	text, err := os.ReadFile(j.log)
	j.machine.site.must(err)
	return string(text)
}

// Await waits until the job has printed the text.
func (j *Job) Await(text string) {
	s := j.machine.site
	s.T.Helper()
	s.Eventually(j.script, func() error {
		running := j.process.IsRunning()
		if strings.Contains(j.Output(), text) {
			return nil
		}
		err := fmt.Errorf("the output lacks %q:\n%s", text, j.Output())
		if !running {
			s.T.Fatalf("%s has exited, and %v", j.script, err)
		}
		return err
	})
}

// Type writes to the job's standard input.
func (j *Job) Type(text string) {
	_, err := io.WriteString(j.input, text)
	j.machine.site.must(err)
}

// Wait expects the job to succeed with the documented output, and returns the output.
func (j *Job) Wait() string {
	j.machine.site.T.Helper()
	output, err := j.result()
	j.machine.site.must(err)
	return output
}

func (j *Job) awaitExit() {
	j.machine.site.T.Helper()
	if !j.process.ExitsWithin(waitTimeout) {
		j.machine.site.T.Fatalf("%s still runs after %v:\n%s", j.script, waitTimeout, j.Output())
	}
}

func (j *Job) result() (output string, err error) {
	m := j.machine
	m.site.T.Helper()
	j.awaitExit()
	output = j.Output()
	if !j.process.State.Success() {
		err = fmt.Errorf("%v", j.process.State)
	}
	transcript := m.asPrinted(m.Name + "$ " + j.script + "\n" + output)
	if j.step != nil {
		transcript = j.step.String() + "\n" + transcript
		if err == nil {
			err = matchOutput(j.step.output, m.asPrinted(output))
		}
		j.step.done = err == nil
	}
	if err != nil {
		return output, fmt.Errorf("%w: %s", err, transcript)
	}
	m.site.T.Log(transcript)
	return output, nil
}

// Interrupt presses Ctrl-C. The step must be repeated.
func (j *Job) Interrupt() { j.abort(syscall.SIGINT) }

// Kill is Interrupt without a chance to clean up.
func (j *Job) Kill() { j.abort(syscall.SIGKILL) }

func (j *Job) abort(signal syscall.Signal) {
	if !j.process.IsRunning() {
		j.machine.site.T.Fatalf("%v exited before it was interrupted:\n%s", j.step, j.Output())
	}
	j.signal(signal)
	j.awaitExit()
	j.step.interrupted()
}

func (j *Job) signal(signal syscall.Signal) {
	_ = syscall.Kill(-j.process.Pid, signal) // the whole group may have exited
}

// close kills the job and its background processes.
func (j *Job) close() {
	reused := !j.process.IsRunning() && syscall.Kill(j.process.Pid, 0) == nil
	if !reused {
		j.signal(syscall.SIGKILL)
	}
	<-j.process.Exited
}
