package leases

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// leaderAppliedAt returns when a leader last applied the request at pos, which starts its timer.
func (ch *checker) leaderAppliedAt(pos int) int64 {
	if ch.bounds.LeaderAppliedAt == nil {
		return 0
	}
	return ch.bounds.LeaderAppliedAt(ch.committedLog.Log()[pos].Index)
}

// checkTTLDecreases checks that a reported remaining TTL is at most the TTL minus the time since
// the grant or the last possible renewal. A new leader may restart the TTL and extend it. Seconds
// may be rounded up. Zero is always valid, as an expired lease exists until its revocation commits.
func (ch *checker) checkTTLDecreases(r *Record) *observed.Violation {
	const second = 1_000_000_000
	if ch.bounds.TimerStarts == nil {
		return nil
	}
	for _, a := range r.TimeToLives {
		if a.Outcome != observed.Succeeded || a.TTL >= maxTTL || a.Remaining == 0 {
			continue
		}
		timerStart, extension := int64(0), int64(0)
		for _, lt := range ch.lifetimes {
			if startedAt := ch.committedLog.AppliedAt(lt.grantPos).Time; lt.id == r.ID &&
				startedAt <= a.Until {
				timerStart = max(timerStart, startedAt, min(ch.leaderAppliedAt(lt.grantPos), a.Until))
			}
		}
		for _, record := range ch.recordsByID[r.ID] {
			for _, renewal := range record.Renewals {
				if renewal.Outcome != observed.Rejected && renewal.SentAt <= a.Until {
					timerStart = max(timerStart, min(renewal.Until, a.Until))
				}
			}
		}
		for _, startedAt := range ch.bounds.TimerStarts {
			if startedAt >= timerStart && startedAt <= a.Until { // even in the turn that applied the grant
				timerStart, extension = startedAt, ch.bounds.PromotionExtension
			}
		}
		elapsed := max(0, a.SentAt-timerStart) / 1_000_000 * (1_000_000 - ch.bounds.Drift)
		if maxRemaining := a.TTL*second + extension - elapsed; (a.Remaining-1)*second > maxRemaining {
			return observed.NewViolation("a lease's time runs out", nil, "lease %x with TTL %d s was reported between %s and %s to have %d s left, but was not renewed since %s",
				r.ID, a.TTL, observed.FormatTime(a.SentAt), observed.FormatTime(a.Until), a.Remaining, observed.FormatTime(timerStart)).WithSubject(subject(r.ID, timerStart, a.Until))
		}
	}
	return nil
}
