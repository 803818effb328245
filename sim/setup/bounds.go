package setup

import (
	"cmp"
	"fmt"
	"math/bits"
	"time"

	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/world/prng"
)

// A short run reaches none of production's limits: no queue fills, and nothing is split. So many
// runs scale some limits down, as far as the smallest value that works. This file draws those that
// pickNode does not. bounds_test.go finds limits that are never drawn.

// limitScaler draws the limits of a run.
type limitScaler struct {
	seed uint64
	// scaleRate is the permille of limits that are scaled down. productionRate is the permille of
	// pickNode's limits that get production's value.
	scaleRate, productionRate int
	descriptions              []string
}

// pickMemberLimits draws the members' internal limits. Nearly half of the runs keep production's.
func (se *Setup) pickMemberLimits() {
	rng := prng.New(se.Seed, "bounds")
	scaler := &limitScaler{seed: se.Seed, scaleRate: []int{0, 100, 400, 1000}[rng.Weighted([]int{9, 5, 4, 2})]}
	if scaler.scaleRate == 0 {
		return
	}
	scaler.productionRate = 100
	se.scaleQueues(scaler)
	se.scaleSteps(scaler)
	se.scaleFiles(scaler)
	se.scaleWatches(scaler)
	defer func() { se.Scaled = scaler.descriptions }()
	if se.Lag.Rounds == 0 {
		// The lag scenario has its own limits, and a deadline for catching up.
		se.scaleReplication(scaler)
		se.useProductionLimits(scaler)
	}
}

// pickFirstSequence starts the members' sequence numbers just below a power of two in some runs.
// Their encoded length then changes, and otherwise equal counters differ.
func (se *Setup) pickFirstSequence() {
	if rng := prng.New(se.Seed, "numbers"); rng.Permille(400) {
		se.Node.Limits.FirstSequence = 1<<[]int{8, 16, 24, 30}[rng.Intn(4)] - 1 - rng.Intn(200)
		se.Scaled = append(se.Scaled, fmt.Sprintf("sequence numbers from %d", se.Node.Limits.FirstSequence))
	}
}

// pickValueFiles lowers the thresholds for value files in half of the runs, as the workload's
// values are small.
func (se *Setup) pickValueFiles() {
	rng := prng.New(se.Seed, "values")
	if rng.Permille(500) {
		return
	}
	l := &se.Node.Limits
	l.ValuesFrom = 1 + rng.Intn(12)
	l.ValueMemory = 1 + rng.Intn([]int{1, 100, 1000}[rng.Intn(3)])
	l.ValueFileBytes = int(rng.Between(200, 4000))
	se.Scaled = append(se.Scaled, fmt.Sprintf("values from %d bytes, memory %d, files %d", l.ValuesFrom, l.ValueMemory, l.ValueFileBytes))
	if rng.Permille(500) {
		l.StoreBytes, l.SmallFrom = rng.Between(1, 100_000), 1+rng.Intn(l.ValuesFrom)
		se.Scaled = append(se.Scaled, fmt.Sprintf("values from %d bytes above %d bytes in memory", l.SmallFrom, l.StoreBytes))
	}
}

// pickValueCache gives half of the runs a cache of values, which may be too small for one value or
// hold all. Independently, a third store their first values uncompressed.
func (se *Setup) pickValueCache() {
	rng := prng.New(se.Seed, "value cache")
	l := &se.Node.Limits
	if rng.Permille(500) {
		l.CacheBytes = rng.Between(1, []int64{1_000, 10_000, 1_000_000}[rng.Intn(3)])
		se.Scaled = append(se.Scaled, fmt.Sprintf("value cache of %d bytes", l.CacheBytes))
	}
	if rng.Permille(333) {
		l.PlainBytes = rng.Between(1, 50_000)
		se.Scaled = append(se.Scaled, fmt.Sprintf("plain values up to %d bytes", l.PlainBytes))
	}
}

// pickHistoryMemory leaves little memory for the values of old revisions in a third of the runs.
func (se *Setup) pickHistoryMemory() {
	rng := prng.New(se.Seed, "aging")
	if !rng.Permille(330) {
		return
	}
	l := &se.Node.Limits
	l.HistoryBytes, l.HistoryFrom = rng.Between(1, 6000), 1+rng.Intn(4)*rng.Intn(4)
	l.ValueFileBytes = cmp.Or(l.ValueFileBytes, int(rng.Between(200, 4000)))
	se.Scaled = append(se.Scaled, fmt.Sprintf("history %d, of values from %d bytes, files %d",
		l.HistoryBytes, l.HistoryFrom, l.ValueFileBytes))
}

// A round trip carries at least this much. With less, which no server has, each request would wait
// for the round trips of all earlier ones.
const minWindow, minWindowBytes = 8, 4 << 10

// scaleQueues draws the sizes of queues and batches.
func (se *Setup) scaleQueues(scaler *limitScaler) {
	n, l := &se.Node, &se.Node.Limits
	scale(scaler, "pending requests", &n.MaxPendingRequests, 1, 20000)
	scale(scaler, "pending bytes", &n.MaxPendingBytes, 1, 256<<20)
	scale(scaler, "pending lease asks", &n.MaxPendingLeaseOps, 1, 1<<20)
	scale(scaler, "batch requests", &n.MaxBatchRequests, 1, 1024)
	scale(scaler, "batch bytes", &n.MaxBatchBytes, 1, 1<<20)
	// Every server batches and pipelines. A run may do without one of the two, but not both.
	isBelow := func(limit, least int) bool { return limit != 0 && limit < least }
	minBatches, minBytes, minLeaseMessages := 1, 1, 1
	if isBelow(n.MaxBatchRequests, minWindow) || isBelow(n.MaxBatchBytes, minWindowBytes) {
		minBatches = minWindow
		minBytes = minWindowBytes
	}
	scale(scaler, "batches under way", &l.BatchesInFlight, minBatches, 512)
	scale(scaler, "proposed bytes", &l.ProposedBytes, minBytes, 8<<20)
	scale(scaler, "read rounds", &l.ReadRounds, 1, 8)
	scale(scaler, "read retry", &l.ReadRetryTicks, 2, 5) // a response may take longer than one tick
	scale(scaler, "lease asks in a message", &l.LeaseOpsPerMessage, 1, 1024)
	if isBelow(l.LeaseOpsPerMessage, minWindow) {
		minLeaseMessages = minWindow
	}
	scale(scaler, "lease messages", &l.LeaseMessages, minLeaseMessages, 64)
	scale(scaler, "lease span", &l.LeaseSpan, 1, 256)
}

// scaleSteps draws the step sizes of incremental work.
func (se *Setup) scaleSteps(scaler *limitScaler) {
	l := &se.Node.Limits
	scale(scaler, "apply bytes", &l.ApplyBytes, 1, 16<<20)
	scale(scaler, "expiries", &l.ExpiriesPerTick, 1, 512)
	scale(scaler, "checkpoints in a tick", &l.CheckpointsPerTick, 1, 5000)
	scale(scaler, "checkpoints in a request", &l.CheckpointsPerRequest, 1, 1000)
	scale(scaler, "compaction", &l.CompactEvents, 1, 2000)
	// a longer pause allows more interleavings
	scale(scaler, "compaction pause", &l.CompactPause, time.Millisecond, 20*time.Millisecond)
	scale(scaler, "removal", &l.RemovalTicks, 1, 10)
	scale(scaler, "attach", &l.AttachEvents, 1, 4096)
}

// scaleFiles draws the sizes and intervals of file I/O.
func (se *Setup) scaleFiles(scaler *limitScaler) {
	l := &se.Node.Limits
	scale(scaler, "log read", &l.LogReadBytes, 1, 1<<20)
	scale(scaler, "log scan", &l.LogScanBytes, 512, 64<<10)
	l.LogScanBytes -= l.LogScanBytes % 8
	scale(scaler, "reach sync", &l.WatermarkSyncWithin, 10*time.Millisecond, time.Second)
	scale(scaler, "settle", &l.IdleAfter, 20*time.Millisecond, 500*time.Millisecond)
	scale(scaler, "mend", &l.RepairBytes, 2<<10, 256<<10)
	scale(scaler, "cold read", &l.ColdReadBytes, 1, 1<<10)
	scale(scaler, "scrub", &l.ScrubBytes, 512, 256<<10)
	scale(scaler, "scrub pause", &l.ScrubPause, time.Millisecond, 100*time.Millisecond)
	scale(scaler, "small snapshot", &l.SmallSnapshotBytes, 1, 256<<10)
	scale(scaler, "snapshot fill", &l.SnapshotFillBytes, 1, 16<<10)
	scale(scaler, "snapshot block", &l.SnapshotBlockBytes, 64, 256<<10)
	scale(scaler, "snapshot sync", &l.SnapshotSyncBytes, 1<<10, 16<<20)
}

// scaleReplication draws the limits on how fast a follower catches up.
func (se *Setup) scaleReplication(scaler *limitScaler) {
	l := &se.Node.Limits
	scale(scaler, "append bytes", &l.AppendBytes, 1, 1<<20)
	scale(scaler, "appends under way", &l.AppendsInFlight, minWindow, 512)
	scale(scaler, "append bytes under way", &l.AppendsInFlightBytes, minWindowBytes, 32<<20)
	if inflight := l.AppendsInFlightBytes; inflight > 0 {
		l.AppendBytes = min(cmp.Or(l.AppendBytes, 1<<20), inflight)
	}
	scale(scaler, "run ahead", &l.RunAheadBytes, 1, 32<<10)
	scale(scaler, "swamped", &l.ValueBacklogBytes, 1, 4<<10)
	scale(scaler, "read back", &l.ReadBackChunks, 1, 16)
	scale(scaler, "read ahead", &l.ReadAheadChunks, 1, 64)
	scale(scaler, "chunks under way", &l.ChunksInFlight, 1, 16)
	scale(scaler, "chunk retry", &l.ChunkRetryTicks, 2, 5)
}

// resetPipelineLimits restores production's limits on work in flight. With slow disks and no
// pipelining, followers would never catch up, and clients would wait for seconds even without
// faults.
func (se *Setup) resetPipelineLimits() {
	n, l := &se.Node, &se.Node.Limits
	n.MaxPendingBytes = 0
	n.MaxBatchRequests = 0
	n.MaxBatchBytes = 0
	l.BatchesInFlight = 0
	l.ProposedBytes = 0
	l.ReadRounds = 0
	l.LeaseMessages = 0
	l.LeaseOpsPerMessage = 0
	l.LeaseSpan = 0
	l.ValueBacklogBytes = 0
	l.RunAheadBytes = 0
	l.AppendBytes = 0
	l.AppendsInFlight = 0
	l.AppendsInFlightBytes = 0
	l.ReadBackChunks = 0
	l.ReadAheadChunks = 0
	l.ChunksInFlight = 0
	se.Scaled = append(se.Scaled, "pipelining as in production")
}

// useProductionLimits may set the limits that pickNode keeps small to production's values.
func (se *Setup) useProductionLimits(scaler *limitScaler) {
	n := &se.Node
	useProduction(scaler, "tick", &n.TickInterval, 100*time.Millisecond)
	useProduction(scaler, "election", &n.ElectionTicks, 10)
	useProduction(scaler, "request timeout", &n.RequestTimeout, 0)
	useProduction(scaler, "checkpoint interval", &n.LeaseCheckpointInterval, 5*time.Minute)
	useProduction(scaler, "snapshot bytes", &n.SnapshotBytes, 0)
	useProduction(scaler, "retained bytes", &n.RetainBytes, 0)
	useProduction(scaler, "chunk", &n.ChunkBytes, 0)
	// A start reads the whole last segment, which at 64 MiB would dominate the run. A run does not
	// fill 1 MiB either.
	useProduction(scaler, "segment", &n.SegmentBytes, 1<<20)
}

// scale may draw a limit in [lo, hi]: often lo itself, and otherwise log-uniformly. In many runs it
// leaves the limit at zero, which selects production's value.
func scale[T int | time.Duration](scaler *limitScaler, name string, limit *T, lo, hi T) {
	s := prng.New(scaler.seed, "bound "+name)
	if !s.Permille(scaler.scaleRate) {
		return
	}
	*limit = lo
	if !s.Permille(300) {
		low := int64(lo) << s.Intn(bits.Len64(uint64(hi/lo)))
		*limit = T(min(s.Between(low, 2*low-1), int64(hi)))
	}
	scaler.descriptions = append(scaler.descriptions, fmt.Sprintf("%s %v", name, *limit))
}

// useProduction gives a limit production's value in some runs.
func useProduction[T int | int64 | time.Duration](scaler *limitScaler, name string, limit *T, production T) {
	if prng.New(scaler.seed, "large "+name).Permille(scaler.productionRate) {
		*limit = production
		scaler.descriptions = append(scaler.descriptions, name+" as in production")
	}
}

// WatchBounds holds the limits of watch streams. Response sizes are drawn for each stream, unless
// Large selects production's.
type WatchBounds struct {
	Options watch.Options
	Large   bool
}

func (se *Setup) scaleWatches(scaler *limitScaler) {
	w := &se.Watches
	w.Large = prng.New(scaler.seed, "large packs").Permille(scaler.productionRate)
	scale(scaler, "watch seek", &w.Options.Seek.EventsMin, 1, 64)
	scale(scaler, "watch versions", &w.Options.Seek.VersionsMax, 1, 4096)
	scale(scaler, "watch walk", &w.Options.WalkPerLook, 1, 32)
	scale(scaler, "shared events", &w.Options.SharedBytes, 1, 64<<10)
}

// Draw draws the options of a watch stream.
func (w *WatchBounds) Draw(rng, packRNG *prng.Source) watch.Options {
	o := w.Options
	o.FragmentBytes, o.ChunkBytes = 200+rng.Intn(3000), 100+rng.Intn(8000)
	o.PackBytes, o.PackEvents = 50+packRNG.Intn(5000), 1+packRNG.Intn(30)
	if w.Large {
		o.FragmentBytes = 2 << 20
		o.ChunkBytes = 0
		o.PackBytes = 0
		o.PackEvents = 0
	}
	return o
}
