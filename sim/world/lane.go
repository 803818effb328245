package world

import (
	"slices"
	"time"

	"github.com/detcd/detcd/sim/world/prng"
)

// Lane runs a host's blocking jobs in order. Each job waits for a random time, runs instantly and
// completes, with a delay if it wrote many bytes. A crash may run part of the waiting job: see
// interrupt.
type Lane struct {
	host             *Host
	epoch            uint32
	index            int // among the process's lanes
	rng              *prng.Source
	minWait, maxWait time.Duration
	jobs             []job
	done             uint64 // counts the finished jobs
	jobStarted       bool   // jobs[0] has started, and its callback is pending
	execFunc         func() // l.exec, bound once
}

// stallPollInterval is how often a stalled lane checks whether it may continue.
const stallPollInterval = 50 * time.Millisecond

// SetWait sets the latency of later jobs to d.
func (l *Lane) SetWait(d time.Duration) {
	l.minWait = d
	l.maxWait = d
}

func (l *Lane) stalled() bool { return l.host.hungLane == l || l.host.stalledLanes>>l.index&1 != 0 }

type job struct{ work, done func() }

// diskBytesPerSecond is the write throughput of a healthy disk.
const diskBytesPerSecond = 200 << 20

// maxLaneWait limits a job's latency, because healing a slow disk does not shorten a wait that is
// already drawn.
const maxLaneWait = 10 * time.Second

// SteadyDisks turns occasional spikes of disk latency off, or on again.
func (w *World) SteadyDisks(steady bool) { w.steadyDisks = steady }

// LanesBusy reports whether any lane of the host has a job.
func (h *Host) LanesBusy() bool {
	return slices.ContainsFunc(h.lanes, func(l *Lane) bool { return len(l.jobs) > 0 })
}

// JobsDone returns how many jobs a lane of the current process has finished.
func (h *Host) JobsDone(lane int) uint64 { return h.lanes[lane].done }

// Run queues work behind all earlier jobs, and then calls done in a turn.
func (l *Lane) Run(work, done func()) {
	if l.epoch != l.host.epoch || !l.host.up {
		return
	}
	l.jobs = append(l.jobs, job{work, done})
	if len(l.jobs) == 1 {
		l.scheduleJob()
	}
}

func (l *Lane) scheduleJob() {
	h := l.host
	rng := h.w.SourceAt(l.rng, 2<<16|uint64(h.index)<<8|uint64(l.index))
	wait := rng.Duration(l.minWait, l.maxWait)
	if rng.Permille(20) && !h.w.steadyDisks {
		wait += rng.Duration(l.maxWait, 10*l.maxWait) // a latency spike
	}
	usual := wait
	if l.index < len(h.laneSlowness) && h.laneSlowness[l.index] > 0 {
		wait = wait * time.Duration(h.laneSlowness[l.index]) / 100
	}
	wait = min(wait*time.Duration(h.slowness)/100, max(maxLaneWait, l.maxWait))
	if wait > usual {
		h.slowUntil = max(h.slowUntil, h.w.now+int64(wait))
	}
	h.w.schedule(h.w.now+int64(wait), event{kind: LaneWork, host: h, epoch: l.epoch, fn: l.execFunc})
}

func (l *Lane) exec() {
	h := l.host
	if l.stalled() {
		h.w.schedule(h.w.now+int64(stallPollInterval), event{kind: LaneWork, host: h, epoch: l.epoch, fn: l.execFunc})
		return
	}
	before := h.w.Counts.BytesWritten
	l.jobStarted = true
	h.working = l
	if h.onCrash == nil {
		l.jobs[0].work()
	} else if onCrash := h.onCrash; !runUntilCrash(l.jobs[0].work) {
		h.working = nil
		h.Disarm()
		onCrash()
		return
	}
	h.working = nil
	written := int64(h.w.Counts.BytesWritten - before)
	if cost := mulDiv(written, int64(time.Second), diskBytesPerSecond) * int64(h.slowness) / 100; cost > int64(time.Millisecond) {
		h.w.schedule(h.w.now+cost, event{kind: LaneDone, host: h, epoch: l.epoch, fn: l.finishJob})
		return
	}
	l.finishJob()
}

func (l *Lane) finishJob() {
	done := l.jobs[0].done
	copy(l.jobs, l.jobs[1:])
	l.jobs[len(l.jobs)-1] = job{}
	l.jobs = l.jobs[:len(l.jobs)-1]
	l.jobStarted = false
	l.done++
	if len(l.jobs) > 0 {
		l.scheduleJob()
	}
	done()
}

// interrupt applies a crash to the lane. The waiting job may run partly, or completely but without
// its callback.
func (l *Lane) interrupt() {
	if len(l.jobs) == 0 || l.jobStarted || l.stalled() || !l.host.rng.Permille(600) {
		return
	}
	l.host.RunWithCrash(l.host.rng.Weighted([]int{3, 4, 2, 1, 1}), l.jobs[0].work)
}
