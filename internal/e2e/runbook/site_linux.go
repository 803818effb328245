package runbook

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

const (
	waitTimeout  = 2 * time.Minute // for any one step or condition
	pollInterval = 100 * time.Millisecond
)

// Site is the machines of one run. Only the test's goroutine may use it.
type Site struct {
	T      *testing.T
	Writer *Writer
	// AfterJoin, if set, is called with the member that the final check has added.
	AfterJoin func(*Service)
	// PlantFailures makes each step after a set-aside fail at first: see failures_linux.go.
	PlantFailures bool

	ctx         context.Context
	dir         string
	subnet      string // stands for "10.0.0."
	ca          *tlstest.Authority
	installed   []string
	machines    map[int]*Machine
	cluster     atomic.Value
	runbooks    []*Runbook
	interrupted bool
	jobs        []*Job
	closers     []io.Closer
	background  sync.WaitGroup
}

// Detcd returns the directory with this version's programs, which every machine starts with.
func (s *Site) Detcd() string {
	if dir := os.Getenv("DETCD_RUNBOOK_BIN"); dir != "" {
		return dir
	}
	return Programs(s.T, processtest.ThisBuild, "detcd", "detcdctl", "detcdutl")
}

// Etcd returns a directory with stock etcd and etcdutl, of the version in go.mod.
func (s *Site) Etcd() string { return Programs(s.T, processtest.StockEtcd, "etcd", "etcdutl") }

// Programs builds programs of one version, and returns their directory for Install.
func Programs(t *testing.T, v processtest.Version, names ...string) (dir string) {
	t.Helper()
	for _, name := range names {
		dir = filepath.Dir(v.Binary(t, name))
	}
	return dir
}

// All reports whether `make runbooks` runs the tests.
func All() bool { return os.Getenv("DETCD_RUNBOOKS") == "all" }

// Long skips a test outside `make runbooks`.
func Long(t *testing.T) {
	t.Helper()
	if !All() {
		t.Skip("run by make runbooks")
	}
}

// Run runs a scenario on a new site, and then the final check.
func Run(t *testing.T, scenario func(*Site)) {
	t.Helper()
	s := newSite(t)
	scenario(s)
	if err := s.finalCheck(); err != nil {
		t.Fatalf("final check: %v", err)
	}
}

// Twice runs a scenario straight through, and under `make runbooks` once more with an interruption.
func Twice(t *testing.T, scenario func(s *Site, interrupted bool)) {
	t.Run("straight", func(t *testing.T) {
		t.Parallel()
		Run(t, func(s *Site) { scenario(s, false) })
	})
	t.Run("interrupted", func(t *testing.T) {
		Long(t)
		t.Parallel()
		Run(t, func(s *Site) {
			scenario(s, true)
			if !s.interrupted {
				t.Error("no step was interrupted")
			}
		})
	})
}

func newSite(t *testing.T) *Site {
	// A reserved port is unique among all running tests, and so is a subnet made from it.
	port := netip.MustParseAddrPort(processtest.Addresses(t, 1)[0]).Port()
	s := &Site{T: t, ctx: t.Context(), subnet: fmt.Sprintf("127.%d.%d.", port>>8, port&0xff),
		ca: tlstest.NewAuthority(t, "ca"), machines: map[int]*Machine{}}
	s.Writer = &Writer{site: s}
	var err error
	s.dir, err = os.MkdirTemp("", "runbook") // t.TempDir may contain shell metacharacters
	s.must(err)
	t.Cleanup(s.close)
	s.Use(nil)
	s.Install(s.Detcd())
	return s
}

func (s *Site) close() {
	for _, j := range s.jobs {
		j.close()
	}
	for _, c := range s.closers {
		c.Close()
	}
	s.background.Wait()
	for _, m := range s.machines {
		for _, svc := range m.services {
			if s.T.Failed() {
				s.T.Logf("the log of %v ends:\n%s", svc, svc.logTail())
			}
			svc.Kill()
		}
	}
	s.unmountAll()
	s.must(os.RemoveAll(s.dir))
}

// Install is Machine.Install for all present and future machines.
func (s *Site) Install(dir string) {
	s.installed = append(s.installed, dir)
	for _, m := range s.machines {
		m.Install(dir)
	}
}

// Use points the writer, ETCDCTL_ENDPOINTS and the final check at a cluster.
func (s *Site) Use(c Cluster) { s.cluster.Store(c) }

func (s *Site) inUse() Cluster { return s.cluster.Load().(Cluster) }

// Eventually retries until attempt succeeds, and fails the test if that takes too long.
func (s *Site) Eventually(desc string, attempt func() error) {
	s.T.Helper()
	if err := retry(attempt); err != nil {
		s.T.Fatalf("%s: %v", desc, err)
	}
}

func retry(attempt func() error) error { return retryFor(waitTimeout, pollInterval, attempt) }

// retryFor stops at a violation, as a later success must not hide it.
func retryFor(timeout, interval time.Duration, attempt func() error) (err error) {
	processtest.Poll(timeout, interval, func() bool {
		err = attempt()
		return err == nil || isViolation(err)
	})
	return err
}

func (s *Site) must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}
