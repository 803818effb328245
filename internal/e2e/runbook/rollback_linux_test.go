package runbook_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// Both rollbacks follow a migration, so etcd's stale data and settings are still in place.

func TestRollbackBySnapshot(t *testing.T) {
	suite.Long(t, suite.RealTime)
	withEachEtcd(t, runbook.ConfigFile, func(s *migration, interrupted bool) {
		s.AfterJoin = s.restartIf34
		s.bySnapshot(false)
		// A rolling upgrade of detcd sets this. etcd 3.5 would refuse to start with it.
		s.machines[0].Sh("detcdctl downgrade enable 3.6")
		s.rollBackBySnapshot(interrupted)
	})
}

func (s *migration) rollBackBySnapshot(interrupted bool) {
	m := s.machines
	r := s.openRollback("snapshot")
	if s.version == "3.4" {
		r.Fill("etcdutl", "etcdctl")
	}
	r.Step(1).Do(s.Writer.Pause)
	r.Step(2).On(m[0])
	if interrupted {
		r.Step(3).InterruptAfter(1, m[1])
	}
	r.Step(3).On(m...)
	if interrupted {
		r.Step(4).KillOnceExists("/var/lib/elsewhere/member.part", m[1])
		r.Step(3).On(m[1])
	}
	r.Step(4).On(m...)
	r.Step(5).Do(func() { s.etcd.Set("ETCD_INITIAL_CLUSTER_STATE=existing") })
	r.Step(6).On(m...)
	r.Step(7).Do(func() { s.verify(s.etcd) })
	s.cleanUp()
}

func (s *migration) openRollback(method string) *runbook.Runbook {
	for _, m := range s.machines {
		m.Sh(". /etc/detcd/migration/etcd.sh")
	}
	return s.Open("migration.md#roll-back-by-" + method)
}

func (s *migration) cleanUp() {
	s.Open("migration.md#clean-up").Step(1).On(s.machines...)
	for _, m := range s.machines {
		left := m.Sh(`find /etc/systemd/system /run/systemd/system -mindepth 1
			find /etc/detcd -mindepth 1 ! -name '*.pem' ! -name '*.key'
			find /etc/default -name detcd`)
		if left != "" {
			s.T.Errorf("the cleanup leaves %s", left)
		}
	}
}

// The writer never pauses.
func TestRollbackByExport(t *testing.T) {
	suite.Long(t, suite.RealTime)
	withEachEtcd(t, runbook.Flags, func(s *migration, interrupted bool) {
		s.AfterJoin = s.restartIf34
		s.withShadow(false)
		s.rollBackByExport(interrupted)
	})
}

func (s *migration) rollBackByExport(interrupted bool) {
	r := s.openRollback("export")
	r.Step(1).On(s.machines[0])
	s.Writer.Await(5) // so the choice of the member matters
	r.Step(1).On(s.machines[1:]...)
	m := mostRecentFirst(s.Site, s.machines, r.Step(2))
	r.Fill("OLD", setAsideName(r.Step(3).On(m...), m[0]))
	if interrupted {
		r.Step(4).InterruptAfter(1, m[0])
		r.Step(3).On(m[0])
	}
	r.Step(4).On(m[0])
	s.Use(s.etcd)
	if interrupted {
		r.Step(5).InterruptAfter(2, m[0])
	}
	r.Step(5).On(m[0])
	r.Fill("FIRST", m[0].IP)
	if interrupted {
		r.Step(6).InterruptAfter(2, m[1])
		if out := r.Step(6).Fails(m[1]); !strings.Contains(out, "already exist") {
			s.T.Errorf("the repeated step printed %s", out)
		}
		m[0].Sh("$ctl member remove $($ctl member list | grep unstarted | cut -d, -f1)")
	}
	for _, joiner := range m[1:] {
		printed := strings.Fields(r.Step(6).Until(joiner))
		r.Step(7).Do(func() { joiner.Service("etcd").Set(printed...) })
		r.Step(8).Until(joiner)
		r.Step(9).Until(joiner)
	}
	r.Step(10).Do(func() {
		m[0].Service("etcd").Set("ETCD_INITIAL_CLUSTER_STATE=existing")
		for _, joiner := range m[1:] {
			s.restartIf34(joiner.Service("etcd"))
		}
		s.verify(s.etcd)
	})
	s.cleanUp()
	// The exported directory must also survive a crash.
	m[0].Service("etcd").Kill()
	m[0].Service("etcd").Start()
}

// restartIf34 works around a bug of etcd 3.4.16, which 3.4.23 no longer has: a member that learns
// from a Raft snapshot that authentication is on rejects all tokens until it restarts.
func (s *migration) restartIf34(joined *runbook.Service) {
	if s.version == "3.4" {
		joined.Stop()
		joined.Start()
	}
}

// mostRecentFirst orders the machines by the output of `detcdutl verify`.
func mostRecentFirst(
	s *runbook.Site, machines []*runbook.Machine, verify *runbook.Step,
) []*runbook.Machine {
	ends := map[*runbook.Machine][]int{}
	for _, m := range machines {
		var term, entry int
		_, end, _ := strings.Cut(verify.On(m), "ends with entry ")
		if _, err := fmt.Sscanf(end, "%d of term %d", &entry, &term); err != nil {
			s.T.Fatal(err)
		}
		ends[m] = []int{term, entry}
	}
	return slices.SortedStableFunc(slices.Values(machines), func(a, b *runbook.Machine) int {
		return slices.Compare(ends[b], ends[a])
	})
}
