package serve

import (
	"time"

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

// redirectTimes holds, by digest, until when a call counts as a retry. A collision only delays a
// redirect.
type redirectTimes [4096]port.Instant

// maxEndpoints is how many unhealthy members may delay a call before it comes back.
const maxEndpoints = 7

// backoff returns for how long a redirect is delayed. A first attempt is not, so a client with a
// healthy endpoint loses only a round trip.
//
// A call that comes back may have no such endpoint. clientv3 makes 100 attempts, nearly without a
// pause, and they must last until its deadline, as a waiting call would have.
func (c *Call) backoff(digest uint32) time.Duration {
	k := c.carrier
	now := k.Host.Now()
	delay := k.ElectionTimeout
	if left := c.TimeLeft(); left > 0 {
		delay = min(max(left/24, delay/16), delay)
	}
	k.Host.Lock()
	defer k.Host.Unlock()
	if k.redirects == nil {
		k.redirects = new(redirectTimes)
	}
	until := &k.redirects[int(digest%uint32(len(k.redirects)))]
	retry := now < *until
	*until = max(*until, now.Add(maxEndpoints*delay+k.ElectionTimeout))
	if !retry {
		return 0
	}
	return delay
}
