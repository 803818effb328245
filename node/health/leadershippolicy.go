package health

import (
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// leadership is what a leader has measured of itself and its followers.
type leadership struct {
	timing
	now port.Instant
	// self has the leader's own report, and the end of its durable log.
	self follower
	// followers are the other members. Those that Raft could transfer to come first, the one with
	// the longest log at the front.
	followers []follower
	// commit and last are the commit index and the end of the log. received is the sum of what the
	// voters have of the committed log, in entries and snapshot chunks.
	commit, last, received uint64
	// silence is the time since the last round trip to a quorum began.
	silence time.Duration
	// sent is the size of the entries that were sent since the last tick.
	sent int
	// transferring is set while Raft transfers leadership.
	transferring bool
	// quorumHasSpace is the flag of that name.
	quorumHasSpace bool
}

// follower is a member as its leader knows it.
type follower struct {
	id port.MemberID
	report
	match uint64
	// healthyFor is for how long its reports have said so.
	healthyFor time.Duration
	// responds is set if Raft could transfer leadership to it.
	voter, responds bool
	// fresh is set if the member was heard within an election timeout, and inTerm if it was heard
	// by this leader.
	fresh, inTerm bool
}

// leaderPenalty ranks what speaks against a member as leader.
type leaderPenalty int

const (
	noPenalty leaderPenalty = iota
	avoids
	// impaired is a member that is low on disk space, or cannot catch up a follower.
	impaired
	// failing is a member whose WAL is stalled or about to fail.
	failing
)

func (r *report) leaderPenalty() leaderPenalty {
	switch {
	case r.cause == WALStalled || r.cause == DiskFull || r.flags.has(outOfSpace):
		return failing
	case r.flags.has(lowOnDisk) || r.cause == ReadStalled && r.slowRead > 0:
		return impaired
	case r.flags.has(avoidsLeadership):
		return avoids
	}
	return noPenalty
}

// leadershipPolicy decides whether a leader gives up its role. It has two rules:
//
//   - The leader transfers to a follower that has a lesser handicap.
//   - It steps down if it cannot store writes, or only with a low or slow disk, no transfer can
//     work, and a survey shows a quorum without it that can. Otherwise it stays: it still serves.
//
// Network latency triggers neither: a distant leader stays, as in etcd.
type leadershipPolicy struct {
	// transfers and stepDowns outlast a term, so that members cannot pass leadership back and forth.
	transfers, stepDowns backoff
	// transferred is set if a transfer was attempted for the current need.
	transferred bool
	// queueing is how long the entries sent so far would occupy the slowest supported link.
	queueing time.Duration
	// commit and received are those of leadership. progressAt is when either last grew, or the
	// whole log was committed.
	commit, received uint64
	progressAt       port.Instant
	// fastAt is when the leader last needed no slow voter.
	fastAt port.Instant
}

// move is what a leader does at a tick. The zero value stays.
type move struct {
	// peerProbe asks the followers whether they reach a quorum, also without the leader.
	peerProbe bool
	// transferTo is 0 unless the leader transfers.
	transferTo port.MemberID
	stepDown   bool
	reason     string
}

// The reasons for a move, as they are logged.
const (
	reasonStalled  = "this member is unhealthy"
	reasonImpaired = "this member's disk is low on space"
	reasonAvoids   = "this member avoids it"
	reasonFailed   = "the leadership transfer has failed"
	reasonStuck    = "nothing commits, or only with a disk that is slow or low on space"
)

// Durations in election timeouts.
const (
	// retryTimeouts leaves as much time for writes as a failed transfer takes from them.
	retryTimeouts = 2
	// stuckTimeouts exceeds two WAL writes of maxWALTimeouts in a row.
	stuckTimeouts = 2*maxWALTimeouts + 1
	// stableTimeouts is for how long a follower must be healthy to be preferred without need.
	stableTimeouts = 10
	maxQueueing    = 20
	// quietTimeouts without need for an attempt reset its backoff.
	quietTimeouts = 60
	minBackoff    = 10
	maxBackoff    = 320
)

// byteTime is the time for one byte on the slowest link that is expected to carry a leader's
// traffic: 2 Mbit/s.
const byteTime = 4 * time.Microsecond

// inNewTerm returns the state with which a term begins.
func (t leadershipPolicy) inNewTerm(now port.Instant) leadershipPolicy {
	return leadershipPolicy{transfers: t.transfers, stepDowns: t.stepDowns, commit: t.commit,
		progressAt: now, fastAt: now}
}

var markNoneBetter = mark.Rare("a stalled or full leader finds no better member")

// next returns the state after a tick, and the leader's move.
func (t leadershipPolicy) next(l *leadership) (leadershipPolicy, move) {
	t.queueing += time.Duration(l.sent) * byteTime
	t.queueing = min(max(t.queueing-l.tick, 0), maxQueueing*l.election)
	if l.commit != t.commit || l.commit == l.last || l.received > t.received {
		t.commit, t.received, t.progressAt = l.commit, l.received, l.now
	}
	own := l.self.leaderPenalty()
	stuck := l.now.Sub(t.progressAt) > stuckTimeouts*l.election+t.queueing
	lacksSpace := l.needsLowVoter()
	if !l.needsSlowVoter() {
		t.fastAt = l.now
	}
	// One stall counts as stuck before this, although its peak is reported after its end.
	slow := l.now.Sub(t.fastAt) > (stuckTimeouts+2*peakTimeouts)*l.election
	troubled := own > avoids || stuck || lacksSpace || slow
	t.transferred = t.transferred && troubled
	wantsOut := troubled || own == avoids && l.successor(l.isPreferred) != nil
	m := move{peerProbe: wantsOut}
	if !wantsOut || l.transferring {
		return t, m
	}

	to := l.successor(func(f *follower) bool { return l.improves(f) != "" })
	markNoneBetter.HitIf(to == nil && own != avoids)
	recent := l.now.Sub(t.transfers.at) < retryTimeouts*l.election
	failed := own > avoids && t.transferred && to != nil && recent
	stuck = stuck || lacksSpace && l.anyReports(otherQuorumHasSpace) ||
		slow && l.anyReports(otherQuorumIsFast)
	switch {
	case failed && l.anyReports(otherQuorum):
		m = move{stepDown: true, reason: reasonFailed}
	case stuck && t.stepDowns.due(l.now) && l.anyReports(otherQuorum):
		m = move{stepDown: true, reason: reasonStuck}
		t.stepDowns.record(l.now, l.election)
	case to != nil && (t.transfers.due(l.now) || own == failing && !recent):
		m.transferTo, m.reason = to.id, l.improves(to)
		t.transfers.record(l.now, l.election)
		t.transferred = true
	}
	return t, m
}

// improves returns why a follower would lead better than the leader, or "".
func (l *leadership) improves(f *follower) (reason string) {
	own := l.self.leaderPenalty()
	// A distant leader is full because its late followers count as working, so it must leave.
	relieves := l.self.cause == DiskFull && f.flags.has(otherQuorum) &&
		f.isLateBy(l.silence, l.election)
	switch {
	case f.cause != Healthy && !relieves:
	case l.self.cause == WALStalled:
		// An entry that only the follower has on disk proves that its disk works.
		if f.match > l.self.match && 2*f.walLatency < l.self.walLatency {
			return reasonStalled
		}
	case !f.inTerm || f.leaderPenalty() >= own || own != failing && !l.hasFastDisk(f):
	case own == impaired && !l.self.flags.has(lowOnDisk):
		if 2*f.slowRead < l.self.slowRead {
			return reasonStalled
		}
	case own > avoids:
		return reasonImpaired
	case l.isPreferred(f) && f.flags.has(probed) &&
		f.quorumRTT < max(l.election/10, l.self.quorumRTT*3/2):
		return reasonAvoids // the follower reaches a quorum, and about as fast
	}
	return ""
}

// isPreferred reports whether a follower is worth leaving a working leader for.
func (l *leadership) isPreferred(f *follower) bool {
	return f.fresh && f.leaderPenalty() == noPenalty && f.slowRead == 0 &&
		f.healthyFor >= stableTimeouts*l.election
}

// bestSuccessor returns the best follower to lead after the leader stops or is removed, or 0.
func (l *leadership) bestSuccessor() port.MemberID {
	if f := l.successor(func(f *follower) bool {
		return f.cause == Healthy && l.hasFastDisk(f)
	}); f != nil {
		return f.id
	}
	if len(l.followers) > 0 && l.followers[0].responds {
		return l.followers[0].id
	}
	return 0
}

// successor returns the first eligible follower with the least handicap, or nil.
func (l *leadership) successor(eligible func(*follower) bool) (best *follower) {
	for i := range l.followers {
		f := &l.followers[i]
		if f.responds && (best == nil || f.leaderPenalty() < best.leaderPenalty()) && eligible(f) {
			best = f
		}
	}
	return best
}

func (l *leadership) hasFastDisk(f *follower) bool {
	return f.walLatency <= max(l.election/2, l.self.walLatency)
}

// needsSlowVoter reports that each quorum that the leader hears has a WAL that has recently
// stalled, and that it misses a voter that another leader may reach.
func (l *leadership) needsSlowVoter() bool {
	voters, heard, fast := 0, 0, 0
	count := func(f *follower, fresh bool) {
		voters++
		if fresh {
			heard++
		}
		if fresh && f.walLatency < l.election {
			fast++
		}
	}
	count(&l.self, true)
	for i := range l.followers {
		if f := &l.followers[i]; f.voter {
			count(f, f.fresh)
		}
	}
	return fast <= voters/2 && heard > voters/2 && heard < voters
}

// needsLowVoter reports that the leader commits only under the NOSPACE alarm, and misses a voter
// that another leader may reach. If it hears all, no other would do better.
func (l *leadership) needsLowVoter() bool {
	return !l.quorumHasSpace &&
		l.any(func(f *follower) bool { return f.voter && f.flags.has(lowOnDisk) }) &&
		slices.ContainsFunc(l.followers, func(f follower) bool { return f.voter && !f.fresh })
}

// any reports whether a follower that was heard recently matches.
func (l *leadership) any(match func(*follower) bool) bool {
	for i := range l.followers {
		if l.followers[i].fresh && match(&l.followers[i]) {
			return true
		}
	}
	return false
}

func (l *leadership) anyReports(flag flags) bool {
	return l.any(func(f *follower) bool { return f.flags.has(flag) })
}

// backoff spaces attempts by a pause that doubles. at is the time of the last one.
type backoff struct {
	at    port.Instant
	pause time.Duration
}

func (b *backoff) due(now port.Instant) bool { return now.Sub(b.at) >= b.pause }

func (b *backoff) record(now port.Instant, electionTimeout time.Duration) {
	if now.Sub(b.at) > b.pause+quietTimeouts*electionTimeout {
		b.pause = 0
	}
	b.pause = min(max(2*b.pause, minBackoff*electionTimeout), maxBackoff*electionTimeout)
	b.at = now
}
