package shadow

import (
	"cmp"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

const (
	// fixedPromotionTimeout applies if the promote command sends no renewals.
	fixedPromotionTimeout = 5 * time.Minute
	// freezeWindow is how long a renewal permits raising the CORRUPT alarm that freezes the source.
	freezeWindow = 3 * time.Second
)

// deadline tracks, on this leader's clock, when a promotion expires unless the promote command
// renews it.
type deadline struct {
	// phase and renewals are the state at the last observation.
	phase      logentry.Phase
	renewals   uint64
	observedAt port.Instant
	// The alarm may be raised only before freezeBy.
	expiresAt, freezeBy port.Instant
}

func newDeadline(f *statemachine.Following, now port.Instant) deadline {
	return deadline{phase: f.Phase, renewals: f.Promotion.Renewals, freezeBy: now, observedAt: now,
		expiresAt: now.Add(promotionTimeout(f))}
}

func promotionTimeout(f *statemachine.Following) time.Duration {
	return cmp.Or(time.Duration(f.Promotion.DeadlineMs)*time.Millisecond, fixedPromotionTimeout)
}

// observe ignores a renewal after the expiry: it may have waited in a paused process.
func (d *deadline) observe(f *statemachine.Following, now port.Instant) {
	began := f.Phase.Promoting() && !d.phase.Promoting()
	if began || f.Promotion.Renewals != d.renewals && now < d.expiresAt {
		d.expiresAt = now.Add(promotionTimeout(f))
		d.freezeBy = d.expiresAt
		if f.Promotion.DeadlineMs > 0 {
			d.freezeBy = min(d.expiresAt, d.observedAt.Add(freezeWindow))
		}
	}
	if f.Phase == logentry.Freezing && d.phase > logentry.Freezing {
		d.expiresAt = now // in data format 12, this means that the frozen source has changed
		d.freezeBy = now
	}
	d.observedAt = now
	d.phase = f.Phase
	d.renewals = f.Promotion.Renewals
}

// cancelIfExpired is a separate task, as the promotion task may wait minutes for a hash.
func (l *Leader) cancelIfExpired(done func(error)) {
	f := l.state()
	if !f.Phase.Promoting() || f.Phase == logentry.Confirmed || l.Now() < l.deadline.expiresAt {
		done(nil)
		return
	}
	l.cancel(f.Step, "its deadline passed without a renewal by the promote command", done)
}
