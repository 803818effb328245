package retryqueue

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// Sender is implemented by the owner of a Window. It packs and sends batches.
type Sender[Q, A, S any] interface {
	// CanJoin reports whether a request fits into a batch that is not empty.
	CanJoin(b *Batch[Q, A, S], r *Request[Q, A]) bool
	// Send sends a batch. It returns false if there is no recipient, and is then called again
	// later. It may finish or fail the batch, in which case its result does not matter.
	Send(b *Batch[Q, A, S]) bool
	// MayBeLost reports whether a batch or its response can be lost in transit. If not, no batch is
	// sent twice to the same recipient.
	MayBeLost() bool
	// TimeoutError returns the error for requests that arrived at start and have timed out. The
	// batch is nil if they were still queued.
	TimeoutError(start port.Instant, b *Batch[Q, A, S]) error
}

// Options configure a Window.
type Options struct {
	// MaxInFlight limits the batches in flight. Requests that arrive meanwhile share the next
	// batches.
	MaxInFlight int
	// MaxSpan limits the numbers of the batches in flight: they differ by less than this. Zero
	// means no limit.
	MaxSpan uint64
	// MaxCost limits the total cost of the batches in flight. Further requests stay queued here,
	// where clients are served round-robin. Downstream, each would wait for all earlier requests.
	// Urgent and InTerm requests are exempt. Zero means no limit.
	MaxCost int
	// MixClasses lets normal requests always join a batch of a higher class.
	MixClasses bool
	// MaxRequests and MaxBytes limit the unanswered requests. Zero means no limit. See Admits.
	MaxRequests, MaxBytes int
	// Timeout is how long a request waits for its response. It then leaves its batch; see Seal.
	Timeout time.Duration
	// Retry is the time after which a batch without a response is resent.
	Retry time.Duration
	// Backoff doubles that time after each retry.
	Backoff bool
	// MaxRetry, if not zero, limits that doubling.
	MaxRetry time.Duration
	// RetryUnsent is the time after which a batch that could not be sent is tried again. Zero means
	// at the next tick.
	RetryUnsent time.Duration
	// NumberedFrom is the number before that of the first batch.
	NumberedFrom int
	// Renumber gives a batch a new number each time it is sent. It is for owners that must ignore a
	// late response to an earlier attempt.
	Renumber bool
}
