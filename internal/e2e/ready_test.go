package e2e

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// Programs that wait until a member is healthy ask for its version next, and parse it.
func TestStart_AHealthyMemberKnowsTheClusterVersion(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for _, members := range []int{1, 1, 1, 3} {
		c := newCluster(t, members)
		for _, m := range c.members {
			m.flags = append(m.flags, "--listen-metrics-urls", "http://"+freeAddress(t))
			m.start()
		}
		for i, m := range c.members {
			// By either listener: the one for health checks is open before the other.
			apiServer := m.client
			if i%2 == 0 {
				apiServer = strings.TrimPrefix(m.flags[len(m.flags)-1], "http://")
			}
			eventually(t, m.name+" is healthy", func() error {
				_, err := fetch("http://" + apiServer + "/health")
				return err
			})
			version, err := fetch("http://" + m.client + "/version")
			if err != nil || !strings.Contains(version, `"etcdcluster":"3.7.0"`) {
				t.Errorf("%s of %d is healthy, its version is %s, error %v", m.name, members, version, err)
			}
			if text, err := fetch("http://" + apiServer + "/readyz"); err != nil {
				t.Errorf("%s of %d is healthy, and is not ready: %s, %v", m.name, members, text, err)
			}
		}
	}
}

// A member whose peers have not started waits, says what for, and tells the service manager that it is ready only when it serves.
func TestStart_WaitsForTheOthers(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := newCluster(t, 3)
	early := c.members[0]
	manager := manage(t, early, processtest.SocketDir(t))
	early.start()
	awaitLine(t, early, `"level":"warn"`, "an empty cluster needs all its initial members")
	if text := early.logText(); strings.Contains(text, "ready to serve client requests") {
		t.Errorf("it serves without a majority:\n%s", text)
	}
	if err := manager.SetReadDeadline(time.Now()); err != nil {
		t.Fatal(err)
	}
	if word, err := heard(manager); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the service manager hears %q, %v, and the member can't be ready", word, err)
	}
	for _, m := range c.members[1:] {
		m.start()
	}
	c.awaitServing()
	if err := manager.SetReadDeadline(time.Now().Add(suite.Timeout())); err != nil {
		t.Fatal(err)
	}
	if word, err := heard(manager); err != nil || word != "READY=1" {
		t.Errorf("the service manager hears %q, %v", word, err)
	}
}

// manage has a member run as a service of Type=notify. What the manager hears comes out of the socket, which lies in dir.
func manage(t *testing.T, m *member, dir string) *net.UnixConn {
	t.Helper()
	path := filepath.Join(dir, "n")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { manager.Close() })
	command := m.command
	if command == nil {
		command = exec.Command
	}
	m.command = func(name string, args ...string) *exec.Cmd {
		c := command(name, args...)
		c.Env = append(c.Environ(), "NOTIFY_SOCKET="+path)
		return c
	}
	return manager
}

// heard returns the next word to the service manager.
func heard(manager *net.UnixConn) (string, error) {
	word := make([]byte, 64)
	n, err := manager.Read(word)
	return string(word[:n]), err
}
