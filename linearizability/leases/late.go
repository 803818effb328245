package leases

import "github.com/detcd/detcd/linearizability"

// checkExpiresInTime holds the promise that a lease ends within a bound after the last moment at which it can have been renewed. It can't judge a lease where the
// run ends too early, where the last renewal may take effect at any time, or where no leader lasted long enough.
func (l *checker) checkExpiresInTime(lt lifetime) *linearizability.Violation {
	end := min(l.endTime(lt), l.bounds.Now)
	base := l.truth.When(lt.grantPos).Time
	for _, r := range l.recordsByID[lt.id] {
		for _, a := range r.Renewals {
			if a.Outcome != linearizability.Refused && a.Asked <= end {
				base = max(base, a.Until)
			}
		}
	}
	deadline := l.bounds.expiryDeadline(lt.ttl, base)
	if l.bounds.Expired != nil && l.endTime(lt) != Forever && !l.mayBeRevoked(lt, end) {
		l.bounds.Expired(deadline != Forever)
	}
	if end > deadline {
		return l.violation(lt, "every lease ends", "with nothing to prolong it after %s, it had to be gone by %s", linearizability.Clock(base), linearizability.Clock(deadline)).
			About(subject(lt.id, base, deadline))
	}
	return nil
}

// expiryDeadline is the last true time at which a lease may end that nothing prolongs after base; Forever if no tenure is long enough.
//
// A new leader gives a lease what is left of it, and the time that it adds at its promotion. If that leader does not last, its successor begins with
// as much again, less what checkpoints have noted: one for each interval, in whole seconds, rounded up, as long as more than an interval is
// left.
func (b *Bounds) expiryDeadline(ttl, base int64) int64 {
	if base == Forever {
		return Forever
	}
	const second = 1_000_000_000
	fullTTL := min(ttl, maxTTL) * second
	remaining := fullTTL
	for _, tenure := range b.Tenures {
		if tenure.To <= base {
			continue
		}
		start := max(base, tenure.From+b.maxTrueDuration(b.Promotion))
		if deadline := start + b.maxTrueDuration(remaining) + b.Slack; deadline <= tenure.To {
			return deadline
		}
		checkpointed := false
		for at := max(base, tenure.From) + b.maxTrueDuration(b.Checkpoint); b.Checkpoint > 0 && remaining > b.Checkpoint && at+b.Slack <= tenure.To; at += b.maxTrueDuration(b.Checkpoint) {
			remaining, checkpointed = remaining-b.Checkpoint, true
		}
		if checkpointed {
			remaining = min(fullTTL, remaining+b.Promotion+second)
		}
	}
	return Forever
}
