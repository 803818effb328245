package main

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestCheckLinearizability_CleansUpAfterCtrlC(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c := newCluster(t, serverBinary(t), 1).start()
	c.leader()
	client, tl := c.client(), ourTool(t)
	keys := func() int64 {
		got, err := client.Get(t.Context(), "", clientv3.WithPrefix())
		if err != nil {
			t.Fatal(err)
		}
		return got.Count
	}
	cmd := exec.Command(tl.path, "check", "linearizability", "--duration=1h",
		"--command-timeout=1m", "--endpoints", c.endpoints())
	cmd.Env = tl.env
	cmd.Dir = t.TempDir()
	log := filepath.Join(t.TempDir(), "output")
	p, err := processtest.Start(cmd, log)
	if err != nil {
		t.Fatal(err)
	}
	defer p.KillAndWait()
	c.until("the load writes", func() (bool, string) { return keys() > 0, "" })
	if err := p.Signal(os.Interrupt); err != nil || !p.ExitsWithin(suite.Timeout()) {
		t.Fatal("the command does not exit", err)
	}
	said, _ := os.ReadFile(log)
	saved, _ := filepath.Glob(filepath.Join(cmd.Dir, "history-*.jsonl.gz"))
	if p.State.ExitCode() != exitUndecided || !strings.Contains(string(said), "interrupted") ||
		keys() != 0 || len(saved) != 1 {
		t.Errorf("%v, %d keys, histories %q:\n%s", p.State, keys(), saved, said)
	}
}

// A correct cluster passes under kills, pauses and partitions, beside other writes and compactions.
// The nightly tests make ten runs of ten seconds against each server.
func TestCheckLinearizability_PassesUnderFaults(t *testing.T) {
	suite.Long(t, suite.RealTime)
	servers, runs := map[string]string{"detcd": serverBinary(t)}, 1
	if suite.Nightly() {
		servers["etcd"] = processtest.StockEtcd.Binary(t, "etcd")
		runs = 10
	}
	for name, program := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startFaultyCluster(t, program)
			defer disturb(t, c.client())()
			for run := range runs {
				t.Log(c.checkUnderFaults(rand.New(rand.NewPCG(uint64(run), 0))))
			}
		})
	}
}

// faultyCluster is three members, each behind a proxy for its peers.
type faultyCluster struct {
	*processCluster
	proxies []*processtest.Proxy
	listen  []string
}

func startFaultyCluster(t *testing.T, program string) *faultyCluster {
	c := &faultyCluster{processCluster: newCluster(t, program, 3)}
	for i, url := range c.peers {
		proxy, address := processtest.ProxyTo(t, strings.TrimPrefix(url, "http://"))
		c.proxies = append(c.proxies, proxy)
		c.listen = append(c.listen, url)
		c.peers[i] = "http://" + address
	}
	for i := range c.members {
		c.restart(i)
	}
	return c
}

func (c *faultyCluster) restart(i int) {
	c.flags = []string{"--listen-peer-urls=" + c.listen[i], "--election-timeout=500",
		"--heartbeat-interval=50"}
	c.startMember(i)
}

// isolate blocks the peer connections that a member has accepted or opened.
func (c *faultyCluster) isolate(member int) (heal func()) {
	opened := localPorts(c.t, c.members[member].Process().Pid)
	for i, proxy := range c.proxies {
		proxy.Set(processtest.Fault{DialDelay: time.Second, Hold: func(client net.Conn, _ bool) bool {
			return i == member || opened[uint64(client.RemoteAddr().(*net.TCPAddr).Port)]
		}})
	}
	return func() {
		for _, proxy := range c.proxies {
			proxy.Set(processtest.Fault{})
		}
	}
}

// localPorts returns the ports of a process's TCP sockets.
func localPorts(t *testing.T, pid int) map[uint64]bool {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		t.Fatal(err)
	}
	process, err := fs.Proc(pid)
	if err != nil {
		t.Fatal(err)
	}
	sockets, targetsErr := process.FileDescriptorTargets()
	//lint:ignore SA1019 its replacement, netlink, would be a new dependency for one test
	all, err := fs.NetTCP()
	if err != nil || targetsErr != nil {
		t.Fatal(err, targetsErr)
	}
	ports := map[uint64]bool{}
	for _, socket := range all {
		if slices.Contains(sockets, fmt.Sprintf("socket:[%d]", socket.Inode)) {
			ports[socket.LocalPort] = true
		}
	}
	return ports
}

// checkUnderFaults runs the check during a kill, a pause and a partition, mostly of the leader.
func (c *faultyCluster) checkUnderFaults(r *rand.Rand) (said string) {
	for _, url := range c.clients {
		c.until(url+" serves", func() (bool, string) {
			a, _, stderr := inProcess("detcdctl")
			return a.run([]string{"get", "k", "--endpoints", url}) == exitSuccess, stderr.String()
		})
	}
	run := &ctlRun{of: c.processCluster, ended: make(chan struct{})}
	a, _, _ := inProcess("detcdctl")
	a.stdout, a.stderr = run, run
	history := filepath.Join(c.t.TempDir(), "history.jsonl")
	go func() {
		defer close(run.ended)
		run.code = a.run([]string{"check", "linearizability", "--duration=10s", "--save", history,
			"--command-timeout=1s", "--dial-timeout=1m", "--endpoints", c.endpoints()})
	}()
	run.says("Inject your faults", 1)
	for _, fault := range r.Perm(3) {
		time.Sleep(time.Second)
		victim := r.IntN(len(c.members))
		if r.IntN(3) > 0 {
			victim = c.leader()
		}
		process := c.members[victim].Process()
		heal := func() { _ = process.Signal(syscall.SIGCONT) } // the member's checks report an exit
		switch fault {
		case 0:
			processtest.Kill(c.members[victim])
			heal = func() { c.restart(victim) }
		case 1:
			_ = process.Signal(syscall.SIGSTOP)
		default:
			heal = c.isolate(victim)
		}
		time.Sleep(1500 * time.Millisecond)
		heal()
	}
	return run.ends(exitSuccess, "pass: ")
}
