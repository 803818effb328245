package setup

import (
	"cmp"
	"errors"
	"time"

	"github.com/detcd/detcd/sim/world/prng"
)

// pickFlood enables the flood scenario in some runs. Queue limits are far below production's, so
// that a few hundred requests overload a member. Pipelining is as in production, because the
// scenario checks latency.
func (se *Setup) pickFlood() {
	s := prng.New(se.Seed, "floods")
	se.Floods = s.Permille(100) && se.Lag.Rounds == 0 && se.Kind == ""
	if !se.Floods {
		return
	}
	se.resetPipelineLimits()
	se.setFloodLimits()
}

// setFloodLimits sets the limits that the flood scenario's checks assume.
func (se *Setup) setFloodLimits() {
	se.Node.MaxPendingRequests = floodPending
	se.Node.Limits.ProposedBytes = floodProposed
	se.Node.MaxPendingBytes = floodPendingBytes
}

// FitFlood sets a flood's limits for a plan. It rejects other values, which would invalidate the
// checks.
func (se *Setup) FitFlood() error {
	if !se.Floods {
		return nil
	}
	n := &se.Node
	if cmp.Or(n.MaxPendingRequests, floodPending) != floodPending ||
		cmp.Or(n.MaxPendingBytes, floodPendingBytes) != floodPendingBytes ||
		cmp.Or(n.Limits.ProposedBytes, floodProposed) != floodProposed {
		return errors.New("a flood brings its own bounds: remove the lines that set " +
			"Node.MaxPendingRequests, Node.MaxPendingBytes and Node.Limits.ProposedBytes")
	}
	se.setFloodLimits()
	return nil
}

// LagSetup configures the lag scenario, in which a follower falls behind under steady load after
// the faults end.
type LagSetup struct {
	// Rounds is how often a follower falls behind. 0 disables the scenario.
	Rounds  int
	Writers int
	Pause   time.Duration // between a response and a writer's next request
	// ValueBytes is the size of the written values.
	ValueBytes int
	// Slowness is the follower's disk latency, in percent of normal.
	Slowness int
	// Corrupt makes the leader retain the missed entries, but fail to read some.
	Corrupt bool
}

// pickLag enables the lag scenario in some runs, with log limits so small that the follower misses
// more than they retain.
func (se *Setup) pickLag() {
	s := prng.New(se.Seed, "lag")
	if selected := s.Permille(250); !selected || se.Members < 3 || se.Kind != "" {
		return
	}
	se.Lag = LagSetup{Rounds: 1 + s.Intn(2), Writers: 2 + s.Intn(4), Pause: s.Duration(time.Millisecond, 20*time.Millisecond),
		ValueBytes: 300 + s.Intn(1500), Slowness: 100 + s.Intn(300)}
	se.TightDisks = false
	n := &se.Node
	n.CatchUpEntries, n.CatchUpBytes, n.RetainBytes = uint64(1+s.Intn(10)), s.Between(1, 4<<10), s.Between(1, 4<<10)
	n.SegmentBytes, n.SnapshotEntries, n.ChunkBytes = s.Between(4<<10, 12<<10), uint64(10+s.Intn(50)), int(s.Between(1<<10, 3<<10))
	if prng.New(se.Seed, "lag rotten").Permille(300) {
		// The unreadable entries must be retained until the follower's deadline.
		se.Lag.Corrupt = true
		n.RetainBytes = 64 << 20
	}
}

const (
	// floodProposed and floodPending are Limits.ProposedBytes and MaxPendingRequests in a flood.
	floodProposed, floodPending = 16 << 10, 250
	// FloodLarge is the size of a flood's large values. floodPendingBytes is MaxPendingBytes: it
	// admits large values worth the work of floodPending small ones.
	FloodLarge, floodPendingBytes = 4 << 10, floodPending / 3 * FloodLarge
)

// LoadSetup describes a write load that lasts as long as the faults.
type LoadSetup struct {
	// Rate is the mean rate of acknowledged writes that the load aims at, per second. It sends at
	// PeakRate while it is behind, as after an outage. 0 means no load.
	Rate, PeakRate int
	// Burst is how many requests are sent at once.
	Burst int
	// Keys is the size of the key space, and ValueBytes that of the largest value.
	Keys, ValueBytes int
}

// pickLoad makes about half of the runs short and busy. The others have the time for slow
// processes, and limits too small for any load.
func (se *Setup) pickLoad(faults []Rate) {
	s := prng.New(se.Seed, "load")
	if se.Mix.Alarms || se.Lag.Rounds > 0 || se.Floods || !s.Permille(900) || se.Kind != "" {
		return
	}
	l := &se.Load
	l.Rate = 70 << s.Weighted([]int{20, 4, 2, 1})
	l.PeakRate = l.Rate << (3 + s.Intn(3))
	l.Burst = 1 << s.Weighted([]int{1, 1, 2, 3, 4, 3, 2, 1})
	l.Keys = []int{10, 100, 600, 2500}[s.Weighted([]int{3, 2, 2, 3})]
	l.ValueBytes = min(16<<s.Intn(10), 64<<10/l.Keys)

	se.FaultPhase = 4*time.Second + s.Duration(500*time.Second,
		1300*time.Second)/time.Duration(l.Rate)
	se.Think /= 3
	se.MembershipChangeInterval /= 2
	se.FaultSpeedup = 4
	for _, f := range faults {
		if mean := se.Faults[f.Name]; mean > 0 {
			se.Faults[f.Name] = mean / 2
		}
	}

	// Limits that are meant for a few keys would spend the whole run on snapshots and tiny files.
	se.resetPipelineLimits()
	n, limits := &se.Node, &se.Node.Limits
	n.MaxPendingRequests = 0
	n.SegmentBytes = max(n.SegmentBytes, 32<<10)
	n.SnapshotBytes *= 4
	n.SnapshotEntries *= 4
	n.ChunkBytes *= 4
	limits.ValueFileBytes *= 16
	limits.ValueMemory *= 16
	limits.ScrubBytes *= 16
	limits.CompactEvents *= 64
	limits.SnapshotBlockBytes = min(16*limits.SnapshotBlockBytes, 256<<10)
	n.ScrubInterval *= 4
	n.CompareHistory *= 4
	limits.SnapshotFillBytes *= 16
	limits.ColdReadBytes *= 64
}
