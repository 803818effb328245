package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// cluster holds the running member processes of one contender.
type cluster struct {
	name     string
	procs    []*exec.Cmd
	exited   []chan error // by member; receives the result of Wait, and is then closed
	logs     []string     // by member, the path of the server log
	addrs    []string     // by member, host:port for clients
	argv     [][]string   // by member, the command line
	leader   int          // index of the leader at the last awaitLeader
	bucket   string       // backup directory, or empty
	consumer *consumer    // nil except in shadowLoad
	// tls is the client configuration for tlsAddrs, or nil. addrs are always plain text, for the
	// setup.
	tls      *tls.Config
	tlsAddrs []string
}

// startCluster starts a cluster with the flags that detcd and etcd share, and waits until it has a
// leader.
func startCluster(
	ctx context.Context, name, binary, dir string, members int, extraFlags []string, cond conditions,
) (*cluster, error) {
	ports, err := freePorts(3 * members)
	if err != nil {
		return nil, err
	}
	c := &cluster{name: name}
	addr := cond.address
	peerScheme := "http://"
	if cond.tls {
		var flags []string
		flags, c.tls, err = mutualTLS(dir)
		if err != nil {
			return nil, err
		}
		extraFlags, peerScheme = append(flags, extraFlags...), "https://"
	}
	var initialCluster []string
	for i := range members {
		initialCluster = append(initialCluster, fmt.Sprintf("m%d=%s", i, peerScheme+addr(i, ports[3*i])))
	}
	for i := range members {
		peer := peerScheme + addr(i, ports[3*i])
		plainAddr := addr(i, ports[3*i+1])
		client := "http://" + plainAddr
		if cond.tls {
			c.tlsAddrs = append(c.tlsAddrs, addr(i, ports[3*i+2]))
			client += ",https://" + c.tlsAddrs[i]
		}
		id := fmt.Sprintf("%s-%d-%d", name, members, i)
		argv := cond.command(i, append([]string{
			binary, "--name", fmt.Sprintf("m%d", i), "--data-dir", filepath.Join(dir, id),
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
			"--listen-client-urls", client, "--advertise-client-urls", client,
			"--initial-cluster", strings.Join(initialCluster, ","), "--initial-cluster-token", name,
			"--initial-cluster-state", "new", "--quota-backend-bytes", "34359738368", "--log-level", "warn",
		}, extraFlags...))
		log := filepath.Join(dir, id+".log")
		if cond.hosts != nil {
			argv, err = cond.hosts.install(i, argv, filepath.Join(dir, id), log)
		}
		if err == nil {
			err = c.start(argv[0], argv[1:], log, plainAddr)
		}
		if err != nil {
			c.stop()
			return nil, err
		}
	}
	if err := c.awaitLeader(ctx); err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

func (c *cluster) start(binary string, args []string, log, addr string) error {
	out, err := openLog(log)
	if err != nil {
		return err
	}
	defer out.Close()
	cmd := exec.Command(binary, args...)
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.SysProcAttr = killWithParent()
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", c.name, err)
	}
	exited := make(chan error, 1)
	go func() {
		exited <- cmd.Wait()
		close(exited)
	}()
	c.procs = append(c.procs, cmd)
	c.exited = append(c.exited, exited)
	c.logs = append(c.logs, log)
	c.addrs = append(c.addrs, addr)
	c.argv = append(c.argv, append([]string{binary}, args...))
	return nil
}

// restart starts a killed member on its existing data.
func (c *cluster) restart(i int) error {
	<-c.exited[i]
	fresh := cluster{name: c.name}
	if err := fresh.start(c.argv[i][0], c.argv[i][1:], c.logs[i], c.addrs[i]); err != nil {
		return err
	}
	c.procs[i], c.exited[i] = fresh.procs[0], fresh.exited[0]
	return nil
}

// stop kills the processes and waits for them.
func (c *cluster) stop() {
	if c.consumer != nil {
		c.consumer.stop()
	}
	for _, p := range c.procs {
		p.Process.Kill()
	}
	for _, exited := range c.exited {
		<-exited
	}
}

// awaitLeader waits until every member knows a leader, and sets c.leader.
func (c *cluster) awaitLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for i := range c.procs {
		for {
			isLeader, err := c.isLeader(ctx, i)
			if err == nil {
				if isLeader {
					c.leader = i
				}
				break
			}
			select {
			case exit := <-c.exited[i]:
				return fmt.Errorf("%s, member %d, exited: %v\n%s", c.name, i, exit, tail(c.logs[i]))
			case <-ctx.Done():
				return fmt.Errorf("%s, member %d, is not ready: %w\n%s", c.name, i, err, tail(c.logs[i]))
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
	return nil
}

// isLeader reports whether member i is the leader. It fails if the member knows no leader.
func (c *cluster) isLeader(ctx context.Context, i int) (leader bool, err error) {
	conn, err := connect(c.addrs[i])
	if err != nil {
		return false, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	s, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return false, err
	}
	if s.Leader == 0 {
		return false, errors.New("no leader")
	}
	return s.Leader == s.Header.MemberId, nil
}

// usage returns the total CPU time and RSS of the members.
func (c *cluster) usage() (cpu time.Duration, rss uint64, err error) {
	for _, p := range c.procs {
		memberCPU, memberRSS, err := usage(p.Process.Pid)
		if err != nil {
			return 0, 0, fmt.Errorf("%s: %w", c.name, err)
		}
		cpu += memberCPU
		rss += memberRSS
	}
	return cpu, rss, nil
}

// exactCPU returns the total CPU time of the members, more exactly than usage.
func (c *cluster) exactCPU() (sum time.Duration, _ error) {
	for _, pid := range c.pids() {
		cpu, err := exactCPU(pid)
		if err != nil {
			return 0, err
		}
		sum += cpu
	}
	return sum, nil
}

// pids returns the members' process ids.
func (c *cluster) pids() []int {
	var pids []int
	for _, p := range c.procs {
		pids = append(pids, p.Process.Pid)
	}
	return pids
}

// freePorts returns n unused ports of 127.0.0.1.
func freePorts(n int) ([]int, error) {
	var ports []int
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close() // held until the end, so that no port is chosen twice
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports, nil
}

// openLog opens a log file for appending, so that a restart keeps earlier lines.
func openLog(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
}

// tail returns the end of a log.
func tail(path string) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	return string(data[max(0, len(data)-2000):])
}
