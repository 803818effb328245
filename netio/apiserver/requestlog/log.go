// Package requestlog selects and formats the lines of the request log: who read, wrote or was
// denied what. It copies only the fields that it names, so a new field or error text cannot leak a
// secret.
//
// A Log is safe for concurrent use. A Call belongs to the goroutine that runs the call.
package requestlog

import (
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/logging"
)

// Log is a member's request log. A nil Log is off.
type Log struct {
	// writes and all add calls to the denials, which are always logged.
	writes, all bool
	prefix      []byte
	out         *logging.Requests
}

// New returns the log of a member, or nil if it is off.
func New(c *config.Member) *Log {
	if c.RequestLog == "" {
		return nil
	}
	return &Log{
		writes: c.RequestLog == "writes", all: c.RequestLog == "all",
		prefix: []byte(c.RequestLogPrefix), out: logging.RequestsOf(c.Logger),
	}
}

// Check returns an error if the member's setting is invalid.
func Check(c *config.Member) error {
	switch c.RequestLog {
	case "", "denials", "writes", "all":
		return nil
	}
	return fmt.Errorf("--request-log is %q: use denials, writes or all, or leave it unset",
		c.RequestLog)
}

// Begin returns the record of a new call. user is the name in its certificate, if any. The log must
// be on.
func (l *Log) Begin(method string, remote net.Addr, user string, start time.Time) *Call {
	return &Call{log: l, method: method, remote: remote, certUser: user, start: start}
}

// Deny logs an HTTP request that was denied before it became a call. reason must be a constant.
func (l *Log) Deny(path string, remote net.Addr, user, reason string) {
	if l == nil {
		return
	}
	c := l.Begin(path, remote, user, time.Now())
	c.write(&c.record, c.start, result{code: codes.PermissionDenied, text: reason, denied: true})
}

// Dropped returns the number of lines that an output did not take.
func (l *Log) Dropped() uint64 {
	if l == nil {
		return 0
	}
	return l.out.Dropped()
}

// Flush is logging.Requests.Flush.
func (l *Log) Flush() {
	if l != nil {
		l.out.Flush()
	}
}

func (l *Log) selects(r *request, res result) bool {
	return !r.outsidePrefix && (l.all || res.denied || l.writes && r.writes)
}
