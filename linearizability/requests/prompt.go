package requests

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/linearizability"
)

// Wait is how long a client waited for the answer to a call, of whatever service. Times are true ones, in nanoseconds.
type Wait struct {
	What   string // the call, for people
	Asked  int64
	Ended  int64 // when the answer came, or the client waited no longer
	Came   bool  // an answer came
	Refuse error // that is what the answer was; nil: success
}

// CheckPrompt holds the promise of bounded time: in a calm time each call is answered within the bound, and no answer is that there was not time enough, or no
// leader. Only then is a time-out no excuse. Calls that wait for other clients, as that for a lock, are not for this check.
func CheckPrompt(waits []Wait, calm linearizability.Calm) *linearizability.Violation {
	for _, w := range waits {
		deadline, ok := calm.Due(w.Asked)
		if !ok || w.Asked < calm.From {
			continue
		}
		switch {
		case w.Ended > deadline:
			return linearizability.Broken("in calm times an answer comes soon", nil, "%s was asked for at %s, and had no answer by %s",
				w.What, linearizability.Clock(w.Asked), linearizability.Clock(deadline)).About(linearizability.Subject{From: uint64(w.Asked), Until: uint64(deadline)})
		case w.Came && isAvailabilityError(w.Refuse):
			return linearizability.Broken("in calm times an answer comes soon", nil, "%s was asked for at %s, and refused at %s: %v",
				w.What, linearizability.Clock(w.Asked), linearizability.Clock(w.Ended), w.Refuse).About(linearizability.Subject{From: uint64(w.Asked), Until: uint64(w.Ended)})
		}
	}
	return nil
}

// isAvailabilityError says whether an error is about the cluster, and not about the request.
func isAvailabilityError(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Aborted, codes.Internal:
		return true
	}
	return false
}
