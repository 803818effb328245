package logging

import (
	"errors"
	"net"
	"sync"
	"time"
)

const (
	// maxKinds bounds how many kinds of lines a Rarely tells apart at a time.
	maxKinds = 1024
	// failurePrefixBytes is how much of a failure's text tells kinds apart: the rest may be what a stranger made up.
	failurePrefixBytes = 64
	// clipBytes is how much of a stranger's word a line shows: more than the longest name of a host.
	clipBytes = 256
	// maxInterval bounds the pause between two lines of a kind that goes on and on.
	maxInterval = time.Minute
)

// Rarely thins out lines that strangers can cause as often as they like. It may be used by several goroutines.
type Rarely struct {
	interval time.Duration

	mu    sync.Mutex
	kinds map[string]limitState
}

// limitState is one kind of line: when it may come again, how long a pause that ends, and how many were left out since the last one.
type limitState struct {
	nextAllowed time.Time
	interval    time.Duration
	suppressed  int
}

// NewRarely lets one line of each kind through in an interval. While lines of a kind keep coming, the interval doubles, up to a minute.
func NewRarely(interval time.Duration) *Rarely {
	return &Rarely{interval: interval, kinds: map[string]limitState{}}
}

// AllowFailure is Allow for lines about connections that failed: what failed alike, from the same host, is of one kind, whatever its port.
func (r *Rarely) AllowFailure(conn net.Conn, err error) (suppressed int, ok bool) {
	return r.Allow(failureKind(conn.RemoteAddr(), err))
}

func failureKind(remote net.Addr, err error) string {
	var op *net.OpError
	if errors.As(err, &op) {
		err = op.Err // without the addresses: each connection has a port of its own
	}
	text := err.Error()
	return HostOf(remote) + " " + text[:min(len(text), failurePrefixBytes)]
}

// HostOf is an address without the port.
func HostOf(a net.Addr) string {
	if host, _, err := net.SplitHostPort(a.String()); err == nil {
		return host
	}
	return a.String()
}

// Clip is what a line shows of a stranger's word.
func Clip(text string) string { return text[:min(len(text), clipBytes)] }

// Allow says whether a line of that kind is due, and how many of that kind were left out since the last one.
func (r *Rarely) Allow(kind string) (suppressed int, ok bool) { return r.allow(kind, time.Now()) }

func (r *Rarely) allow(kind string, now time.Time) (suppressed int, ok bool) {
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
		if len(r.kinds) >= maxKinds { // so many kinds at once are themselves too many lines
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
