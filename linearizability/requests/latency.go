package requests

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/linearizability"
)

// Wait is a client's wait for the response to any call. Asked is when it sent the request. Times
// are true times, in nanoseconds.
type Wait struct {
	What   string // describes the call
	Asked  int64
	Ended  int64 // when the response arrived, or the client gave up
	Came   bool  // a response arrived
	Refuse error // the response's error, or nil
}

// CheckPrompt checks bounded latency. In a fault-free period, each call gets a response within the
// bound, and none fails with a timeout or for lack of a leader. At other times, timeouts are
// allowed. Do not pass calls that wait for other clients, such as Lock.
func CheckPrompt(waits []Wait, calm linearizability.Calm) *linearizability.Violation {
	for _, w := range waits {
		deadline, ok := calm.Due(w.Asked)
		if !ok || w.Asked < calm.From {
			continue
		}
		switch {
		case w.Ended > deadline:
			return linearizability.Broken("in calm times an answer comes soon", nil, "%s was called at %s, and had no response by %s",
				w.What, linearizability.Clock(w.Asked), linearizability.Clock(deadline)).About(linearizability.Subject{From: uint64(w.Asked), Until: uint64(deadline)})
		case w.Came && isAvailabilityError(w.Refuse):
			return linearizability.Broken("in calm times an answer comes soon", nil, "%s was called at %s, and failed at %s: %v",
				w.What, linearizability.Clock(w.Asked), linearizability.Clock(w.Ended), w.Refuse).About(linearizability.Subject{From: uint64(w.Asked), Until: uint64(w.Ended)})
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
