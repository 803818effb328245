package runbook_test

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/runbook"
)

// migration is a run that begins with three members of stock etcd.
type migration struct {
	*runbook.Site
	version     string
	machines    []*runbook.Machine
	etcd, detcd runbook.Cluster
}

// withEachEtcd runs a scenario for each version that `make runbooks` names, or else for 3.7.
// settings are added to etcd's.
func withEachEtcd(
	t *testing.T, layout runbook.Layout, scenario func(s *migration, interrupted bool),
	settings ...string,
) {
	t.Parallel()
	for version := range strings.FieldsSeq(cmp.Or(os.Getenv("ETCD_VERSIONS"), "3.7")) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
				scenario(bootstrapEtcd(s, version, layout, settings), interrupted)
			})
		})
	}
}

func bootstrapEtcd(
	site *runbook.Site, version string, layout runbook.Layout, settings []string,
) *migration {
	s := &migration{Site: site, version: version, machines: site.Machines(1, 2, 3)}
	if dir := os.Getenv("STOCK_ETCD"); dir != "" {
		s.Install(filepath.Join(dir, version))
	} else {
		s.Install(s.Etcd())
	}
	got := s.machines[0].Sh("etcd --version")
	if !strings.Contains(got, "etcd Version: "+version+".") {
		s.T.Fatalf("want etcd %s (see make stock-etcd), got %s", version, got)
	}
	for _, m := range s.machines {
		m.Service("etcd").SetLayout(layout)
	}
	s.etcd = s.Configure("etcd", 2379, s.machines...)
	if layout != runbook.Debian { // paths that are relative to the working directory
		s.etcd.Set("ETCD_DATA_DIR=elsewhere", "ETCD_KEY_FILE=../../etc/detcd/member.key")
	}
	s.etcd.Set(settings...)
	s.Bootstrap(s.etcd)
	for _, m := range s.machines {
		s.detcd = append(s.detcd, m.Service("detcd"))
	}
	return s
}
