// Package pressure runs a member under a memory limit of 256 MiB, with loads that need far more.
// Every client that reads its responses must succeed, and the member must survive.
//
// Concurrency: Run is for one caller at a time.
package pressure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/netio/processtest"
)

const (
	limit = 256 << 20
	// loadTimeout bounds one load, including its setup.
	loadTimeout = 5 * time.Minute
)

// Run runs the loads whose names match, each against a new member in a directory under dir. The
// directory of a failed load is kept.
func Run(ctx context.Context, server, dir string, only *regexp.Regexp, out io.Writer) (err error) {
	for _, l := range loads {
		if ctx.Err() != nil || !only.MatchString(l.name) {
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
	m, err := start(ctx, server, dir)
	if err != nil {
		return "", err
	}
	began := time.Now()
	err = l.run(m)
	_, peak := m.process.Memory()
	switch bug := m.bug.Load(); {
	case bug != nil:
		err = *bug
	case !m.process.Runs():
		err = errors.Join(errors.New("the member has died"), err)
	case m.group == "" && peak > limit:
		err = errors.Join(fmt.Errorf("the member has taken %d MiB", peak>>20), err)
	}
	m.close()
	if err != nil {
		return "", fmt.Errorf("%w (log in %s)", err, dir)
	}
	by := "in a cgroup"
	if m.group == "" {
		by = "with --memory-limit, as no cgroup could be created"
	}
	took := time.Since(began).Round(100 * time.Millisecond)
	return fmt.Sprintf("passed in %v, peak %d MiB, %s", took, peak>>20, by), os.RemoveAll(dir)
}

// member is the server of one load, with its clients.
type member struct {
	ctx     context.Context
	process *cluster.Member
	address string
	group   string // the directory of its cgroup, or empty
	client  *clientv3.Client
	closers []io.Closer
	bug     atomic.Pointer[error]
}

func start(ctx context.Context, server, dir string) (_ *member, err error) {
	m := &member{ctx: ctx}
	var peer string
	for _, address := range []*string{&m.address, &peer} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		*address = l.Addr().String()
		m.closers = append(m.closers, l)
	}
	m.closeClients()
	data := filepath.Join(dir, "data")
	args := []string{"--name", "m", "--data-dir", data, "--initial-cluster", "m=http://" + peer,
		"--listen-peer-urls", "http://" + peer, "--initial-advertise-peer-urls", "http://" + peer,
		"--listen-client-urls", m.url(), "--advertise-client-urls", m.url()}
	cmd := exec.Command(server, append(args, "--memory-limit", strconv.Itoa(limit))...)
	if m.group = newGroup(); m.group != "" {
		join := []string{"-c", `echo $$ > "$0"/cgroup.procs && exec "$@"`, m.group, server}
		cmd = exec.Command("sh", append(join, args...)...)
	}
	cmd.Env = processtest.Environ()
	m.process = cluster.Unmanaged("m", data, func(err error) { m.bug.Store(&err) })
	if err = m.process.StartCommand(cmd); err == nil {
		m.client, err = clientv3.New(clientv3.Config{Endpoints: []string{m.address},
			Logger: zap.NewNop()})
	}
	if err == nil {
		m.closers = append(m.closers, m.client)
		_, err = m.client.Get(ctx, "ready")
	}
	if err != nil {
		m.close()
		return nil, err
	}
	return m, nil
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
	if m.group != "" {
		_ = os.Remove(m.group)
	}
}
