package plan

import (
	"strconv"
	"time"
)

// RestName is what a plan calls the beginning of the source that rest returns.
const RestName = "chance"

// Client is the number of the client that an event is about.
func (e *Event) Client() int {
	n, err := strconv.Atoi(e.Value("who"))
	if err != nil || n < 0 {
		return 0
	}
	return min(n, maxClients-1)
}

// maxClients bounds the clients of a plan.
const maxClients = 1000

// Time is a choice that is a time.
func (e *Event) Time(name string, fallback time.Duration) time.Duration {
	if d, err := time.ParseDuration(e.Value(name)); err == nil {
		return d
	}
	return fallback
}
