package serve

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
)

// stopwatch is a host whose time passes when the test says so, and that runs nothing.
type stopwatch struct {
	Host
	now port.Instant
}

func (h *stopwatch) Now() port.Instant { return h.now }
func (h *stopwatch) Aside(*Call)       {}
func (h *stopwatch) Lock()             {}
func (h *stopwatch) Unlock()           {}

func TestPlaces_ShareTimeWhateverTheSteps(t *testing.T) {
	h := new(stopwatch)
	k := New(Config{Host: h, Places: 1})
	calls := []*Call{{carrier: k, aside: true, client: "a"}, {carrier: k, aside: true, client: "b"}}
	steps := []time.Duration{50 * time.Millisecond, 100 * time.Microsecond}
	var had [2]time.Duration
	for had[0]+had[1] < 10*time.Second {
		for i, c := range calls {
			if c.may(call.Long) {
				h.now, had[i] = h.now.Add(steps[i]), had[i]+steps[i]
			}
		}
	}
	if min(had[0], had[1]) < 4*time.Second {
		t.Errorf("in steps of %v the calls have had %v", steps, had)
	}
}

func TestPlaces_ABackupWaitsOnlyForBackups(t *testing.T) {
	k := New(Config{Host: new(stopwatch), Places: 1})
	may := func(e call.Effort) bool { return (&Call{carrier: k, aside: true}).may(e) }
	if !may(call.Long) || may(call.Long) || !may(call.Hashing) {
		t.Fatal("one list and one login are to work, and another list is to wait")
	}
	backup, err := call.OpenSnapshot.Begin(call.Limits{}, new(pb.SnapshotRequest))
	if err != nil {
		t.Fatal(err)
	}
	if first, second := may(backup.Effort), may(backup.Effort); !first || second {
		t.Errorf("the first backup works: %v; the second: %v", first, second)
	}
}
