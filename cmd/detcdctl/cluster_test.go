package main

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// processCluster is members of detcd or of etcd that can be stopped and started again.
type processCluster struct {
	t       *testing.T
	program string
	dir     string
	// clients and peers are the members' URLs.
	clients, peers []string
	flags          []string
	members        []*processtest.Member
}

// newCluster starts nothing yet.
func newCluster(t *testing.T, program string, members int, flags ...string) *processCluster {
	c := &processCluster{t: t, program: program, dir: t.TempDir(), flags: flags}
	for i := range members {
		free := processtest.Addresses(t, 2)
		c.clients = append(c.clients, "http://"+free[0])
		c.peers = append(c.peers, "http://"+free[1])
		c.members = append(c.members, processtest.NewMember(t, c.clients[i], c.path(i)+".log"))
	}
	return c
}

func (c *processCluster) endpoints() string { return strings.Join(c.clients, ",") }

func (c *processCluster) path(member int) string {
	return filepath.Join(c.dir, fmt.Sprint("m", member))
}

func (c *processCluster) start() *processCluster {
	for i := range c.members {
		c.startMember(i)
	}
	return c
}

func (c *processCluster) startMember(i int) {
	var all []string
	for j, url := range c.peers {
		all = append(all, fmt.Sprintf("m%d=%s", j, url))
	}
	flags := processtest.Flags(fmt.Sprint("m", i), c.path(i), c.clients[i], c.peers[i],
		"--initial-cluster="+strings.Join(all, ","),
		"--bcrypt-cost=4") // each command of a user checks a password
	err := c.members[i].Start(exec.Command(c.program, append(flags, c.flags...)...))
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *processCluster) log(member int) string { return c.members[member].LogText() }

func (c *processCluster) kill() { processtest.Kill(c.members...) }

func (c *processCluster) client() *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: c.clients, Logger: zap.NewNop()})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { client.Close() })
	return client
}

// leader waits until a member says that it leads.
func (c *processCluster) leader() (member int) {
	client := c.client()
	c.until("a member leads", func() (bool, string) {
		member = slices.IndexFunc(c.clients, func(url string) bool {
			ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
			defer cancel()
			s, err := client.Status(ctx, url)
			return err == nil && s.Leader == s.Header.MemberId
		})
		return member >= 0, ""
	})
	return member
}

func (c *processCluster) until(what string, try func() (ok bool, found string)) {
	c.t.Helper()
	var found string
	done := func() (ok bool) {
		ok, found = try()
		return ok
	}
	if !processtest.Poll(suite.Timeout(), 50*time.Millisecond, done) {
		c.t.Fatalf("%s: still not after %v:\n%s", what, suite.Timeout(), found)
	}
}

// ctlRun is a command that runs beside the test. Both its outputs are in one text.
type ctlRun struct {
	of    *processCluster
	ended chan struct{}
	code  int

	mu   sync.Mutex
	text bytes.Buffer
}

func (r *ctlRun) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(p)
}

func (r *ctlRun) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.String()
}

// begin starts a command at all members.
func (c *processCluster) begin(command string) *ctlRun {
	r := &ctlRun{of: c, ended: make(chan struct{})}
	a, _, _ := inProcess("detcdctl", "ETCDCTL_ENDPOINTS="+c.endpoints(),
		"ETCDCTL_COMMAND_TIMEOUT=20s")
	a.stdout, a.stderr = r, r
	go func() {
		defer close(r.ended)
		r.code = a.run(strings.Fields(command))
	}()
	return r
}

// says waits until the command has said something so many times.
func (r *ctlRun) says(want string, times int) {
	r.of.t.Helper()
	r.of.until("the command says "+want, func() (bool, string) {
		select {
		case <-r.ended:
			if strings.Count(r.String(), want) < times {
				r.of.t.Fatalf("the command has ended, and not said %q:\n%s", want, r)
			}
		default:
		}
		return strings.Count(r.String(), want) >= times, r.String()
	})
}

func (r *ctlRun) wait() {
	r.of.t.Helper()
	select {
	case <-r.ended:
	case <-time.After(suite.Timeout()):
		r.of.t.Fatalf("the command does not end:\n%s", r)
	}
}

// ends waits for the command, which must end with a code, and must have said these things.
func (r *ctlRun) ends(code int, wants ...string) string {
	r.of.t.Helper()
	if r.wait(); !r.is(code, wants) {
		r.of.t.Fatalf("exit %d, want %d and %q:\n%s", r.code, code, wants, r)
	}
	return r.String()
}

func (r *ctlRun) is(code int, wants []string) bool {
	text := r.String()
	lacks := func(want string) bool { return !strings.Contains(text, want) }
	return r.code == code && !slices.ContainsFunc(wants, lacks)
}

// comesTo gives a command until it ends with a code, and says these things.
func (c *processCluster) comesTo(command string, code int, wants ...string) (said string) {
	c.t.Helper()
	c.until(fmt.Sprintf("%s ends with %d, and says %q", command, code, wants), func() (bool, string) {
		r := c.begin(command)
		r.wait()
		said = r.String()
		return r.is(code, wants), said
	})
	return said
}
