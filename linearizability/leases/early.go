package leases

import "github.com/detcd/detcd/linearizability"

const invariantNotEarly = "no lease ends early"

// checkNoEarlyExpiry holds the promise that a lease that nobody revokes lives for its TTL at least after it was asked for, on whichever clock
// within the drift bound that is measured. Renewals have the same promise: see checkRenewals. A grant whose client never learned the
// lease's id can't be judged.
func (l *checker) checkNoEarlyExpiry(lt lifetime) *linearizability.Violation {
	end := l.endTime(lt)
	if end == Forever || l.mayBeRevoked(lt, end) {
		return nil
	}
	for _, r := range l.recordsByID[lt.id] {
		if !l.grantMatches(r, lt) {
			continue
		}
		if deadline := r.Grant.Asked + l.bounds.AtLeast(lt.ttl); end < deadline {
			return l.violation(lt, invariantNotEarly, "asked for at %s, it had to live until %s", linearizability.Clock(r.Grant.Asked), linearizability.Clock(deadline))
		}
	}
	return nil
}

// grantMatches says whether a record's grant is what made a life.
func (l *checker) grantMatches(r *Record, lt lifetime) bool {
	if r.Index > 0 {
		return l.isAt(lt.grantPos, r.Index, r.Position)
	}
	at := l.truth.When(lt.grantPos).Time
	return r.Grant.Outcome != linearizability.Refused && r.Grant.Asked <= at && at <= r.Grant.Until
}

// checkRenewals holds the promise of renewals: a lease whose renewal is acknowledged was there, and lives for its TTL at least after the
// renewal was asked for; and none is said to be gone that was promised to live.
func (l *checker) checkRenewals(r *Record) *linearizability.Violation {
	for _, a := range r.Renewals {
		v := l.checkNotFound(r, a.Act)
		if a.Outcome == linearizability.Answered {
			v = l.checkSurvives(r.ID, a, a.TTL)
		}
		if v != nil {
			return v
		}
	}
	return nil
}

// checkTimeToLive holds the promise of what is said of a lease's time: it is what was granted, and as much of it is left as is said, or a second
// less, as seconds may be rounded.
func (l *checker) checkTimeToLive(r *Record) *linearizability.Violation {
	for _, a := range r.Looks {
		v := l.checkNotFound(r, a.Act)
		if a.Outcome == linearizability.Answered {
			v = l.checkSurvives(r.ID, a, max(a.Remaining-1, 0))
			if a.Remaining < 0 || a.Remaining > a.TTL {
				v = linearizability.Broken(invariantNotEarly, nil, "lease %x was said by %s to have %d s left of %d s", r.ID, linearizability.Clock(a.Until), a.Remaining, a.TTL).
					About(subject(r.ID, a.Asked, a.Until))
			}
		}
		if v != nil {
			return v
		}
	}
	return nil
}

// checkSurvives wants one life of a lease that can be what an answer was about: one with that TTL, which has some seconds to go.
func (l *checker) checkSurvives(id int64, a Answer, seconds int64) *linearizability.Violation {
	deadline := a.Asked + l.bounds.AtLeast(seconds)
	var tooShort *lifetime
	for i := range l.lifetimes {
		lt := &l.lifetimes[i]
		end := l.endTime(*lt)
		if lt.id != id || lt.ttl != a.TTL || l.truth.When(lt.grantPos).Time > a.Until || end < a.Asked {
			continue
		}
		if end == Forever || l.mayBeRevoked(*lt, end) || end >= deadline {
			return nil
		}
		tooShort = lt
	}
	if tooShort == nil {
		return linearizability.Broken(invariantNotEarly, nil, "lease %x of %d s was there, it was said between %s and %s, when there was none",
			id, a.TTL, linearizability.Clock(a.Asked), linearizability.Clock(a.Until)).About(subject(id, a.Asked, a.Until))
	}
	return l.violation(*tooShort, invariantNotEarly, "as was said at %s of the time from %s on, it had to live until %s", linearizability.Clock(a.Until),
		linearizability.Clock(a.Asked), linearizability.Clock(deadline))
}

// checkNotFound wants a lease that a member said was gone to have been past what had been promised of it, or revoked. What had been promised is
// its grant and those renewals that had been acknowledged before.
func (l *checker) checkNotFound(r *Record, notFound Act) *linearizability.Violation {
	if notFound.Outcome != linearizability.Refused {
		return nil
	}
	extensions := []Act{r.Grant}
	for _, a := range r.Renewals {
		extensions = append(extensions, a.Act)
	}
	for _, lt := range l.lifetimes {
		if lt.id != r.ID || l.truth.When(lt.grantPos).Time > notFound.Asked || l.endTime(lt) <= notFound.Until || !l.grantMatches(r, lt) ||
			l.revokeRequested(r.ID, notFound.Until) {
			continue
		}
		for _, a := range extensions {
			deadline := a.Asked + l.bounds.AtLeast(lt.ttl)
			if a.Outcome == linearizability.Answered && a.Until < notFound.Asked && notFound.Until < deadline {
				return l.violation(lt, invariantNotEarly, "asked at %s to live, it had to until %s, but was said to be gone at %s",
					linearizability.Clock(a.Asked), linearizability.Clock(deadline), linearizability.Clock(notFound.Until)).About(subject(r.ID, notFound.Asked, notFound.Until))
			}
		}
	}
	return nil
}

// revokeRequested says whether a client had asked for the end of a lease by a time.
func (l *checker) revokeRequested(id, by int64) bool {
	for _, r := range l.recordsByID[id] {
		for _, a := range r.Revokes {
			if a.Asked <= by {
				return true
			}
		}
	}
	return false
}
