package cluster

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/detcd/detcd/netio/processtest"
)

// stopTimeout is how long a member may take to exit after SIGTERM.
const stopTimeout = time.Minute

// Member is a server in the cluster. A replacement keeps its name and addresses.
type Member struct {
	Name, Dir string
	Client    string // host:port
	// Program is used from the next start.
	Program Program

	cluster       *Cluster
	peer, proxy   string // peers know only the proxy's address
	joinsExisting bool   // --initial-cluster-state=existing
	mayExit       bool
	damaged       atomic.Bool
	process       atomic.Pointer[process]
}

// Unmanaged returns a member that the caller configures and starts with StartCommand. It may exit
// by itself, as after its removal; fail is called only for panics and other bugs.
func Unmanaged(name, dir string, fail func(error)) *Member {
	return &Member{Name: name, Dir: dir, mayExit: true, cluster: &Cluster{config: Config{Fail: fail}}}
}

// process is one run of a member.
type process struct {
	*processtest.Process
	program Program
	// killed and stopped record that the test sent SIGKILL or SIGTERM.
	killed, stopped atomic.Bool
	exitChecked     chan struct{} // closed after checkExit
}

// PeerURL returns the URL at which peers reach the member.
func (m *Member) PeerURL() string { return m.cluster.url(m.proxy) }

// Log returns the path of the server log, which all the member's processes share.
func (m *Member) Log() string { return m.Dir + ".log" }

// identityFlags returns the flags that a restore also needs.
func (m *Member) identityFlags() []string {
	return []string{"--name", m.Name, "--data-dir", m.Dir, "--initial-cluster-token", "torture",
		"--initial-advertise-peer-urls", m.PeerURL(), "--initial-cluster", m.cluster.initialCluster()}
}

func (m *Member) flags() []string {
	c := m.cluster
	flags := slices.Concat(m.identityFlags(), c.config.Flags, []string{"--enable-pprof",
		"--listen-peer-urls", c.url(m.peer),
		"--listen-client-urls", c.url(m.Client), "--advertise-client-urls", c.url(m.Client)})
	if m.joinsExisting {
		flags = append(flags, "--initial-cluster-state", "existing")
	}
	if m.Program.Detcd {
		flags = append(flags, c.config.OwnFlags...)
	}
	if m.Program.Ships {
		flags = append(flags, c.BackupFlags...)
	}
	if cert, key := c.certificate.CertFile, c.certificate.KeyFile; c.config.TLS {
		flags = append(flags, "--cert-file", cert, "--key-file", key, "--peer-cert-file", cert,
			"--peer-key-file", key, "--peer-trusted-ca-file", cert, "--peer-client-cert-auth")
	}
	return flags
}

// running returns the running process, or nil.
func (m *Member) running() *process {
	p := m.process.Load()
	if p == nil {
		return nil
	}
	select {
	case <-p.exitChecked:
		return nil
	default:
		return p
	}
}

// Runs reports whether the member's process is running.
func (m *Member) Runs() bool { return m.running() != nil }

// Start starts the member, unless it is running.
func (m *Member) Start() error {
	cmd := exec.Command(m.Program.Path, m.flags()...)
	cmd.Env = append(processtest.Environ(), "GORACE=halt_on_error=1")
	return m.StartCommand(cmd)
}

// StartCommand is Start with the caller's flags and environment.
func (m *Member) StartCommand(cmd *exec.Cmd) error {
	if m.Runs() {
		return nil
	}
	log, err := os.OpenFile(m.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	fmt.Fprintf(log, "=== %s: %s\n", time.Now().UTC().Format(time.RFC3339Nano), cmd)
	logOffset, err := log.Seek(0, 2)
	if err != nil {
		return err
	}
	started, err := processtest.Start(cmd, m.Log())
	if err != nil {
		return err
	}
	p := &process{Process: started, program: m.Program, exitChecked: make(chan struct{})}
	m.process.Store(p)
	go func() {
		defer close(p.exitChecked)
		<-p.Ended
		m.checkExit(p, p.State, logOffset)
	}()
	return nil
}

// checkExit fails the test for a logged bug, an unexpected exit, or a nonzero exit code after
// SIGTERM. A damaged member may exit with code 1, if it logs the corruption.
func (m *Member) checkExit(p *process, state *os.ProcessState, logOffset int64) {
	bug, tail := readLog(m.Log(), logOffset)
	reportedCorruption := m.damaged.Load() && state.ExitCode() == 1 &&
		corruptionPattern.MatchString(tail)
	switch {
	case bug != "":
		m.cluster.config.Fail(fmt.Errorf("%s logged a bug (%v):\n%s", m.Name, state, bug))
	case p.killed.Load(), reportedCorruption, m.mayExit:
	case p.stopped.Load() && state.ExitCode() > 0:
		m.cluster.config.Fail(fmt.Errorf("%s failed after SIGTERM (%v):\n%s", m.Name, state, tail))
	case !p.stopped.Load():
		m.cluster.config.Fail(fmt.Errorf("%s exited unexpectedly (%v):\n%s", m.Name, state, tail))
	}
}

// corruptionPattern matches corruption errors, and the names of the small files that have their own
// errors.
var corruptionPattern = regexp.MustCompile("corrupt|damaged|is missing|IDENTITY|FORMAT")

// bugMarkers appear in the log after a panic or data race, even if the process survives.
var bugMarkers = []string{"panic: ", "fatal error: ", "WARNING: DATA RACE",
	"a bug has ended a call", "a bug in detcd"}

// readLog returns the first lines of a bug report, and the last lines of the log, from logOffset
// on.
func readLog(path string, logOffset int64) (bug, last string) {
	f, err := os.Open(path)
	if err != nil {
		return "", err.Error()
	}
	defer f.Close()
	if _, err := f.Seek(logOffset, 0); err != nil {
		return "", err.Error()
	}
	const maxBugLines, maxTailLines, maxLineBytes = 20, 3, 2000
	var bugs, tail []string
	for r := bufio.NewReader(f); ; {
		line, err := r.ReadString('\n')
		if line == "" && err != nil {
			return strings.Join(bugs, ""), strings.Join(tail, "")
		}
		hasMarker := slices.ContainsFunc(bugMarkers, func(s string) bool {
			return strings.Contains(line, s)
		})
		if len(line) > maxLineBytes {
			line = line[:maxLineBytes] + " …\n"
		}
		if (hasMarker || len(bugs) > 0) && len(bugs) < maxBugLines {
			bugs = append(bugs, line)
		}
		tail = append(tail[max(0, len(tail)-maxTailLines+1):], line)
	}
}

// Kill sends SIGKILL to the members simultaneously, and waits for them.
func Kill(members ...*Member) {
	var killed []*process
	for _, m := range members {
		if p := m.running(); p != nil {
			p.killed.Store(true)
			_ = p.Kill() // it may have just exited
			killed = append(killed, p)
		}
	}
	for _, p := range killed {
		<-p.exitChecked
	}
}

// Kill sends SIGKILL to the member, and waits for it.
func (m *Member) Kill() { Kill(m) }

// Stop sends SIGTERM to the member, and waits for it to exit.
func (m *Member) Stop() error {
	p := m.running()
	if p == nil {
		return nil
	}
	p.stopped.Store(true)
	if err := p.Signal(syscall.SIGTERM); err != nil { // it has exited, or the system has no signals
		m.Kill()
	}
	if !p.EndsWithin(stopTimeout) {
		return fmt.Errorf("%s is still running %v after SIGTERM", m.Name, stopTimeout)
	}
	<-p.exitChecked
	return nil
}

// Pause suspends or resumes the process. It does nothing on Windows.
func (m *Member) Pause(paused bool) {
	if p := m.running(); p != nil {
		pause(p.Process.Process, paused)
	}
}

// Wipe kills the member and removes its data. At its next start it joins as a new member.
func (m *Member) Wipe() error {
	m.Kill()
	m.joinsExisting = true
	m.damaged.Store(false)
	return os.RemoveAll(m.Dir)
}
