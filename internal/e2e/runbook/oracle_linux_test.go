package runbook_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/internal/testutil/suite"
)

var (
	oracleFrom     = flag.Uint64("oracle.from", 1, "the first seed of TestOracle_Seeds")
	oracleSeeds    = flag.Uint64("oracle.seeds", 3, "the number of its seeds")
	oracleJobs     = flag.Int("oracle.jobs", 6, "the number of clusters that run at a time")
	oracleSequence = flag.String("oracle.sequence", "", "run these actions instead of seeds")
)

// subtests runs more tests at a time than t.Parallel would, since they mostly wait.
type subtests struct {
	sync.WaitGroup
	t       *testing.T
	permits chan struct{}
}

func newSubtests(t *testing.T) *subtests {
	t.Parallel()
	return &subtests{t: t, permits: make(chan struct{}, *oracleJobs)}
}

func (s *subtests) start(name string, test func(*testing.T)) {
	s.permits <- struct{}{}
	s.Go(func() {
		defer func() { <-s.permits }()
		s.t.Run(name, test)
	})
}

func TestOracle_Seeds(t *testing.T) {
	suite.Long(t, suite.RealTime)
	tests := newSubtests(t)
	defer tests.Wait()
	var oracle runbook.Oracle
	if runbook.All() {
		oracle.Previous = runbook.Programs(t, processtest.PreviousRelease, "detcd")
	}
	if *oracleSequence != "" {
		oracle.Run(t, *oracleSequence)
		return
	}
	for seed := *oracleFrom; seed < *oracleFrom+*oracleSeeds; seed++ {
		tests.start(fmt.Sprint(seed), func(t *testing.T) { oracle.Run(t, runbook.DrawSequence(seed)) })
	}
}

func TestOracle_Cases(t *testing.T) {
	suite.Long(t, suite.RealTime)
	const replaceM1 = "bootstrap static; wipe m1 .; remove m1; add m1 voter"
	const rollingRestart = "; restart m1; restart m2; restart m3"
	tests := newSubtests(t)
	defer tests.Wait()
	for _, c := range []struct {
		name, actions string
		refusals      []string
		// onEtcd also runs the actions on etcd, to show that its operators can rely on them.
		onEtcd bool
		long   bool
	}{
		{name: "first node is wiped", actions: runbook.Grown + "; wipe m1 ."},
		// etcd usually joins here too, but not in every run.
		{name: "replaced after an automatic restart", actions: replaceM1},
		{name: "replaced after a partial wipe", onEtcd: true,
			actions: "bootstrap static; stop m3; remove m3; wipe m3 member/*; add m3 voter"},
		{name: "old member boots after a restore",
			actions: replaceM1 + "; snapshot; restore m3 first; restart m3"},
		{name: "old members boot after a forced start", onEtcd: true,
			actions: "bootstrap static; force m1; restart m2; restart m3"},
		{name: "first node is restored alone", onEtcd: true,
			actions: runbook.Grown + "; snapshot; force m1; restore first; restart m2"},
		{name: "forced twice", onEtcd: true,
			actions:  "bootstrap static; force m1; add m4 voter; force m1",
			refusals: []string{"ignoring --force-new-cluster"}},
		{name: "a voter is lost before the new one starts", onEtcd: true,
			actions:  "bootstrap static; remove m3; add m4 late; stop m2; wipe m2 .; restart m4",
			refusals: []string{"does not count until a leader has admitted it"}},
		{name: "replaced beside its snapshots",
			actions:  "bootstrap static; snapshot; restore second; wipe m3 member/wal",
			refusals: []string{"its snapshots are in the way"}},
		{name: "watches outlive their tokens", onEtcd: true,
			actions: "bootstrap static; auth; password"},
		{name: "locks pass a full member", onEtcd: true, actions: "bootstrap static; fill m2"},
		{name: "a stop leaves no ghost lock", actions: "bootstrap static; stop m2"},
		{name: "quiet watches survive restarts",
			actions: "bootstrap static; compact" + rollingRestart},
		{name: "routine administration", long: true, onEtcd: true,
			actions: "bootstrap static; auth; compact; password; grant; regrant role; " +
				"regrant permission; snapshot; defrag m1; move-leader m2; rotate m3; restart m1"},
		{name: "ten rolling restarts", long: true,
			actions: "bootstrap static; auth" + strings.Repeat("; compact"+rollingRestart, 10)},
	} {
		tests.start(c.name, func(t *testing.T) {
			if strings.Contains(c.actions, "fill") && os.Geteuid() != 0 {
				t.Skip("needs root for mount points")
			}
			if c.long || c.refusals != nil {
				runbook.Long(t)
			}
			met := runbook.Oracle{Strict: true}.Run(t, c.actions)
			if !slices.Equal(met, c.refusals) {
				t.Errorf("refusals %q, want %q", met, c.refusals)
			}
			if c.onEtcd && runbook.All() {
				if err := runbook.RunOnEtcd(t, c.actions); err != nil {
					t.Errorf("etcd: %v", err)
				}
			}
		})
	}
}
