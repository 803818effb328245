package leases

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// checkExpiresInTime checks that a lease expires within a bound after its last possible renewal.
// There is no bound if the run ends too early, if the last renewal may take effect at any time, or
// if no leader lasted long enough.
func (ch *checker) checkExpiresInTime(lt lifetime) *observed.Violation {
	end := min(ch.endTime(lt), ch.bounds.Now)
	lastRenewal := ch.committedLog.AppliedAt(lt.grantPos).Time
	for _, r := range ch.recordsByID[lt.id] {
		for _, a := range r.Renewals {
			if a.Outcome != observed.Rejected && a.SentAt <= end {
				lastRenewal = max(lastRenewal, a.Until)
			}
		}
	}
	deadline := ch.bounds.expiryDeadline(lt.ttl, lastRenewal)
	// An expiry that is prompt even for a steady leader needs no exemption.
	late := end > lastRenewal+ch.bounds.maxTrueDuration(min(lt.ttl, maxTTL)*1e9)+ch.bounds.Slack
	decided := deadline != Forever || lastRenewal == Forever || late
	if ch.bounds.OnExpiry != nil && decided && ch.endTime(lt) != Forever &&
		!ch.mayBeRevoked(lt, end) {
		ch.bounds.OnExpiry(deadline != Forever)
	}
	if end > deadline {
		return ch.violation(lt, "every lease ends", "it was not renewed after %s, so it had to expire by %s", observed.FormatTime(lastRenewal), observed.FormatTime(deadline)).
			WithSubject(subject(lt.id, lastRenewal, deadline))
	}
	return nil
}

// expiryDeadline returns the true time by which a lease must expire if it is not renewed after
// lastRenewal. It returns Forever if no tenure is long enough.
//
// A new leader gives a lease its remaining TTL plus Bounds.PromotionExtension. If that leader does
// not last, its successor starts over, minus the checkpointed time. There is one checkpoint per
// interval while more than an interval remains. It rounds the remaining TTL up to whole seconds.
func (b *Bounds) expiryDeadline(ttl, lastRenewal int64) int64 {
	if lastRenewal == Forever {
		return Forever
	}
	const second = 1_000_000_000
	fullTTL := min(ttl, maxTTL) * second
	remaining := fullTTL
	for _, tenure := range b.Tenures {
		if tenure.To <= lastRenewal {
			continue
		}
		start := max(lastRenewal, tenure.From+b.maxTrueDuration(b.PromotionExtension))
		if deadline := start + b.maxTrueDuration(remaining) + b.Slack; deadline <= tenure.To {
			return deadline
		}
		checkpointed := false
		for checkpointAt := max(lastRenewal, tenure.From) + b.maxTrueDuration(b.CheckpointInterval); b.CheckpointInterval > 0 && remaining > b.CheckpointInterval && checkpointAt+b.Slack <= tenure.To; checkpointAt += b.maxTrueDuration(b.CheckpointInterval) {
			remaining, checkpointed = remaining-b.CheckpointInterval, true
		}
		if checkpointed {
			remaining = min(fullTTL, remaining+b.PromotionExtension+second)
		}
	}
	return Forever
}
