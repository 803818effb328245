package live

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// variable is what a fault's text takes from the cluster's state rather than from the schedule.
var variable = regexp.MustCompile(`m\d( \(leader\))?`)

// injectedFaults returns the faults of ten minutes, with their times.
func injectedFaults(t *testing.T, seed uint64, hosts []string, kinds ...Fault) (faults []string) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(Config{Seed: seed, Members: 3, Observe: func(e Event) {
			// A compaction needs a leader, and a restart a running member, so they can be late.
			if e.Kind == FaultEvent && !strings.HasPrefix(e.Text, "compact") &&
				!strings.HasSuffix(e.Text, "starts again") {
				faults = append(faults, fmt.Sprint(e.At.Round(time.Second/2), " ",
					variable.ReplaceAllString(e.Text, "MEMBER")))
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range hosts {
			c.Host(name).Go(t.Context(), func(context.Context) {})
		}
		if err := c.InjectFaults(context.Background(), 10*time.Minute, kinds...); err != nil {
			t.Error(err)
		}
		if got := c.Elapsed(); got < 10*time.Minute || got > 10*time.Minute+readyTimeout {
			t.Errorf("InjectFaults returned after %v", got)
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return faults
}

func TestInjectFaults_DependsOnlyOnTheSeed(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	first := injectedFaults(t, 1, []string{"a", "b"})
	if again := injectedFaults(t, 1, []string{"b", "a"}); !slices.Equal(first, again) {
		t.Errorf("two runs differ:\n%q\n%q", first, again)
	}
	if other := injectedFaults(t, 2, []string{"a", "b"}); slices.Equal(first, other) {
		t.Errorf("two seeds have the same faults: %q", first)
	}
	for _, kind := range []string{"partition a", "partition b", "break", "drop", "fail some",
		"partition MEMBER", "kill MEMBER", "pause", "kill all", "restart MEMBER", "crash",
		"delay the packets of a"} {
		if !strings.Contains(strings.Join(first, "\n"), kind) {
			t.Errorf("no fault has %q: %q", kind, first)
		}
	}
}

func TestInjectFaults_RevokesLeasesOnlyOnRequest(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	revokes := func(kinds ...Fault) bool {
		return strings.Contains(fmt.Sprint(injectedFaults(t, 1, nil, kinds...)), "revoke all")
	}
	if revokes() || !revokes(RevokeLeases) {
		t.Error("want revocations under both names of the fault, and none by default")
	}
}

func TestInjectFaults_KeepsToTheGivenKinds(t *testing.T) {
	faults := injectedFaults(t, 1, []string{"a"}, PartitionHost)
	for _, f := range faults {
		if !strings.HasSuffix(f, "partition a from the cluster") &&
			!strings.HasSuffix(f, "heal all") {
			t.Errorf("unexpected fault: %s", f)
		}
	}
	if len(faults) < 10 {
		t.Errorf("only %q", faults)
	}
}

// Whether a member serves again shortly after an outage depends on the election, not on the seed.
func TestRestart_OfAMemberThatIsStillStarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		restarts := 0
		c, err := New(Config{Seed: 1, Members: 3, Observe: func(e Event) {
			if strings.HasSuffix(e.Text, "exits and starts again") {
				restarts++
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		_ = c.outage(t.Context()) // never fails
		c.do(c.heal)
		time.Sleep(100 * time.Millisecond)
		c.do(func() { c.restart(c.sim.Replicas[0]) })
		if err := c.awaitHealthy(t.Context()); err != nil {
			t.Error(err)
		}
		if err := c.Close(); err != nil || restarts != 1 {
			t.Errorf("%d restarts, error %v", restarts, err)
		}
	})
}
