package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// cluster is members of one cluster, each a process or about to be one.
type cluster struct {
	t       testing.TB
	members []*member
	joined  int // members that were added to it
	// prepare is told of each member that is to be added. Nil: nobody is.
	prepare func(*member)
}

// member is one member: its place and flags, and its process while it runs.
type member struct {
	t          testing.TB
	name       string
	dir        string // the data directory
	client     string // host:port
	peer       string // host:port
	advertised string // the URL by which other members reach it; empty: by peer
	flags      []string
	tls        *tls.Config                                 // what clients need; nil: no TLS
	login      login                                       // as whom the test's clients come; empty: as nobody
	command    func(name string, args ...string) *exec.Cmd // nil: exec.Command
	process    *processtest.Member
	paused     bool
	connection *clientv3.Client
}

// login is a user and its password.
type login struct{ user, password string }

// peerURL is where other members reach this one.
func (m *member) peerURL() string {
	if m.advertised != "" {
		return m.advertised
	}
	return "http://" + m.peer
}

// newCluster makes a cluster of n members without starting it.
func newCluster(t testing.TB, n int, flags ...string) *cluster {
	t.Helper()
	c := &cluster{t: t}
	dir := t.TempDir()
	logs := dir
	if keep := os.Getenv("DETCD_E2E_LOGS"); keep != "" {
		// Tests wait for log lines, so a cluster must not append to the logs of an earlier one.
		parent := filepath.Join(keep, filepath.FromSlash(t.Name()))
		noError(t, os.MkdirAll(parent, 0o700))
		var err error
		logs, err = os.MkdirTemp(parent, "cluster-")
		noError(t, err)
	}
	for i := range n {
		name := fmt.Sprint("m", i)
		free := processtest.Addresses(t, 2)
		m := newMember(t, name, free[0], filepath.Join(logs, name+".log"))
		m.peer = free[1]
		m.dir = filepath.Join(dir, name)
		c.members = append(c.members, m)
	}
	for _, m := range c.members {
		m.flags = append(processtest.Flags(m.name, m.dir, "http://"+m.client, m.peerURL(),
			"--initial-cluster", initialCluster(c.members), "--initial-cluster-token", "e2e",
			"--initial-cluster-state", "new"), flags...)
	}
	// This runs before the members' own cleanups, so all logs are shown if one has a bug.
	t.Cleanup(c.kill)
	return c
}

// newMember returns a member without flags, which is killed when the test ends.
func newMember(t testing.TB, name, client, log string) *member {
	m := &member{t: t, name: name, client: client, process: processtest.NewMember(t, name, log)}
	m.process.MayPanic = stockEtcd
	t.Cleanup(func() {
		if m.connection != nil {
			m.connection.Close()
		}
	})
	return m
}

// initialCluster returns the value of --initial-cluster.
func initialCluster(members []*member) string {
	var all []string
	for _, m := range members {
		all = append(all, m.name+"="+m.peerURL())
	}
	return strings.Join(all, ",")
}

// identity returns the flags with which an offline tool creates a member's data directory.
func (c *cluster) identity(m *member) []string {
	return []string{"--data-dir", m.dir, "--name", m.name,
		"--initial-cluster", initialCluster(c.members),
		"--initial-advertise-peer-urls", m.peerURL()}
}

// kill kills all members at once.
func (c *cluster) kill() {
	var all []*processtest.Member
	for _, m := range c.members {
		all = append(all, m.process)
	}
	processtest.Kill(all...)
}

// startCluster makes and starts a cluster and waits until every member serves.
func startCluster(t testing.TB, n int, flags ...string) *cluster {
	t.Helper()
	c := newCluster(t, n, flags...)
	for _, m := range c.members {
		m.start()
	}
	c.awaitServing()
	return c
}

func (c *cluster) awaitServing() {
	c.t.Helper()
	for _, m := range c.members {
		m.awaitServing()
	}
}

// leader waits for a leader and returns it. With some members down or paused, only the others are asked.
func (c *cluster) leader() *member {
	c.t.Helper()
	var leader *member
	found := func() bool {
		var term uint64
		for _, m := range c.members {
			if !m.process.IsRunning() || m.paused {
				continue
			}
			s, err := m.status()
			if err == nil && s.Leader == s.Header.MemberId && s.RaftTerm > term {
				leader, term = m, s.RaftTerm
			}
		}
		return leader != nil
	}
	if !processtest.Poll(suite.Timeout(), 10*time.Millisecond, found) {
		c.t.Fatal("timed out waiting for a leader")
	}
	return leader
}

// others returns all members but m.
func (c *cluster) others(m *member) []*member {
	return slices.DeleteFunc(slices.Clone(c.members), func(o *member) bool { return o == m })
}

// endpoints are the client addresses of members.
func endpoints(members []*member) (out []string) {
	for _, m := range members {
		out = append(out, m.client)
	}
	return out
}

// newClient returns a client of the members given, closed when the test ends.
func newClient(t testing.TB, members ...*member) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints(members), Logger: zap.NewNop(), TLS: members[0].tls, Username: members[0].login.user, Password: members[0].login.password,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// start starts the member's process.
func (m *member) start() {
	m.t.Helper()
	command := m.command
	if command == nil {
		command = exec.Command
	}
	m.process.Name = m.name
	err := m.process.Start(command(serverBinary, m.flags...))
	if err != nil {
		m.t.Fatal(err)
	}
	m.paused = false
}

// kill ends the process at once, as kill -9 does, and waits until it is gone.
func (m *member) kill() { processtest.Kill(m.process) }

// awaitExit waits until the process has ended by itself and returns how; waitLimit is when to give
// up.
func (m *member) awaitExit(waitLimit time.Duration) *os.ProcessState {
	m.t.Helper()
	p := m.process.Process()
	if !p.ExitsWithin(waitLimit) {
		m.t.Fatalf("%s still runs after %v", m.name, waitLimit)
	}
	m.kill() // only waits for the scan of its log
	return p.State
}

func (m *member) signal(s os.Signal) {
	m.t.Helper()
	if err := m.process.Process().Signal(s); err != nil {
		m.t.Fatal(err)
	}
	switch s {
	case syscall.SIGSTOP:
		m.paused = true
	case syscall.SIGCONT:
		m.paused = false
	}
}

// status asks the member itself.
func (m *member) status() (*clientv3.StatusResponse, error) {
	if m.connection == nil {
		var err error
		m.connection, err = clientv3.New(clientv3.Config{
			Endpoints: []string{m.client}, Logger: zap.NewNop(), TLS: m.tls, Username: m.login.user, Password: m.login.password,
		})
		if err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return m.connection.Status(ctx, m.client)
}

// awaitServing waits until the member answers and knows a leader; it fails the test when the process ends instead.
func (m *member) awaitServing() {
	m.t.Helper()
	eventually(m.t, m.name+" serves", func() error {
		if !m.process.IsRunning() {
			m.t.Fatalf("%s ended: %v\n%s", m.name, m.process.Process().State, m.logTail())
		}
		s, err := m.status()
		if err == nil && s.Leader == 0 {
			err = errors.New("it knows no leader")
		}
		return err
	})
}

func (m *member) logText() string { return m.process.LogText() }
func (m *member) logTail() string { return m.process.LogTail() }

// freeAddress is a host and port that nobody listens at.
func freeAddress(t testing.TB) string { return processtest.Addresses(t, 1)[0] }
