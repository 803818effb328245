package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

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
	race          atomic.Bool // Program.Race at the latest start
	process       *processtest.Member
}

// Unmanaged returns a member that the caller configures and starts with StartCommand. It may exit
// by itself, as after its removal; fail is called only for panics and other bugs.
func Unmanaged(name, dir string, fail func(error)) *Member {
	return &Member{
		Name: name, Dir: dir, mayExit: true, cluster: &Cluster{config: Config{Fail: fail}},
		process: new(processtest.Member),
	}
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
	if m.Program.SupportsBackup {
		flags = append(flags, c.BackupFlags...)
	}
	if cert, key := c.certificate.CertFile, c.certificate.KeyFile; c.config.TLS {
		flags = append(flags, "--cert-file", cert, "--key-file", key, "--peer-cert-file", cert,
			"--peer-key-file", key, "--peer-trusted-ca-file", cert, "--peer-client-cert-auth")
	}
	return flags
}

// running returns the running process, or nil.
func (m *Member) running() *processtest.Process {
	if !m.Runs() {
		return nil
	}
	return m.process.Process()
}

// Runs reports whether the member's process is running.
func (m *Member) Runs() bool { return m.process.IsRunning() }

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
	m.race.Store(m.Program.Race)
	m.process.Name = m.Name
	m.process.Log = m.Log()
	m.process.Fail = m.cluster.config.Fail
	m.process.Exited = m.checkExit
	return m.process.Start(cmd)
}

// checkExit fails the test for an unexpected exit, or a nonzero exit code after SIGTERM. A damaged
// member may exit with code 1, if it logs the corruption.
func (m *Member) checkExit(state *os.ProcessState, sent os.Signal, tail string) {
	reportedCorruption := m.damaged.Load() && state.ExitCode() == 1 &&
		corruptionPattern.MatchString(tail)
	switch {
	case sent == os.Kill, reportedCorruption, m.mayExit:
	case sent == syscall.SIGTERM && state.ExitCode() > 0:
		m.cluster.config.Fail(fmt.Errorf("%s failed after SIGTERM (%v):\n%s", m.Name, state, tail))
	case sent == nil:
		m.cluster.config.Fail(fmt.Errorf("%s exited unexpectedly (%v):\n%s", m.Name, state, tail))
	}
}

// corruptionPattern matches corruption errors, and the names of the small files that have their own
// errors.
var corruptionPattern = regexp.MustCompile("corrupt|damaged|is missing|IDENTITY|FORMAT")

// Kill sends SIGKILL to the members simultaneously, and waits for them.
func Kill(members ...*Member) {
	var processes []*processtest.Member
	for _, m := range members {
		processes = append(processes, m.process)
	}
	processtest.Kill(processes...)
}

// Kill sends SIGKILL to the member, and waits for it.
func (m *Member) Kill() { Kill(m) }

// Stop sends SIGTERM to the member, and waits for it to exit.
func (m *Member) Stop() error { return m.process.Stop() }

// Pause suspends or resumes the process. It does nothing on Windows.
func (m *Member) Pause(paused bool) {
	if p := m.running(); p != nil {
		pause(p.Process, paused)
	}
}

// SlowDisk delays every fsync until restore is called. See [processtest.Member.SlowDisk].
func (m *Member) SlowDisk(delay time.Duration) (restore func(), _ error) {
	return m.process.SlowDisk(delay)
}

// Wipe kills the member and removes its data. At its next start it joins as a new member.
func (m *Member) Wipe() error {
	m.Kill()
	m.joinsExisting = true
	m.damaged.Store(false)
	return os.RemoveAll(m.Dir)
}
