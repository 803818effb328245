package serve

import (
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// TimeLeft implements call.Context.
func (c *Call) TimeLeft() time.Duration { return c.link.TimeLeft() }

// redirect is a call that an unhealthy member has redirected.
type redirect struct{ at, deadline port.Instant }

// maxRedirects bounds the calls that are remembered. Forgetting one only makes its next attempt
// count as a first one.
const maxRedirects = 1 << 16

// maxEndpoints is how many unhealthy members may delay a call before it comes back.
const maxEndpoints = 7

// backoff returns how long to delay the call, and the error that then ends it. Without an error,
// the health check is repeated. A first attempt is redirected at once, so a client with a healthy
// endpoint loses only a round trip.
//
// A call that comes back may have no such endpoint. A member that can meet the deadline then serves
// it. Any other delays it: clientv3 makes 100 attempts, nearly without a pause, and they must last
// until its deadline, as a waiting call would.
func (c *Call) backoff(need call.Need) (time.Duration, error) {
	runtime := c.runtime
	now, delay := runtime.Host.Now(), runtime.ElectionTimeout
	var deadline port.Instant
	if remaining := c.TimeLeft(); remaining > 0 {
		deadline = now.Add(remaining)
		delay = min(max(remaining/24, delay/16), delay)
	}
	runtime.Host.Lock()
	defer runtime.Host.Unlock()
	runtime.trimRedirects()
	// A retry keeps its deadline. That of a new call with an equal request advances with the time.
	// Calls with distant deadlines get their own keys, or each would make the other's retries new.
	key := need.Digest + uint32(time.Duration(deadline)/runtime.ElectionTimeout)
	last := runtime.redirects[key]
	elapsed := now.Sub(last.at)
	first := last.at == 0 || elapsed > (maxEndpoints+1)*runtime.ElectionTimeout ||
		deadline.Sub(last.deadline) > elapsed/2
	if first {
		runtime.redirects[key] = redirect{now, deadline}
		return 0, core.ErrNotProposable
	}
	if deadline != 0 {
		runtime.redirects[key] = redirect{now, last.deadline}
	}
	if need.MeetsDeadline {
		return 0, nil
	}
	return delay, nil
}

// sinceFirstRefusal records a refusal, and returns the time since the first with the same digest.
func (ca *Runtime) sinceFirstRefusal(digest uint32) time.Duration {
	now := ca.Host.Now()
	ca.Host.Lock()
	defer ca.Host.Unlock()
	ca.trimRedirects()
	if _, known := ca.redirects[digest]; !known {
		ca.redirects[digest] = redirect{at: now}
	}
	return now.Sub(ca.redirects[digest].at)
}

// trimRedirects makes space for one more entry. The caller holds the host's lock.
func (ca *Runtime) trimRedirects() {
	if ca.redirects == nil || len(ca.redirects) >= maxRedirects {
		ca.redirects = map[uint32]redirect{}
	}
}
