package plan

import (
	"strconv"
	"time"
)

// RestName names the choice that holds the random state for an event's unnamed draws.
const RestName = "chance"

// Client returns the number of the event's client.
func (e *Event) Client() int {
	n, err := strconv.Atoi(e.Value("who"))
	if err != nil || n < 0 {
		return 0
	}
	return min(n, maxClients-1)
}

// maxClients limits the clients of a plan.
const maxClients = 1000

// Time returns a choice as a duration, or fallback.
func (e *Event) Time(name string, fallback time.Duration) time.Duration {
	if d, err := time.ParseDuration(e.Value(name)); err == nil {
		return d
	}
	return fallback
}
