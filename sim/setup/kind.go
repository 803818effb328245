package setup

import (
	"time"

	"github.com/detcd/detcd/sim/world/prng"
)

// The kinds of focused runs. Each stresses one subsystem of a new cluster for a few seconds.
const (
	KindLiveness   = "liveness"
	KindDisk       = "disk"
	KindCatchUp    = "catch-up"
	KindMembership = "membership"
	KindClients    = "clients"
	KindBackup     = "backup"
)

// KindWhole names a whole run on a command line. Its Setup.Kind is empty.
const KindWhole = "whole"

// Kinds lists the kinds of focused runs.
var Kinds = []string{KindLiveness, KindDisk, KindCatchUp, KindMembership, KindClients, KindBackup}

// minMembers returns the smallest initial cluster of a kind of run.
func minMembers(kind string) int {
	if kind == KindLiveness || kind == KindCatchUp {
		return 3 // a quorum must remain without the faulty member
	}
	return 1
}

// drawFocused draws the setup of a focused run. members, if not 0, replaces the drawn number.
func drawFocused(seed uint64, kind string, members int) Setup {
	if kind == KindLiveness {
		return drawLiveness(seed, members)
	}
	return presets[kind].draw(seed, kind, members)
}

// drawLiveness draws production's timeouts more often than a preset, as they decide its deadlines.
func drawLiveness(seed uint64, members int) Setup {
	const ms = time.Millisecond
	rng := prng.New(seed, KindLiveness)
	s := Plain()
	s.Seed = seed
	s.Kind = KindLiveness
	s.Salt = 0
	s.Members = 3 + 2*rng.Weighted([]int{3, 2})
	for range s.Members {
		s.Drift = append(s.Drift, rng.Between(-MaxDrift, MaxDrift))
	}
	s.resize(members)
	s.NoticedEnds = rng.Permille(500)
	s.Fair.MinDelay = 100 * time.Microsecond
	s.Fair.MaxDelay = rng.Duration(300*time.Microsecond, 10*ms)
	// The latency varies little, so that disks which are slowed alike stay equal.
	s.MinDiskLatency = rng.Duration(ms/2, 4*ms)
	s.MaxDiskLatency = s.MinDiskLatency * 5 / 4
	s.Load = LoadSetup{Rate: 40, PeakRate: 40, Burst: 2, Keys: 10, ValueBytes: 1000}

	n := &s.Node
	if rng.Permille(400) {
		n.TickInterval = rng.Duration(50*ms, 100*ms)
		n.ElectionTicks = 5 + rng.Intn(6)
	}
	n.RequestTimeout = 0
	n.CampaignAtStart = true
	n.AlarmQuota = 1 << 30
	n.CompareInterval = time.Hour
	if rng.Permille(500) { // a lagging member needs the leader's WAL, or a snapshot
		n.CatchUpEntries = 50
		n.SnapshotEntries = 200
		n.RetainBytes = rng.Between(1, 64<<10)
	}
	if rng.Permille(500) {
		n.Limits.ValuesFrom = 100
		n.Limits.ValueMemory = 4 << 10
		n.Limits.ValueFileBytes = 16 << 10
	}
	if rng.Permille(500) {
		s.Lockers = s.Members + 1
		s.Drains = rng.Permille(300)
	}
	return s
}
