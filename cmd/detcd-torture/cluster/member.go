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

// stopTimeout is how long a member may take to end when it is asked to.
const stopTimeout = time.Minute

// Member is a place in the cluster. One that is replaced keeps its name and addresses.
type Member struct {
	Name, Dir string
	Client    string // host:port
	// Program runs from the next start on.
	Program Program

	cluster       *Cluster
	peer, proxy   string // the others know only the proxy's address
	joinsExisting bool   // it is no founder
	mayExit       bool
	damaged       atomic.Bool
	process       atomic.Pointer[process]
}

// Unmanaged returns a member that the caller configures and starts with StartCommand. It may exit
// by itself, as after its removal; fail hears only of panics and other bugs.
func Unmanaged(name, dir string, fail func(error)) *Member {
	return &Member{Name: name, Dir: dir, mayExit: true, cluster: &Cluster{config: Config{Fail: fail}}}
}

// process is one life of a member.
type process struct {
	*processtest.Process
	program Program
	// killed and stopped say how the test has ended it.
	killed, stopped atomic.Bool
	exitChecked     chan struct{} // closed when it has ended, and that is judged
}

// PeerURL is where the other members reach this one.
func (m *Member) PeerURL() string { return m.cluster.url(m.proxy) }

// Log is the file with all that the member's processes have printed.
func (m *Member) Log() string { return m.Dir + ".log" }

// identityFlags are the flags that a restore needs, too.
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

// running returns the process; nil if there is none.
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

// Runs says whether the member has a process.
func (m *Member) Runs() bool { return m.running() != nil }

// Start starts the member, unless it runs.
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

// checkExit allows one end that the test has not made: a damaged member may refuse to go on, if
// it says why.
func (m *Member) checkExit(p *process, state *os.ProcessState, logOffset int64) {
	bug, last := readLog(m.Log(), logOffset)
	refused := m.damaged.Load() && state.ExitCode() == 1 && corruptionPattern.MatchString(last)
	switch {
	case bug != "":
		m.cluster.config.Fail(fmt.Errorf("%s has met a bug (%v):\n%s", m.Name, state, bug))
	case p.killed.Load(), refused, m.mayExit:
	case p.stopped.Load() && state.ExitCode() > 0:
		m.cluster.config.Fail(fmt.Errorf("%s fails at SIGTERM (%v):\n%s", m.Name, state, last))
	case !p.stopped.Load():
		m.cluster.config.Fail(fmt.Errorf("%s has ended by itself (%v):\n%s", m.Name, state, last))
	}
}

// corruptionPattern are words for it, or the names of the small files that have errors of their own.
var corruptionPattern = regexp.MustCompile("corrupt|damaged|is missing|IDENTITY|FORMAT")

// bugMarkers are what a process prints when it panics or has a race, also if it goes on.
var bugMarkers = []string{"panic: ", "fatal error: ", "WARNING: DATA RACE",
	"a bug has ended a call", "a bug in detcd"}

// readLog returns the first lines that tell of a bug, and the last ones, from an offset on.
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

// Kill ends members at the same moment, as kill -9 does.
func Kill(members ...*Member) {
	var killed []*process
	for _, m := range members {
		if p := m.running(); p != nil {
			p.killed.Store(true)
			_ = p.Kill() // it may have ended just now
			killed = append(killed, p)
		}
	}
	for _, p := range killed {
		<-p.exitChecked
	}
}

// Kill ends the member as kill -9 does.
func (m *Member) Kill() { Kill(m) }

// Stop asks the member to end, and waits for that.
func (m *Member) Stop() error {
	p := m.running()
	if p == nil {
		return nil
	}
	p.stopped.Store(true)
	if err := p.Signal(syscall.SIGTERM); err != nil { // it has ended, or the system has no signals
		m.Kill()
	}
	if !p.EndsWithin(stopTimeout) {
		return fmt.Errorf("%s still runs %v after SIGTERM", m.Name, stopTimeout)
	}
	<-p.exitChecked
	return nil
}

// Pause has the process stand still, or go on. Windows can't.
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
