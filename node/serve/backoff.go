package serve

import (
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
)

// TimeLeft implements call.Timed.
func (c *Call) TimeLeft() time.Duration {
	if timed, ok := c.link.(call.Timed); ok {
		return timed.TimeLeft()
	}
	return 0
}

// redirectTable holds, by digest, the recent attempts of calls at an unhealthy member. A collision
// only makes a first attempt count as a later one.
type redirectTable [4096]struct {
	attempts int
	expires  port.Instant
}

const (
	// maxEndpoints is how many unhealthy members may delay a call before it comes back.
	maxEndpoints = 7
	// slowAttempts is how often a member that is merely slow redirects a call. clientv3 shares its
	// round robin between calls, so a retry may come back although there are healthy endpoints.
	slowAttempts = 6
)

// backoff returns how long to delay the call, and the error that then ends it. Without an error,
// the health check is repeated. A first attempt is redirected at once, so a client with a healthy
// endpoint loses only a round trip.
//
// A call that keeps coming back has no such endpoint. A member that can meet the deadline then
// serves it. Any other delays it: clientv3 makes 100 attempts, nearly without a pause, and they
// must last until its deadline, as a waiting call would.
func (c *Call) backoff(need call.Need) (time.Duration, error) {
	carrier := c.carrier
	now := carrier.Host.Now()
	delay := carrier.ElectionTimeout
	if remaining := c.TimeLeft(); remaining > 0 {
		delay = min(max(remaining/24, delay/16), delay)
	}
	carrier.Host.Lock()
	defer carrier.Host.Unlock()
	if carrier.redirects == nil {
		carrier.redirects = new(redirectTable)
	}
	r := &carrier.redirects[need.Digest%uint32(len(carrier.redirects))]
	if now >= r.expires {
		r.attempts = 0
	}
	r.attempts++
	r.expires = max(r.expires, now.Add(maxEndpoints*delay+carrier.ElectionTimeout))
	switch {
	case r.attempts == 1, need.InTime && r.attempts <= slowAttempts:
		return 0, node.ErrElsewhere
	case need.InTime:
		r.attempts = 0
		return 0, nil
	}
	return delay, nil
}
