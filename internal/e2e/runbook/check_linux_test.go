package runbook

import (
	"errors"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func expectViolation(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("the check returned %v, want %v", got, want)
	}
}

func startedSite(t *testing.T) (*Site, Cluster) {
	t.Parallel()
	s := newSite(t)
	c := s.Configure("detcd", 2379, s.Machines(1, 2, 3)...)
	c.Set("ETCD_STRICT_RECONFIG_CHECK=false") // saves 5 s before a membership change
	s.Bootstrap(c)
	return s, c
}

func TestFinalCheck_FindsViolations(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, _ := startedSite(t)
	m := s.Machine(1)
	lost := s.Writer.acked.Writes()[10]
	m.Sh("detcdctl del " + lost.Key)
	s.Writer.MayLoseAfter(lost.Revision)
	expectViolation(t, s.finalCheck(), errLost)
	s.Writer.MayLoseAfter(lost.Revision - 1)
	expectViolation(t, s.checkCluster(s.inUse()), nil)

	m.Sh("detcdctl put " + lost.Key + " wrong") // a stated loss excuses no wrong value
	expectViolation(t, s.finalCheck(), errLost)
	m.Sh("detcdctl member add left --learner --peer-urls=https://10.0.0.4:2380")
	expectViolation(t, s.finalCheck(), errSplit)
	m.Sh("detcdctl auth disable")
	expectViolation(t, s.finalCheck(), errAuthOff)
}

func TestFinalCheck_FindsASplitCluster(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, c := startedSite(t)
	s.Writer.Pause()
	expectViolation(t, s.checkCluster(c), nil)
	c[2].Stop()
	c[2].Machine.Sh("detcdutl recover --keep-revisions --data-dir /var/lib/detcd")
	c[2].Start()
	for _, v := range []*Service{c[0], c[2]} { // the same revision with different data
		_, err := v.Client().Put(t.Context(), "side", v.String())
		s.must(err)
	}
	err := s.checkCluster(c)
	expectViolation(t, err, errSplit)
	expectViolation(t, err, errHashes)
}

// The new member comes up healthy, but with old data.
func TestFinalCheck_FindsANewMemberWithoutTheData(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, c := startedSite(t)
	c[0].Machine.Sh(`detcdctl --endpoints=https://127.0.0.1:2379 snapshot save old.db
		detcdutl snapshot restore old.db --data-dir /var/lib/added --name added \
			--initial-cluster added=https://127.0.0.1:9380 \
			--initial-advertise-peer-urls https://127.0.0.1:9380`)
	err := s.finalCheck()
	expectViolation(t, err, errLost)
	if !strings.HasPrefix(err.Error(), "with a new member: added on m1") {
		t.Errorf("the check blames another member: %v", err)
	}
}
