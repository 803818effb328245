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

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
)

// Service is a member that runs as a systemd unit would.
type Service struct {
	Machine *Machine

	unit, program string
	member        *cluster.Member
	blocked       atomic.Bool

	mu    sync.Mutex    // serializes starts
	ready chan struct{} // closed when the latest process has notified systemd
}

// Service returns a unit, which runs the program of the same name.
func (m *Machine) Service(unit string) *Service {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.services[unit] == nil {
		member := cluster.Unmanaged(unit+" on "+m.Name, m.Path("/var/log/"+unit),
			func(err error) { m.site.T.Error(err) })
		m.services[unit] = &Service{Machine: m, unit: unit, program: unit, member: member}
	}
	return m.services[unit]
}

func (v *Service) String() string { return v.member.Name }

// Set appends NAME=VALUE lines, in the notation of the docs, to /etc/default/UNIT.
func (v *Service) Set(settings ...string) {
	v.Machine.appendLine("/etc/default/"+v.unit, v.Machine.localize(strings.Join(settings, "\n")))
}

// Get returns the value that a variable has at the next start.
func (v *Service) Get(name string) string {
	for _, setting := range slices.Backward(v.settings()) {
		if value, ok := strings.CutPrefix(setting, name+"="); ok {
			return value
		}
	}
	return ""
}

func (v *Service) settings() []string {
	dir := "/var/lib/" + v.unit
	if v.unit == "etcd" {
		dir += "/default" // as in Debian's package
	}
	settings := []string{"ETCD_DATA_DIR=" + v.Machine.Path(dir)}
	text, _ := os.ReadFile(v.Machine.Path("/etc/default/" + v.unit)) // optional, as in the unit
	for line := range strings.Lines(string(text)) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), "=")
		if ok && !strings.HasPrefix(name, "#") {
			settings = append(settings, name+"="+strings.Trim(value, `"'`))
		}
	}
	return settings
}

// launch starts the process unless it runs, and returns its readiness.
func (v *Service) launch() (<-chan struct{}, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	m := v.Machine
	switch {
	case v.Runs():
		return v.ready, nil
	case v.blocked.Load():
		return nil, fmt.Errorf("a drop-in prevents the start of %v", v)
	case v.Get("ETCD_LISTEN_CLIENT_URLS") == "":
		return nil, fmt.Errorf("%v has no ETCD_LISTEN_CLIENT_URLS, and would use the host's port", v)
	}
	address := "@runbook-" + rand.Text()
	socket, err := net.ListenPacket("unixgram", address)
	if err != nil {
		return nil, err
	}
	m.site.T.Cleanup(func() { socket.Close() })
	ready := make(chan struct{})
	v.ready = ready
	go func() {
		if _, _, err := socket.ReadFrom(make([]byte, 64)); err == nil {
			close(ready)
		}
	}()
	cmd := exec.Command(m.Path("/usr/bin/"+v.program), strings.Fields(v.Get("DAEMON_ARGS"))...)
	cmd.Dir = m.Path("/var/lib")
	cmd.Env = slices.Concat(m.environ(), v.settings(), []string{"NOTIFY_SOCKET=" + address})
	return ready, v.member.StartCommand(cmd)
}

func (v *Service) start(block bool) error {
	ready, err := v.launch()
	if err != nil || !block {
		return err
	}
	return v.await(ready)
}

func (v *Service) await(ready <-chan struct{}) error {
	for deadline := time.Now().Add(patience); v.Runs() && time.Now().Before(deadline); {
		select {
		case <-ready:
			return nil
		case <-v.Machine.site.ctx.Done():
			return v.Machine.site.ctx.Err()
		case <-time.After(pollInterval):
		}
	}
	return fmt.Errorf("%v did not become ready:\n%s", v, v.logTail())
}

// Start starts the service, and waits until it is ready.
func (v *Service) Start() { Cluster{v}.Start() }

// Stop sends SIGTERM, and waits for the exit.
func (v *Service) Stop() { Cluster{v}.Stop() }

// Kill sends SIGKILL, and waits for the exit.
func (v *Service) Kill() { v.member.Kill() }

// Runs reports whether the service has a process.
func (v *Service) Runs() bool { return v.member.Runs() }

// Log returns all that the service has logged.
func (v *Service) Log() string {
	text, _ := os.ReadFile(v.member.Log()) // there is none before the first start
	return string(text)
}

func (v *Service) logTail() string {
	log := v.Machine.asPrinted(v.Log())
	return log[max(0, len(log)-2500):]
}
