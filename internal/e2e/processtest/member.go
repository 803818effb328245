package processtest

import (
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// stopTimeout is how long a member may take to exit after SIGTERM.
const stopTimeout = time.Minute

// Member runs the successive processes of one server. It scans the output of each with FindBug,
// because a restart or a client's retry can hide a panic from the test.
//
// One goroutine at a time may set the fields and call Start. Any may call the other methods.
type Member struct {
	Name string
	// Log is the path of the file to which all its processes append their output.
	Log string
	// Fail is called after the exit of a process that has logged a bug.
	Fail func(error)
	// MayPanic disables Fail from the next start. Stock etcd refuses bad data with a panic.
	MayPanic bool
	// Exited, if set, is called after any other exit. sent is the signal of Kill or Stop, or nil.
	Exited func(state *os.ProcessState, sent os.Signal, lastLines string)

	latest atomic.Pointer[incarnation]
}

// incarnation is one process of a member.
type incarnation struct {
	*Process
	killed, stopped atomic.Bool
	checked         chan struct{} // closed once Fail or Exited has returned
}

// NewMember returns a member that is killed when the test ends. A logged bug fails the test, and a
// failed test prints the end of the log.
func NewMember(t testing.TB, name, log string) *Member {
	suite.DependOnSources(t) // TestMain may have built the server, which the cache does not see
	m := &Member{Name: name, Log: log, Fail: func(err error) { t.Error(err) }}
	t.Cleanup(func() {
		Kill(m)
		if t.Failed() {
			t.Logf("the log of %s ends:\n%s", m.Name, m.LogTail())
		}
	})
	return m
}

// Flags returns the flags that give a member its name, directory and URLs. A later flag overrides
// an earlier one, in etcd too.
func Flags(name, dir, clientURL, peerURL string, more ...string) []string {
	return append([]string{"--name", name, "--data-dir", dir,
		"--listen-peer-urls", peerURL, "--initial-advertise-peer-urls", peerURL,
		"--listen-client-urls", clientURL, "--advertise-client-urls", clientURL}, more...)
}

// Start starts the member's next process. The previous one must have exited.
func (m *Member) Start(cmd *exec.Cmd) error {
	if previous := m.latest.Load(); previous != nil {
		if previous.IsRunning() {
			return fmt.Errorf("%s is already running", m.Name)
		}
		<-previous.checked
	}
	// An open file can be scanned even if the test removes its directory.
	log, err := openAtEnd(m.Log)
	if err != nil {
		return err
	}
	started, err := Start(cmd, m.Log)
	if err != nil {
		log.Close()
		return err
	}
	p := &incarnation{Process: started, checked: make(chan struct{})}
	m.latest.Store(p)
	settings := &Member{Name: m.Name, Fail: m.Fail, MayPanic: m.MayPanic, Exited: m.Exited}
	go p.checkExit(settings, log)
	return nil
}

func (p *incarnation) checkExit(m *Member, log *os.File) {
	defer close(p.checked)
	defer log.Close()
	<-p.Exited
	bug, lastLines := scan(log)
	switch {
	case bug != "" && !m.MayPanic:
		m.Fail(fmt.Errorf("%s logged a bug (%v):\n%s", m.Name, p.State, bug))
	case m.Exited == nil:
	case p.killed.Load():
		m.Exited(p.State, os.Kill, lastLines)
	case p.stopped.Load():
		m.Exited(p.State, syscall.SIGTERM, lastLines)
	default:
		m.Exited(p.State, nil, lastLines)
	}
}

// Process returns the latest process, which may have exited, or nil before the first start.
func (m *Member) Process() *Process {
	if p := m.latest.Load(); p != nil {
		return p.Process
	}
	return nil
}

// IsRunning reports whether the member has a process. Once it is false, any bug has been reported.
func (m *Member) IsRunning() bool {
	p := m.latest.Load()
	if p == nil {
		return false
	}
	select {
	case <-p.checked:
		return false
	default:
		return true
	}
}

// Stop sends SIGTERM to the member if it runs, and waits for it to exit.
func (m *Member) Stop() error {
	p := m.latest.Load()
	if p == nil {
		return nil
	}
	p.stopped.Store(true)
	if p.Signal(syscall.SIGTERM) != nil { // it has exited, or the system has no signals
		p.kill()
	}
	if !p.ExitsWithin(stopTimeout) {
		return fmt.Errorf("%s is still running %v after SIGTERM", m.Name, stopTimeout)
	}
	<-p.checked
	return nil
}

// Kill sends SIGKILL to all these members before it waits for any, as in a power failure.
func Kill(members ...*Member) {
	var killed []*incarnation
	for _, m := range members {
		if p := m.latest.Load(); p != nil {
			p.kill()
			killed = append(killed, p)
		}
	}
	for _, p := range killed {
		<-p.checked
	}
}

func (p *incarnation) kill() {
	p.killed.Store(true)
	_ = p.Kill() // it may have exited
}
