package runbook

import (
	"errors"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// No release has these bugs, so the test plants their effects.
func TestOracle_NoticesPlantedHarm(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	o := newOperator(t, "detcd")
	o.runsApps = true
	o.must(o.doAll(parseSequence("bootstrap grown")...))
	apps := o.apps
	holder := apps.long[0].contenders[0]
	waiter := apps.long[0].contenders[1]

	var failure error
	apps.fail = func(args ...any) { failure = args[0].(error) }
	waiter.checkOwner() // as if its call had returned
	if !errors.Is(failure, errTwoHolders) {
		t.Errorf("a second holder is reported as %v", failure)
	}

	client := apps.clients[0]
	_, err := client.Delete(t.Context(), holder.key())
	o.must(err)
	_, err = client.Revoke(t.Context(), clientv3.LeaseID(apps.registrations[0].lease.Load()))
	o.must(err)
	o.must(o.stopApplications())
	for _, kind := range []lossKind{lostLock, lostLease} {
		if !slices.ContainsFunc(o.losses, loss{kind: kind, step: 1}.matches) {
			t.Errorf("%q is not among %v", kind, o.losses)
		}
	}
}
