package leases

import (
	"github.com/detcd/detcd/linearizability/observed"
)

const invariantNotEarly = "no lease ends early"

// checkNoEarlyExpiry checks that an unrevoked lease lives for at least its TTL after the grant
// request, by any clock within the drift bound. checkRenewals does the same for renewals. A grant
// whose client never learned the lease id cannot be checked.
func (ch *checker) checkNoEarlyExpiry(lt lifetime) *observed.Violation {
	end := ch.endTime(lt)
	if end == Forever || ch.mayBeRevoked(lt, end) {
		return nil
	}
	for _, r := range ch.recordsByID[lt.id] {
		if !ch.grantMatches(r, lt) {
			continue
		}
		if deadline := r.Grant.SentAt + ch.bounds.MinTrueDuration(lt.ttl); end < deadline {
			return ch.violation(lt, invariantNotEarly, "it was requested at %s, so it had to live until %s", observed.FormatTime(r.Grant.SentAt), observed.FormatTime(deadline))
		}
	}
	return nil
}

// grantMatches reports whether a record's grant may have started lt.
func (ch *checker) grantMatches(r *Record, lt lifetime) bool {
	if r.Index > 0 {
		return ch.isAt(lt.grantPos, r.Index, r.Position)
	}
	grantedAt := ch.committedLog.AppliedAt(lt.grantPos).Time
	return r.Grant.Outcome != observed.Rejected && r.Grant.SentAt <= grantedAt && grantedAt <= r.Grant.Until
}

// checkRenewals checks that a lease with an acknowledged renewal existed, and lives for at least
// its TTL after the renewal request. No renewal may report a lease as missing while it is
// guaranteed to live.
func (ch *checker) checkRenewals(r *Record) *observed.Violation {
	for _, a := range r.Renewals {
		v := ch.checkNotFound(r, a.TimedCall)
		if a.Outcome == observed.Succeeded {
			v = ch.checkSurvives(r.ID, a, a.TTL)
		}
		if v != nil {
			return v
		}
	}
	return nil
}

// checkTimeToLive checks TimeToLive responses. The granted TTL must be right, and the lease must
// live for the reported time, less one second for rounding.
func (ch *checker) checkTimeToLive(r *Record) *observed.Violation {
	for _, a := range r.TimeToLives {
		v := ch.checkNotFound(r, a.TimedCall)
		if a.Outcome == observed.Succeeded {
			v = ch.checkSurvives(r.ID, a, max(a.Remaining-1, 0))
			if a.Remaining < 0 || a.Remaining > a.TTL {
				v = observed.NewViolation(invariantNotEarly, nil, "lease %x was reported at %s to have %d s left of %d s", r.ID, observed.FormatTime(a.Until), a.Remaining, a.TTL).
					WithSubject(subject(r.ID, a.SentAt, a.Until))
			}
		}
		if v != nil {
			return v
		}
	}
	return nil
}

// checkSurvives checks that some lifetime of the lease fits a response: it has that TTL, and lasts
// the given seconds after the request.
func (ch *checker) checkSurvives(id int64, a TTLCall, seconds int64) *observed.Violation {
	deadline := a.SentAt + ch.bounds.MinTrueDuration(seconds)
	var tooShort *lifetime
	for i := range ch.lifetimes {
		lt := &ch.lifetimes[i]
		end := ch.endTime(*lt)
		if lt.id != id || lt.ttl != a.TTL || ch.committedLog.AppliedAt(lt.grantPos).Time > a.Until || end < a.SentAt {
			continue
		}
		if end == Forever || ch.mayBeRevoked(*lt, end) || end >= deadline {
			return nil
		}
		tooShort = lt
	}
	if tooShort == nil {
		return observed.NewViolation(invariantNotEarly, nil, "lease %x with TTL %d s was reported alive between %s and %s, but did not exist",
			id, a.TTL, observed.FormatTime(a.SentAt), observed.FormatTime(a.Until)).WithSubject(subject(id, a.SentAt, a.Until))
	}
	return ch.violation(*tooShort, invariantNotEarly, "by the response at %s to a request at %s, it had to live until %s", observed.FormatTime(a.Until),
		observed.FormatTime(a.SentAt), observed.FormatTime(deadline))
}

// checkNotFound checks that a lease reported as missing was revoked, or had outlived the TTL of its
// grant and of all renewals acknowledged earlier.
func (ch *checker) checkNotFound(r *Record, notFound TimedCall) *observed.Violation {
	if notFound.Outcome != observed.Rejected {
		return nil
	}
	extensions := []TimedCall{r.Grant}
	for _, a := range r.Renewals {
		extensions = append(extensions, a.TimedCall)
	}
	for _, lt := range ch.lifetimes {
		if lt.id != r.ID || ch.committedLog.AppliedAt(lt.grantPos).Time > notFound.SentAt || ch.endTime(lt) <= notFound.Until || !ch.grantMatches(r, lt) ||
			ch.revokeRequested(r.ID, notFound.Until) {
			continue
		}
		for _, a := range extensions {
			deadline := a.SentAt + ch.bounds.MinTrueDuration(lt.ttl)
			if a.Outcome == observed.Succeeded && a.Until < notFound.SentAt && notFound.Until < deadline {
				return ch.violation(lt, invariantNotEarly, "after the grant or renewal at %s it had to live until %s, but was not found at %s",
					observed.FormatTime(a.SentAt), observed.FormatTime(deadline), observed.FormatTime(notFound.Until)).WithSubject(subject(r.ID, notFound.SentAt, notFound.Until))
			}
		}
	}
	return nil
}

// revokeRequested reports whether a client had requested a lease's revocation by a time.
func (ch *checker) revokeRequested(id, deadline int64) bool {
	for _, r := range ch.recordsByID[id] {
		for _, a := range r.Revokes {
			if a.SentAt <= deadline {
				return true
			}
		}
	}
	return false
}
