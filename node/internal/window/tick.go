package window

import (
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// Tick fails the requests that have timed out. It then resends the batches that may have been lost,
// or could not be sent.
func (w *Window[Q, A, S]) Tick(now port.Instant) {
	w.iterating++
	for _, b := range w.batches {
		w.expire(now, b)
	}
	for c := range w.queues {
		expired := w.queues[c].removeUpTo(now.Add(-w.options.Timeout))
		if len(expired) > 0 {
			w.failRequests(expired, w.sender.TimeoutError(expired[0].Start, nil))
		}
	}
	for _, b := range w.batches {
		if !b.finished && !b.parked && w.retryDue(now, b) {
			b.retryAfter = w.nextRetryAfter(b)
			w.retries++
			w.send(now, b)
		}
	}
	w.iterating--
	w.sweep()
}

// Expired reports whether a request has timed out.
func (w *Window[Q, A, S]) Expired(now port.Instant, r Request[Q, A]) bool {
	return now.Sub(r.Start) >= w.options.Timeout
}

// retryDue reports whether it is time to resend a batch.
func (w *Window[Q, A, S]) retryDue(now port.Instant, b *Batch[Q, A, S]) bool {
	if !b.sent {
		return now.Sub(b.lastAttempt) >= w.options.RetryUnsent
	}
	return now.Sub(b.lastAttempt) >= b.retryAfter && w.sender.MayBeLost()
}

// nextRetryAfter returns a batch's retry interval after the next attempt.
func (w *Window[Q, A, S]) nextRetryAfter(b *Batch[Q, A, S]) time.Duration {
	if b.sent && w.options.Backoff {
		return 2 * b.retryAfter
	}
	return b.retryAfter
}

var (
	markPartlyExpired = mark.Rare("of the requests that travel together only some have " +
		"waited too long")
	markParkedExpired = mark.Rare("a request times out whose answer is there, and waits for the " +
		"state to reach it")
)

// expire fails the requests of a batch that have timed out.
func (w *Window[Q, A, S]) expire(now port.Instant, b *Batch[Q, A, S]) {
	if b.finished || !w.Expired(now, b.requests[0]) {
		return
	}
	markParkedExpired.HitIf(b.parked)
	if !w.options.ExpireIndividually {
		w.Fail(b, w.sender.TimeoutError(b.requests[0].Start, b))
		return
	}
	b.requests = w.expirePrefix(now, b.requests, b)
	if len(b.requests) == 0 {
		w.end(b)
	} else {
		markPartlyExpired.Hit()
	}
}

// expirePrefix fails the leading requests of list that have timed out, and returns the rest. It
// assumes that list is in the order of arrival.
func (w *Window[Q, A, S]) expirePrefix(
	now port.Instant, list []Request[Q, A], b *Batch[Q, A, S],
) []Request[Q, A] {
	n := 0
	for n < len(list) && w.Expired(now, list[n]) {
		n++
	}
	if n > 0 {
		w.failRequests(list[:n:n], w.sender.TimeoutError(list[0].Start, b))
	}
	if n == len(list) {
		return nil
	}
	return list[n:]
}
