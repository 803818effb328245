package server

import (
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// A client that renews by separate requests cannot reach a draining member.
func TestDrain_ExpiresNoLease(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s := start(t, loopback(t))
	const ttl = 2
	if _, err := dial(t, s).Grant(bounded(t), ttl); err != nil {
		t.Fatal(err)
	}
	s.instance().drain(t.Context())
	time.Sleep((ttl + 1) * time.Second)
	v := s.instance().driver.View()
	defer v.Release()
	if n := v.LeaseCount(); n != 1 {
		t.Errorf("%d leases are left, want 1", n)
	}
}
