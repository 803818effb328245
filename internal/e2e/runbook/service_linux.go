package runbook

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// Service is a member that runs as a systemd unit would.
type Service struct {
	Machine *Machine

	unit, program string
	layout        Layout
	member        *processtest.Member
	// stub is set while a drop-in replaces the program. stubActive is set once that has "run": a
	// start then does nothing, even without the drop-in.
	stub, stubActive atomic.Bool

	mu    sync.Mutex    // serializes starts
	ready chan struct{} // closed when the latest process has notified systemd
}

// Service returns a unit, which runs the program of the same name.
func (m *Machine) Service(unit string) *Service {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.services[unit] == nil {
		member := &processtest.Member{Name: unit + " on " + m.Name,
			Log: m.Path("/var/log/" + unit + ".log"), Fail: func(err error) { m.site.T.Error(err) }}
		m.services[unit] = &Service{Machine: m, unit: unit, program: unit, layout: Debian,
			member: member}
	}
	return m.services[unit]
}

func (se *Service) String() string { return se.member.Name }

// Set appends NAME=VALUE lines, in the notation of the docs, to /etc/default/UNIT, or
// changes the settings of another Layout likewise.
func (se *Service) Set(settings ...string) {
	se.Machine.appendLine(se.settingsFile(), se.Machine.localize(strings.Join(settings, "\n")))
}

// Get returns the value that a variable has at the next start.
func (se *Service) Get(name string) string {
	for _, setting := range slices.Backward(se.settings()) {
		if value, ok := strings.CutPrefix(setting, name+"="); ok {
			return value
		}
	}
	return ""
}

func (se *Service) settings() []string {
	dir := "/var/lib/" + se.unit
	if se.unit == "etcd" {
		dir += "/default" // as in Debian's package
	}
	settings := []string{"ETCD_DATA_DIR=" + se.Machine.Path(dir)}
	return append(settings, readEnvironmentFile(se.Machine.Path(se.settingsFile()))...)
}

func readEnvironmentFile(path string) (settings []string) {
	text, _ := os.ReadFile(path) // optional, as in the unit
	for line := range strings.Lines(string(text)) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), "=")
		if ok && !strings.HasPrefix(name, "#") {
			settings = append(settings, name+"="+strings.Trim(value, `"'`))
		}
	}
	return settings
}

// launch starts the process unless it is running. The channel is closed once it is ready.
func (se *Service) launch() (<-chan struct{}, error) {
	se.mu.Lock()
	defer se.mu.Unlock()
	m := se.Machine
	switch {
	case se.IsRunning():
		return se.ready, nil
	case se.Get("ETCD_LISTEN_CLIENT_URLS") == "":
		return nil, fmt.Errorf("%v has no ETCD_LISTEN_CLIENT_URLS, and would use the host's port", se)
	}
	args, environ, err := se.invocation()
	if err != nil {
		return nil, err
	}
	address := "@runbook-" + rand.Text()
	socket, err := net.ListenPacket("unixgram", address)
	if err != nil {
		return nil, err
	}
	m.site.T.Cleanup(func() { socket.Close() })
	ready := make(chan struct{})
	se.ready = ready
	go func() {
		if _, _, err := socket.ReadFrom(make([]byte, 64)); err == nil {
			close(ready)
		}
	}()
	cmd := exec.Command(m.Path("/usr/bin/"+se.program), args...)
	cmd.Dir = m.Path("/var/lib")
	cmd.Env = slices.Concat(m.environ(), environ, []string{"NOTIFY_SOCKET=" + address})
	return ready, se.member.Start(cmd)
}

func (se *Service) stop() error {
	se.stubActive.Store(false)
	return se.member.Stop()
}

func (se *Service) start(block bool) error {
	if se.stub.Load() || se.stubActive.Load() {
		se.stubActive.Store(true)
		return nil
	}
	ready, err := se.launch()
	if err != nil || !block {
		return err
	}
	return se.await(ready)
}

func (se *Service) await(ready <-chan struct{}) error {
	for deadline := time.Now().Add(waitTimeout); se.IsRunning() && time.Now().Before(deadline); {
		select {
		case <-ready:
			return nil
		case <-se.Machine.site.ctx.Done():
			return se.Machine.site.ctx.Err()
		case <-time.After(pollInterval):
		}
	}
	return fmt.Errorf("%v did not become ready:\n%s", se, se.logTail())
}

// Start starts the service, and waits until it is ready.
func (se *Service) Start() { Cluster{se}.Start() }

// Stop sends SIGTERM, and waits for the exit.
func (se *Service) Stop() { Cluster{se}.Stop() }

// Kill sends SIGKILL, and waits for the exit.
func (se *Service) Kill() { processtest.Kill(se.member) }

// wasReady reports whether the latest process has notified systemd.
func (se *Service) wasReady() bool {
	se.mu.Lock()
	defer se.mu.Unlock()
	select {
	case <-se.ready:
		return true
	default:
		return false
	}
}

// IsRunning reports whether the service has a process.
func (se *Service) IsRunning() bool { return se.member.IsRunning() }

// Log returns the service's whole log.
func (se *Service) Log() string { return se.member.LogText() }

func (se *Service) logTail() string { return se.Machine.asPrinted(se.member.LogTail()) }
