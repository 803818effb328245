package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/acktest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// The checks that the crash tests rest on notice what they are for.
func TestChecks_NoticeLossAndDifference(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	a, b := startCluster(t, 1), startCluster(t, 1)
	acked := putSome(t, a, "check", 5)
	putSome(t, b, "check", 5)
	atA, atB := newClient(t, a.members...), newClient(t, b.members...)
	at := func(c *cluster) int64 { return headRevision(t, c) }

	stored, digest := dump(t, atA, at(a))
	if err := acktest.Check(asWrites(acked), stored); err != nil {
		t.Errorf("nothing is lost, but: %v", err)
	}
	if _, same := dump(t, atB, at(b)); same != digest {
		t.Errorf("equal contents have the digests %s and %s", digest, same)
	}
	for problem, want := range map[string]map[string]string{
		"(1 of 2): check/9999": {"check/0001": "value of 1", "check/9999": "lost"},
		"(1 of 1): check/0001": {"check/0001": "another value"},
	} {
		err := acktest.Check(asWrites(want), stored)
		if !strings.Contains(fmt.Sprint(err), problem) {
			t.Errorf("got %v, want %s", err, problem)
		}
	}
	// The same contents by another way: versions and revisions differ.
	for _, c := range []*clientv3.Client{atA, atB} {
		if _, err := c.Put(context.Background(), "check/0003", "x"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := atB.Put(context.Background(), "check/0003", "x"); err != nil {
		t.Fatal(err)
	}
	_, one := dump(t, atA, at(a))
	_, other := dump(t, atB, at(b))
	if one == other {
		t.Error("members of different history have one digest")
	}
}
