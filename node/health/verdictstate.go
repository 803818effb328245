package health

import (
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// timing is the configuration that the decisions depend on.
type timing struct {
	tick, election, request time.Duration
	// leaderTick is the leader's heartbeat interval, or 0.
	leaderTick time.Duration
}

// maxLag is the lag from which a member is unhealthy. It exceeds the duration of an election, and
// leaves half of three election timeouts for clients to move. Reports alone take two heartbeat
// intervals, and the leader's may be the longer one.
func (t timing) maxLag() time.Duration {
	return t.election + max(t.election/2, 3*max(t.tick, t.leaderTick))
}

// maxRenewalWait is a wait after which a lease of 10 s can usually still be renewed elsewhere.
func (t timing) maxRenewalWait() time.Duration { return t.request / 3 * 2 }

// measurements is what a member has measured of itself and its cluster.
type measurements struct {
	timing
	now port.Instant
	// ticked is set if a tick has passed since the last vitals.
	ticked bool
	// silence is the time since the last round trip to a quorum began, and leaderSilence that of
	// the leader, as it last reported.
	silence, leaderSilence time.Duration
	// lag is Verdict.Lag. behind is set if committed entries are known to wait.
	lag    time.Duration
	behind bool
	// walWait and readWait are the durations so far of a WAL write and a read of a value file.
	// diskLatency is the recent peak of both.
	walWait, readWait, diskLatency time.Duration
	// walLatency is the recent peak of walWait.
	walLatency time.Duration
	// catchUpStalled is catchUpReads.stalled. It delays no client of this member.
	catchUpStalled bool
	// full is set if the member takes no entries for lack of space.
	full bool
	// busy is set while all members may be applying a large deletion.
	busy bool
	// slowLink is set after a late round trip to the leader. renewalWait is how long the oldest
	// lease request has waited for it.
	slowLink    bool
	renewalWait time.Duration

	hasLeader bool
	// termAge is the time since the last leader became known, and summaryAge since it was heard.
	termAge, summaryAge time.Duration
	// quorumDelay is the largest delay in the leader's best quorum.
	quorumDelay time.Duration
}

// delay is the measure by which members are compared: how long a call may have to wait here.
func (v *measurements) delay() time.Duration { return max(v.lag, v.diskLatency) }

func (v *measurements) hearsLeader() bool { return v.hasLeader && v.summaryAge <= v.maxLag() }

// quorumIsBetter reports whether a quorum has under half of this member's delay.
func (v *measurements) quorumIsBetter() bool {
	reportAge := 2 * v.tick
	return (v.delay()-reportAge)/2 > v.quorumDelay
}

// verdictState is a verdict, and what the next one needs of the past.
type verdictState struct {
	Verdict
	// expectedTimeoutFor is for how long calls were expected to time out beside a better quorum. It
	// counts ticks, so that a member that resumes after a pause gets time to catch up.
	expectedTimeoutFor time.Duration
	// walWait is that of the last tick.
	walWait time.Duration
	// samples are earlier lags, at least an election timeout apart, the older one first.
	samples [2]sample
}

type sample struct {
	lag time.Duration
	at  port.Instant
}

// next returns the judgment that follows j.
func (j verdictState) next(v *measurements) verdictState {
	j.Cause, j.Secondary = j.cause(v), Healthy
	// A full member's state is frozen while the cluster goes on, so it must end its clients' waits.
	// If no leader is heard, it may be the last survivor, and must let its data be read.
	if v.full && (j.Cause != NoQuorum || v.hearsLeader()) {
		j.Cause, j.Secondary = DiskFull, j.Cause
		if j.Secondary == NoQuorum && v.silence/2 <= v.leaderSilence {
			j.Secondary = Healthy // renewals would be as late elsewhere
		}
	}
	j.Lag = v.lag
	j.Wait = j.expectedWait(v)
	patience := v.request / 2
	if v.ticked {
		j.expectedTimeoutFor += v.tick
		j.walWait = v.walWait
	}
	if j.Wait != Forever || v.summaryAge > patience {
		j.expectedTimeoutFor = 0
	}
	j.Stuck = j.expectedTimeoutFor > patience && v.delay() > patience
	j.SlowLink = v.slowLink && v.renewalWait < v.maxRenewalWait()
	if v.now.Sub(j.samples[1].at) >= v.election {
		j.samples = [2]sample{j.samples[1], {v.lag, v.now}}
	}
	return j
}

// cause returns the first cause that applies, other than DiskFull.
func (j *verdictState) cause(v *measurements) Cause {
	switch {
	case v.busy && j.Cause == Healthy && !v.full:
	case v.silence > v.maxLag():
		return NoQuorum
	case v.walWait >= v.election || j.stallsAgain(v):
		return WALStalled
	case v.lag > v.maxLag() && v.behind:
		return Lagging
	case v.readWait >= v.election || v.catchUpStalled:
		return ReadStalled
	}
	return Healthy
}

// stallsAgain reports whether the WAL write in flight is likely to repeat a long stall. The member
// runs ahead of each write for an election timeout, and so seems healthy. But a call that it
// accepts at the end of that time would wait for the rest of the write.
//
// The first tick of a write measures no wait, so the tick before it counts too. If no quorum is
// better, the verdict must clear between writes: a readiness probe waits for that.
func (j *verdictState) stallsAgain(v *measurements) bool {
	long := v.walLatency >= max(v.election, v.request/2)
	return long && max(v.walWait, j.walWait) > 0 && v.quorumIsBetter()
}

var markAllSick = mark.New("an unhealthy member keeps its clients, as no quorum is better")

// expectedWait returns Verdict.Wait. A member with a steady lag still serves calls, only late. If
// the lag grows by a quarter of the time that passes, they will soon time out.
func (j *verdictState) expectedWait(v *measurements) time.Duration {
	onlyCatchUp := j.Cause == ReadStalled && v.readWait < v.election
	if j.Cause == Healthy || onlyCatchUp {
		return 0
	}
	// After an election, the reports still show the lag that it has caused at every member.
	informed := (j.Cause != NoQuorum || v.hearsLeader()) && v.termAge > v.maxLag()
	if informed && j.Cause != DiskFull && !v.quorumIsBetter() {
		markAllSick.Hit()
		return 0
	}
	earlier := j.samples[0]
	steady := v.lag-earlier.lag < v.now.Sub(earlier.at)/4
	if steady && (j.Cause == NoQuorum || j.Cause == Lagging) && v.lag < v.request/4*3 {
		return v.lag
	}
	return Forever
}
