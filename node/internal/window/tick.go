package window

import (
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// Tick fails the requests that have timed out. It then resends the batches that may have been lost,
// or could not be sent.
func (w *Window[Q, A, L]) Tick(now port.Instant) {
	w.looping++
	for _, f := range w.flights {
		w.expire(now, f)
	}
	for c := range w.queues {
		late := w.queues[c].cut(now.Add(-w.options.Timeout))
		if len(late) > 0 {
			w.failRequests(late, w.carrier.TimeoutError(late[0].Start, nil))
		}
	}
	for _, f := range w.flights {
		if !f.over && !f.landed && w.due(now, f) {
			f.wait = w.nextWait(f)
			w.retried++
			w.send(now, f)
		}
	}
	w.looping--
	w.sweep()
}

// Expired reports whether a request has timed out.
func (w *Window[Q, A, L]) Expired(now port.Instant, r Request[Q, A]) bool {
	return now.Sub(r.Start) >= w.options.Timeout
}

// due reports whether it is time to resend a batch.
func (w *Window[Q, A, L]) due(now port.Instant, f *Batch[Q, A, L]) bool {
	if !f.sent {
		return now.Sub(f.tried) >= w.options.RetryUnsent
	}
	return now.Sub(f.tried) >= f.wait && w.carrier.MayBeLost()
}

// nextWait returns a batch's retry interval after the next attempt.
func (w *Window[Q, A, L]) nextWait(f *Batch[Q, A, L]) time.Duration {
	if f.sent && w.options.Backoff {
		return 2 * f.wait
	}
	return f.wait
}

var (
	markPartlyLate = mark.Rare("of the requests that travel together only some have " +
		"waited too long")
	markLandedLate = mark.Rare("a request times out whose answer is there, and waits for the " +
		"state to reach it")
)

// expire fails the requests of a batch that have timed out.
func (w *Window[Q, A, L]) expire(now port.Instant, f *Batch[Q, A, L]) {
	if f.over || !w.Expired(now, f.requests[0]) {
		return
	}
	markLandedLate.HitIf(f.landed)
	if !w.options.ExpireIndividually {
		w.Fail(f, w.carrier.TimeoutError(f.requests[0].Start, f))
		return
	}
	f.requests = w.expireFrom(now, f.requests, f)
	if len(f.requests) == 0 {
		w.end(f)
	} else {
		markPartlyLate.Hit()
	}
}

// expireFrom fails the leading requests of list that have timed out, and returns the rest. It
// assumes that list is in the order of arrival.
func (w *Window[Q, A, L]) expireFrom(
	now port.Instant, list []Request[Q, A], f *Batch[Q, A, L],
) []Request[Q, A] {
	n := 0
	for n < len(list) && w.Expired(now, list[n]) {
		n++
	}
	if n > 0 {
		w.failRequests(list[:n:n], w.carrier.TimeoutError(list[0].Start, f))
	}
	if n == len(list) {
		return nil
	}
	return list[n:]
}
