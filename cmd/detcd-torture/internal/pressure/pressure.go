// Package pressure runs members under a memory limit of 256 MiB, with loads that need far more.
// Every client that reads its responses must succeed without retries, and all members must survive.
//
// Concurrency: Run is for one caller at a time.
package pressure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/internal/e2e/processtest"
)

const (
	memoryLimit = 256 << 20
	// loadTimeout bounds one load, including its setup.
	loadTimeout = 5 * time.Minute
)

// Run runs the loads whose names match, each against a new cluster in a directory under dir. The
// directory of a failed load is kept.
func Run(ctx context.Context, server, dir string, filter *regexp.Regexp, out io.Writer) (err error) {
	for _, l := range loads {
		if ctx.Err() != nil || !filter.MatchString(l.name) {
			continue
		}
		result, failure := runLoad(ctx, server, dir, l)
		if failure != nil {
			result = fmt.Sprintf("FAILED: %.2000v", failure)
			err = errors.New("a load has failed under the memory limit")
		}
		fmt.Fprintf(out, "memory: %s: %s\n", l.name, result)
	}
	return errors.Join(err, ctx.Err())
}

func runLoad(ctx context.Context, server, parent string, l load) (result string, err error) {
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(parent, "memory-")
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	addresses, release, err := processtest.Reserve(2 * l.members)
	if err != nil {
		return "", err
	}
	defer release()
	members := newCluster(ctx, server, dir, addresses)
	m, start := members[0], time.Now()
	if err = startAll(members); err == nil {
		err = l.run(m)
	}
	var peak int64
	for _, m := range members {
		err = errors.Join(m.check(), err)
		peak = max(peak, m.peak)
		m.close()
		if bug := m.bug.Load(); bug != nil { // the log is scanned when the process exits
			err = errors.Join(*bug, err)
		}
	}
	if err != nil {
		return "", fmt.Errorf("%w (log in %s)", err, dir)
	}
	method := "in a cgroup"
	if m.cgroup == "" {
		method = "with --memory-limit, as no cgroup could be created"
	}
	elapsed := time.Since(start).Round(100 * time.Millisecond)
	return fmt.Sprintf("passed in %v, peak %d MiB, %s", elapsed, peak>>20, method), os.RemoveAll(dir)
}

// member is a server of one load, with its clients.
type member struct {
	ctx     context.Context
	process *cluster.Member
	members []*member // of its cluster
	command []string
	peak    int64
	address string
	cgroup  string // the directory of its cgroup, or empty
	client  *clientv3.Client
	closers []io.Closer
	bug     atomic.Pointer[error]
}

// newCluster returns members that are not running yet, one for every two addresses.
func newCluster(ctx context.Context, server, dir string, addresses []string) []*member {
	size := len(addresses) / 2
	var initial []string
	for i := range size {
		initial = append(initial, fmt.Sprintf("m%d=http://%s", i, addresses[i]))
	}
	members := make([]*member, size)
	for i := range members {
		m := &member{ctx: ctx, members: members, address: addresses[size+i], cgroup: newCgroup()}
		name, peer, _ := strings.Cut(initial[i], "=")
		data := filepath.Join(dir, name)
		m.command = []string{server, "--memory-limit", strconv.Itoa(memoryLimit)}
		if m.cgroup != "" {
			m.command = []string{"sh", "-c", `echo $$ > "$0"/cgroup.procs && exec "$@"`, m.cgroup, server}
		}
		m.command = append(m.command, processtest.Flags(name, data, m.url(), peer,
			"--initial-cluster", strings.Join(initial, ","), "--snapshot-catchup-entries", "10")...)
		m.process = cluster.Unmanaged(name, data, func(err error) { m.bug.Store(&err) })
		members[i] = m
	}
	return members
}

// startAll starts members, and waits until they serve.
func startAll(members []*member) error {
	return parallel(len(members), func(i int) (err error) {
		m := members[i]
		cmd := exec.Command(m.command[0], m.command[1:]...)
		if err = m.process.StartCommand(cmd); err == nil {
			m.client, err = clientv3.New(clientv3.Config{Endpoints: []string{m.address},
				Logger: zap.NewNop()})
		}
		if err == nil {
			m.closers = append(m.closers, m.client)
			_, err = m.client.Get(m.ctx, "ready")
		}
		return err
	})
}

// check returns an error unless the member has survived within its limit.
func (m *member) check() error {
	_, peak := m.process.Memory()
	m.peak = max(m.peak, peak)
	switch {
	case !m.process.Runs():
		return errors.New("a member exited")
	case m.cgroup == "" && peak > memoryLimit:
		return fmt.Errorf("a member used %d MiB", peak>>20)
	}
	return nil
}

func (m *member) url() string { return "http://" + m.address }

func (m *member) closeClients() {
	for _, c := range m.closers {
		_ = c.Close()
	}
	m.closers = nil
}

func (m *member) close() {
	m.process.Kill()
	m.closeClients()
	if m.cgroup != "" {
		_ = os.Remove(m.cgroup)
	}
}
