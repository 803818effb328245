package world

import (
	"slices"
	"time"

	"github.com/detcd/detcd/sim/prng"
)

// Lane does a host's blocking work, one piece after the other. Each piece waits for some time, runs in one moment, and is reported then; where it
// moved many bytes it is reported later. A piece that waits when the host crashes may still be done in part: see breakOff.
type Lane struct {
	host             *Host
	epoch            uint32
	index            int // among the lanes of this life
	rng              *prng.Source
	minWait, maxWait time.Duration
	jobs             []job
	jobStarted       bool   // the first job has begun to run, and is yet to be reported
	execFunc         func() // exec, bound once
}

// stallPollInterval is the time between two looks whether a lane is still held.
const stallPollInterval = 50 * time.Millisecond

// SetWait has each piece of work that begins from now on wait for d.
func (l *Lane) SetWait(d time.Duration) { l.minWait, l.maxWait = d, d }

func (l *Lane) stalled() bool { return l.host.hungLane == l || l.host.stalledLanes>>l.index&1 != 0 }

type job struct{ work, done func() }

// diskBytesPerSecond is what a disk takes when it is not slow.
const diskBytesPerSecond = 200 << 20

// maxLaneWait bounds how long a piece of work waits. A wait that was drawn while the disk was slow does not end when the disk is quick again.
const maxLaneWait = 10 * time.Second

// SteadyDisks says whether disks have nothing else to do for now: then no piece of work takes much longer than usual.
func (w *World) SteadyDisks(steady bool) { w.steadyDisks = steady }

// LanesBusy says whether one of the host's lanes has work.
func (h *Host) LanesBusy() bool {
	return slices.ContainsFunc(h.lanes, func(l *Lane) bool { return len(l.jobs) > 0 })
}

// Run has work run after all given before, then done called in a turn.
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
	rng := h.w.PlaceOf(l.rng, 2<<16|uint64(h.index)<<8|uint64(l.index))
	wait := rng.Duration(l.minWait, l.maxWait)
	if rng.Permille(20) && !h.w.steadyDisks {
		wait += rng.Duration(l.maxWait, 10*l.maxWait) // now and then a disk has something else to do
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
	if h.onCrash == nil {
		l.jobs[0].work()
	} else if onCrash := h.onCrash; !runUntilCrash(l.jobs[0].work) {
		h.Disarm()
		onCrash()
		return
	}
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
	if len(l.jobs) > 0 {
		l.scheduleJob()
	}
	done()
}

// interrupt is what a crash does to a lane: the piece that waited may be done in part, or as a whole without being reported.
func (l *Lane) interrupt() {
	if len(l.jobs) == 0 || l.jobStarted || l.stalled() || !l.host.rng.Permille(600) {
		return
	}
	l.host.BurnFuse(l.host.rng.Weighted([]int{3, 4, 2, 1, 1}), l.jobs[0].work)
}
