package runbook_test

import (
	"os"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/e2e/runbook"
)

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

// bootstrapDetcd starts the cluster that most runbooks begin with.
func bootstrapDetcd(s *runbook.Site, settings ...string) (runbook.Cluster, []*runbook.Machine) {
	m := s.Machines(1, 2, 3)
	c := s.Configure("detcd", 2379, m...)
	c.Set(settings...)
	s.Bootstrap(c)
	return c, m
}
