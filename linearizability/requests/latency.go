package requests

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/linearizability/observed"
)

// Wait is a client's wait for the response to any call. SentAt is when it sent the request. Times
// are true times, in nanoseconds.
type Wait struct {
	Description string // describes the call
	SentAt      int64
	EndedAt     int64 // when the response arrived, or the client gave up
	Responded   bool  // a response arrived
	Err         error // the response's error, or nil
}

// CheckLatency checks bounded latency. In a fault-free period, each call gets a response within the
// bound, and none fails with a timeout or for lack of a leader. At other times, timeouts are
// allowed. Do not pass calls that wait for other clients, such as Lock.
func CheckLatency(
	waits []Wait, faultFree observed.FaultFreePeriod,
) *observed.Violation {
	for _, w := range waits {
		deadline, ok := faultFree.Deadline(w.SentAt)
		if !ok || w.SentAt < faultFree.From {
			continue
		}
		switch {
		case w.EndedAt > deadline:
			return observed.NewViolation("without faults, a response comes soon", nil, "%s was called at %s, and had no response by %s",
				w.Description, observed.FormatTime(w.SentAt), observed.FormatTime(deadline)).WithSubject(observed.Subject{From: uint64(w.SentAt), Until: uint64(deadline)})
		case w.Responded && isAvailabilityError(w.Err):
			return observed.NewViolation("without faults, a response comes soon", nil, "%s was called at %s, and failed at %s: %v",
				w.Description, observed.FormatTime(w.SentAt), observed.FormatTime(w.EndedAt), w.Err).WithSubject(observed.Subject{From: uint64(w.SentAt), Until: uint64(w.EndedAt)})
		}
	}
	return nil
}

// isAvailabilityError reports whether err is about the cluster rather than the request.
func isAvailabilityError(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Aborted, codes.Internal:
		return true
	}
	return false
}
