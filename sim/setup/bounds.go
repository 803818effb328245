package setup

import (
	"cmp"
	"fmt"
	"math/bits"
	"time"

	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/prng"
)

// Production's bounds are so large that a short run reaches none of them: nothing is ever full, and nothing comes in two pieces. So most runs have some bounds
// that are far smaller, down to the least that works. All of them are drawn here, but for those that pickNode has always drawn. bounds_test.go finds bounds that nobody draws.

// limitScaler draws the bounds of a run.
type limitScaler struct {
	seed uint64
	// scaleRate is how many bounds of 1,000 are smaller than production's, and large how many of those that pickNode draws are as large as production's.
	scaleRate, productionRate int
	descriptions              []string
}

// pickMemberLimits draws the bounds within the members. In nearly half of all runs they are as in production.
func (c *Setup) pickMemberLimits() {
	rng := prng.New(c.Seed, "bounds")
	b := &limitScaler{seed: c.Seed, scaleRate: []int{0, 100, 400, 1000}[rng.Weighted([]int{9, 5, 4, 2})]}
	if b.scaleRate == 0 {
		return
	}
	b.productionRate = 100
	c.scaleQueues(b)
	c.scaleSteps(b)
	c.scaleFiles(b)
	c.scaleWatches(b)
	defer func() { c.Scaled = b.descriptions }()
	if c.Lag.Rounds == 0 {
		// A follower that lags has its own bounds, and a time in which it must be level.
		c.scaleReplication(b)
		c.useProductionLimits(b)
	}
}

// pickFirstSequence draws from which number on members count what they send, in some runs. So numbers get
// another length, and those that always were alike differ.
func (c *Setup) pickFirstSequence() {
	if rng := prng.New(c.Seed, "numbers"); rng.Permille(400) {
		c.Node.Limits.NumberedFrom = 1<<[]int{8, 16, 24, 30}[rng.Intn(4)] - 1 - rng.Intn(200)
		c.Scaled = append(c.Scaled, fmt.Sprintf("numbers from %d on", c.Node.Limits.NumberedFrom))
	}
}

// pickValueFiles draws which values leave the memory for files. In half of all runs these are many: the
// workload's values are small.
func (c *Setup) pickValueFiles() {
	rng := prng.New(c.Seed, "values")
	if rng.Permille(500) {
		return
	}
	l := &c.Node.Limits
	l.ValuesFrom = 1 + rng.Intn(12)
	l.ValueMemory = 1 + rng.Intn([]int{1, 100, 1000}[rng.Intn(3)])
	l.ValueFileBytes = int(rng.Between(200, 4000))
	c.Scaled = append(c.Scaled, fmt.Sprintf("values from %d bytes, memory %d, files %d", l.ValuesFrom, l.ValueMemory, l.ValueFileBytes))
	if rng.Permille(500) {
		l.StoreBytes, l.SmallFrom = rng.Between(1, 100_000), 1+rng.Intn(l.ValuesFrom)
		c.Scaled = append(c.Scaled, fmt.Sprintf("values from %d bytes above %d bytes in memory", l.SmallFrom, l.StoreBytes))
	}
}

// pickHistoryMemory draws how much history keeps its values in memory. In a third of all runs that is
// little.
func (c *Setup) pickHistoryMemory() {
	rng := prng.New(c.Seed, "aging")
	if !rng.Permille(330) {
		return
	}
	l := &c.Node.Limits
	l.HistoryBytes, l.HistoryFrom = rng.Between(1, 6000), 1+rng.Intn(4)*rng.Intn(4)
	l.ValueFileBytes = cmp.Or(l.ValueFileBytes, int(rng.Between(200, 4000)))
	c.Scaled = append(c.Scaled, fmt.Sprintf("history %d, of values from %d bytes, files %d",
		l.HistoryBytes, l.HistoryFrom, l.ValueFileBytes))
}

// scaleQueues draws how much waits, and how much of it travels together.
func (c *Setup) scaleQueues(b *limitScaler) {
	n, l := &c.Node, &c.Node.Limits
	scale(b, "pending requests", &n.MaxPendingRequests, 1, 20000)
	scale(b, "pending bytes", &n.MaxPendingBytes, 1, 256<<20)
	scale(b, "pending lease asks", &n.MaxPendingLeaseAsks, 1, 1<<20)
	scale(b, "batch requests", &n.MaxBatchRequests, 1, 1024)
	scale(b, "batch bytes", &n.MaxBatchBytes, 1, 1<<20)
	scale(b, "batches under way", &l.BatchesUnderWay, 1, 512)
	scale(b, "proposed bytes", &l.ProposedBytes, 1, 8<<20)
	scale(b, "read rounds", &l.ReadRounds, 1, 8)
	scale(b, "read retry", &l.ReadRetryTicks, 2, 5) // in one tick, no answer may be there yet
	scale(b, "lease messages", &l.LeaseMessages, 1, 64)
	scale(b, "lease asks in a message", &l.LeaseAsksPerMessage, 1, 1024)
	scale(b, "lease span", &l.LeaseSpan, 1, 256)
}

// scaleSteps draws how much is done at a time of what takes several steps.
func (c *Setup) scaleSteps(b *limitScaler) {
	l := &c.Node.Limits
	scale(b, "apply bytes", &l.ApplyBytes, 1, 16<<20)
	scale(b, "expiries", &l.ExpiriesPerTick, 1, 512)
	scale(b, "checkpoints in a tick", &l.CheckpointsPerTick, 1, 5000)
	scale(b, "checkpoints in a request", &l.CheckpointsPerRequest, 1, 1000)
	scale(b, "compaction", &l.CompactEvents, 1, 2000)
	scale(b, "compaction pause", &l.CompactPause, time.Millisecond, 20*time.Millisecond) // the longer it is, the more comes between
	scale(b, "removal", &l.RemovalTicks, 1, 10)
	scale(b, "attach", &l.AttachEvents, 1, 4096)
}

// scaleFiles draws how much is read and written at a time.
func (c *Setup) scaleFiles(b *limitScaler) {
	l := &c.Node.Limits
	scale(b, "log read", &l.LogReadBytes, 1, 1<<20)
	scale(b, "log scan", &l.LogScanBytes, 512, 64<<10)
	l.LogScanBytes -= l.LogScanBytes % 8
	scale(b, "reach sync", &l.ReachSyncWithin, 10*time.Millisecond, time.Second)
	scale(b, "settle", &l.SettleAfter, 20*time.Millisecond, 500*time.Millisecond)
	scale(b, "mend", &l.MendBytes, 2<<10, 256<<10)
	scale(b, "cold read", &l.ColdReadBytes, 1, 1<<10)
	scale(b, "scrub", &l.ScrubBytes, 512, 256<<10)
	scale(b, "scrub pause", &l.ScrubPause, time.Millisecond, 100*time.Millisecond)
	scale(b, "snapshot fill", &l.SnapshotFillBytes, 1, 16<<10)
	scale(b, "snapshot block", &l.SnapshotBlockBytes, 64, 256<<10)
	scale(b, "snapshot sync", &l.SnapshotSyncBytes, 1<<10, 16<<20)
}

// scaleReplication draws what decides how fast a follower gets what it lacks.
func (c *Setup) scaleReplication(b *limitScaler) {
	l := &c.Node.Limits
	scale(b, "append bytes", &l.AppendBytes, 1, 1<<20)
	scale(b, "appends under way", &l.AppendsUnderWay, 1, 512)
	scale(b, "append bytes under way", &l.AppendsUnderWayBytes, 1, 32<<20)
	if inflight := l.AppendsUnderWayBytes; inflight > 0 {
		l.AppendBytes = min(cmp.Or(l.AppendBytes, 1<<20), inflight)
	}
	scale(b, "run ahead", &l.RunAheadBytes, 1, 32<<10)
	scale(b, "swamped", &l.SwampedBytes, 1, 4<<10)
	scale(b, "read back", &l.ReadBackChunks, 1, 16)
	scale(b, "read ahead", &l.ReadAheadChunks, 1, 64)
	scale(b, "chunks under way", &l.ChunksUnderWay, 1, 16)
	scale(b, "chunk retry", &l.ChunkRetryTicks, 2, 5)
}

// resetPipelineLimits has as much under way at a time as in production. Where the disks are slow, each answer takes long. If one thing waited for the other then, followers would be for
// ever behind, and clients would wait for seconds in a calm time, too.
func (c *Setup) resetPipelineLimits() {
	n, l := &c.Node, &c.Node.Limits
	n.MaxPendingBytes, n.MaxBatchRequests, n.MaxBatchBytes, l.BatchesUnderWay, l.ProposedBytes, l.ReadRounds = 0, 0, 0, 0, 0, 0
	l.LeaseMessages, l.LeaseAsksPerMessage, l.LeaseSpan, l.SwampedBytes = 0, 0, 0, 0
	l.AppendBytes, l.AppendsUnderWay, l.AppendsUnderWayBytes, l.ReadBackChunks, l.ReadAheadChunks, l.ChunksUnderWay = 0, 0, 0, 0, 0, 0
	c.Scaled = append(c.Scaled, "usual pace")
}

// useProductionLimits has bounds that are small in other runs as in production.
func (c *Setup) useProductionLimits(b *limitScaler) {
	n := &c.Node
	useProduction(b, "tick", &n.TickInterval, 100*time.Millisecond)
	useProduction(b, "election", &n.ElectionTicks, 10)
	useProduction(b, "request timeout", &n.RequestTimeout, 0)
	useProduction(b, "checkpoint interval", &n.LeaseCheckpointInterval, 5*time.Minute)
	useProduction(b, "snapshot bytes", &n.SnapshotBytes, 0)
	useProduction(b, "retained bytes", &n.RetainBytes, 0)
	useProduction(b, "chunk", &n.ChunkBytes, 0)
	// A start reads the last segment to its end. In one of 64 MiB that takes longer than the rest of the run; this one is not full in a run either.
	useProduction(b, "segment", &n.SegmentBytes, 1<<20)
}

// scale draws a bound between least and most, the least itself often, and otherwise each order of magnitude as often as any other. In many runs it leaves it as it is
// in production, for which zero stands.
func scale[T int | time.Duration](b *limitScaler, name string, limit *T, lo, hi T) {
	s := prng.New(b.seed, "bound "+name)
	if !s.Permille(b.scaleRate) {
		return
	}
	*limit = lo
	if !s.Permille(300) {
		low := int64(lo) << s.Intn(bits.Len64(uint64(hi/lo)))
		*limit = T(min(s.Between(low, 2*low-1), int64(hi)))
	}
	b.descriptions = append(b.descriptions, fmt.Sprintf("%s %v", name, *limit))
}

// useProduction gives a bound production's value in some runs.
func useProduction[T int | int64 | time.Duration](b *limitScaler, name string, limit *T, production T) {
	if prng.New(b.seed, "large "+name).Permille(b.productionRate) {
		*limit = production
		b.descriptions = append(b.descriptions, name+" as in production")
	}
}

// WatchBounds are those of the streams of watches. The sizes of packs are drawn for each stream, unless Large has them as in production.
type WatchBounds struct {
	Options watch.Options
	Large   bool
}

func (c *Setup) scaleWatches(b *limitScaler) {
	w := &c.Watches
	w.Large = prng.New(b.seed, "large packs").Permille(b.productionRate)
	scale(b, "watch seek", &w.Options.Seek.EventsMin, 1, 64)
	scale(b, "watch versions", &w.Options.Seek.VersionsMax, 1, 4096)
	scale(b, "watch walk", &w.Options.WalkPerLook, 1, 32)
	scale(b, "shared events", &w.Options.SharedBytes, 1, 64<<10)
}

// Draw draws the options of a stream of watches.
func (w *WatchBounds) Draw(rng, packRNG *prng.Source) watch.Options {
	o := w.Options
	o.FragmentBytes, o.ChunkBytes = 200+rng.Intn(3000), 100+rng.Intn(8000)
	o.PackBytes, o.PackEvents = 50+packRNG.Intn(5000), 1+packRNG.Intn(30)
	if w.Large {
		o.FragmentBytes, o.ChunkBytes, o.PackBytes, o.PackEvents = 2<<20, 0, 0, 0
	}
	return o
}
