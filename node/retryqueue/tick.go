package retryqueue

import (
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// Tick fails the requests that have timed out. It then resends the batches that may have been lost,
// or could not be sent.
func (w *Queue[Q, A, S]) Tick(now port.Instant) {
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
func (w *Queue[Q, A, S]) Expired(now port.Instant, r Request[Q, A]) bool {
	return now.Sub(r.Start) >= w.options.Timeout
}

// retryDue reports whether it is time to resend a batch.
func (w *Queue[Q, A, S]) retryDue(now port.Instant, b *Batch[Q, A, S]) bool {
	if !b.sent {
		return now.Sub(b.lastAttempt) >= w.options.RetryUnsent
	}
	return now.Sub(b.lastAttempt) >= b.retryAfter && w.sender.MayBeLost()
}

// nextRetryAfter returns a batch's retry interval after the next attempt.
func (w *Queue[Q, A, S]) nextRetryAfter(b *Batch[Q, A, S]) time.Duration {
	if b.sent && w.options.Backoff {
		if w.options.MaxRetry > 0 {
			return min(2*b.retryAfter, w.options.MaxRetry)
		}
		return 2 * b.retryAfter
	}
	return b.retryAfter
}

var (
	markPartlyExpired = mark.Rare("only some requests of a batch time out")
	markParkedExpired = mark.Rare("a request times out in a parked batch")
)

// expire fails the requests of a batch that have timed out. A batch is not in the order of arrival,
// because it may mix clients and classes.
func (w *Queue[Q, A, S]) expire(now port.Instant, b *Batch[Q, A, S]) {
	if b.finished {
		return
	}
	oldest := &b.requests[0]
	for i := range b.requests {
		if b.requests[i].Start < oldest.Start {
			oldest = &b.requests[i]
		}
	}
	if !w.Expired(now, *oldest) {
		return
	}
	markParkedExpired.HitIf(b.parked)
	err := w.sender.TimeoutError(oldest.Start, b)
	w.FailSome(b, func(r Request[Q, A]) bool { return w.Expired(now, r) }, err)
	markPartlyExpired.HitIf(!b.finished)
}
