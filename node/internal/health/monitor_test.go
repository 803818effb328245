package health

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/internal/core"
)

// An election makes all members lag, so their reports do not show yet that none is better.
func TestExpectedWait_DistrustsReportsAfterAnElection(t *testing.T) {
	config := core.Config{TickInterval: 100 * time.Millisecond, ElectionTicks: 10}
	m := &Monitor{env: &core.NewOwner(config, nil, nil, false, nil).Env}
	v := Verdict{Cause: Lagging, Lag: 3 * time.Second}
	m.summary.delay = v.Lag
	for since, want := range map[time.Duration]time.Duration{time.Second: Forever, time.Minute: 0} {
		if got := m.expectedWait(m.termAt.Add(since), v); got != want {
			t.Errorf("%v after the election: got %v, want %v", since, got, want)
		}
	}
}
