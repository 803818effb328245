package serve

import (
	"time"

	"github.com/detcd/detcd/node/call"
)

// TimeLeft implements call.Timed.
func (c *Call) TimeLeft() time.Duration {
	if timed, ok := c.link.(call.Timed); ok {
		return timed.TimeLeft()
	}
	return 0
}

// backoff returns for how long a redirect is delayed. clientv3 makes 100 attempts, nearly without
// a pause. If it has no healthy endpoint, they must last until its deadline, as a waiting call
// would have. Yet most of the deadline must remain for a client that has one.
func (c *Call) backoff() time.Duration {
	longest := c.carrier.ElectionTimeout
	if left := c.TimeLeft(); left > 0 {
		return min(max(left/32, longest/16), longest)
	}
	return longest
}
