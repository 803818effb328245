package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/processtest"
)

// processCluster is members of detcd or of etcd that can be stopped and started again.
type processCluster struct {
	t       *testing.T
	program string
	dir     string
	// clients and peers are the members' URLs.
	clients, peers []string
	flags          []string
	running        []*processtest.Process
}

// newCluster starts nothing yet.
func newCluster(t *testing.T, program string, members int, flags ...string) *processCluster {
	c := &processCluster{t: t, program: program, dir: t.TempDir(), flags: flags,
		running: make([]*processtest.Process, members)}
	for free := range slices.Chunk(processtest.Addresses(t, 2*members), 2) {
		c.clients, c.peers = append(c.clients, "http://"+free[0]), append(c.peers, "http://"+free[1])
	}
	t.Cleanup(func() {
		c.kill()
		for i := 0; t.Failed() && i < members; i++ {
			log := c.log(i)
			t.Logf("the log of %s ends:\n%s", c.clients[i], log[max(0, len(log)-4000):])
		}
	})
	return c
}

func (c *processCluster) endpoints() string { return strings.Join(c.clients, ",") }

func (c *processCluster) path(member int) string {
	return filepath.Join(c.dir, fmt.Sprint("m", member))
}

func (c *processCluster) log(member int) string {
	text, _ := os.ReadFile(c.path(member) + ".log") // one that was never started has none
	return string(text)
}

func (c *processCluster) start() *processCluster {
	for i := range c.running {
		c.startMember(i)
	}
	return c
}

func (c *processCluster) startMember(i int) {
	var all []string
	for j, url := range c.peers {
		all = append(all, fmt.Sprintf("m%d=%s", j, url))
	}
	p, err := processtest.Start(exec.Command(c.program, append([]string{
		fmt.Sprint("--name=m", i), "--data-dir=" + c.path(i), "--bcrypt-cost=4",
		"--listen-client-urls=" + c.clients[i], "--advertise-client-urls=" + c.clients[i],
		"--listen-peer-urls=" + c.peers[i], "--initial-advertise-peer-urls=" + c.peers[i],
		"--initial-cluster=" + strings.Join(all, ","),
	}, c.flags...)...), c.path(i)+".log")
	if err != nil {
		c.t.Fatal(err)
	}
	c.running[i] = p
}

func (c *processCluster) kill() {
	for _, p := range c.running {
		if p != nil {
			p.End()
		}
	}
}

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

// clusterPatience is for what must come. It is enough to copy a large source on a busy machine.
const clusterPatience = 4 * time.Minute

func (c *processCluster) until(what string, try func() (ok bool, found string)) {
	c.t.Helper()
	for deadline := time.Now().Add(clusterPatience); ; time.Sleep(50 * time.Millisecond) {
		if ok, found := try(); ok {
			return
		} else if time.Now().After(deadline) {
			c.t.Fatalf("%s: still not after %v:\n%s", what, clusterPatience, found)
		}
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
	case <-time.After(clusterPatience):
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
