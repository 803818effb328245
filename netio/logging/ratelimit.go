package logging

import (
	"errors"
	"net"
	"sync"
	"time"
)

const (
	// maxKinds bounds the kinds of lines that a RateLimiter tracks at a time.
	maxKinds = 1024
	// failurePrefixBytes is how much of an error's text defines its kind. The rest may be
	// untrusted.
	failurePrefixBytes = 64
	// clipBytes bounds untrusted text in a line. It exceeds the longest host name.
	clipBytes = 256
	// maxInterval bounds the backoff for a recurring kind of line.
	maxInterval = time.Minute
)

// RateLimiter is a rate limiter for log lines that remote parties can trigger at will. It is safe
// for concurrent use.
type RateLimiter struct {
	interval time.Duration

	mu    sync.Mutex
	kinds map[string]limitState
}

// limitState tracks one kind of line. interval is the wait that ends at nextAllowed, and suppressed
// counts the lines dropped in it.
type limitState struct {
	nextAllowed time.Time
	interval    time.Duration
	suppressed  int
}

// NewRateLimiter returns a limiter that allows one line of each kind per interval. While a kind
// recurs, its interval doubles, up to a minute.
func NewRateLimiter(interval time.Duration) *RateLimiter {
	return &RateLimiter{interval: interval, kinds: map[string]limitState{}}
}

// AllowFailure is Allow for failed connections. The kind is the error and the remote host,
// regardless of the port.
func (r *RateLimiter) AllowFailure(conn net.Conn, err error) (suppressed int, ok bool) {
	return r.Allow(failureKind(conn.RemoteAddr(), err))
}

func failureKind(remote net.Addr, err error) string {
	var op *net.OpError
	if errors.As(err, &op) {
		err = op.Err // drop the addresses: each connection has its own port
	}
	text := err.Error()
	return HostOf(remote) + " " + text[:min(len(text), failurePrefixBytes)]
}

// HostOf returns an address without its port.
func HostOf(a net.Addr) string {
	if host, _, err := net.SplitHostPort(a.String()); err == nil {
		return host
	}
	return a.String()
}

// Truncate truncates untrusted text for logging.
func Truncate(text string) string { return text[:min(len(text), clipBytes)] }

// Allow reports whether a line of this kind may be logged, and how many were suppressed since the
// last one.
func (r *RateLimiter) Allow(kind string) (suppressed int, ok bool) {
	return r.allow(kind, time.Now())
}

func (r *RateLimiter) allow(kind string, now time.Time) (suppressed int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k, known := r.kinds[kind]
	if known && now.Before(k.nextAllowed) {
		k.suppressed++
		r.kinds[kind] = k
		return 0, false
	}
	if !known && len(r.kinds) >= maxKinds {
		for old, k := range r.kinds {
			if !now.Before(k.nextAllowed) {
				delete(r.kinds, old)
			}
		}
		if len(r.kinds) >= maxKinds { // too many kinds at once would flood the log too
			return 0, false
		}
	}
	interval := r.interval
	if known && now.Sub(k.nextAllowed) < k.interval {
		interval = max(interval, min(2*k.interval, maxInterval))
	}
	r.kinds[kind] = limitState{nextAllowed: now.Add(interval), interval: interval}
	return k.suppressed, true
}
