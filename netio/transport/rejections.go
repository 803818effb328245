package transport

import (
	"fmt"
	"net"
	"sync"

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
)

// rejectedPeerError describes a rejected handshake.
type rejectedPeerError struct {
	from    port.MemberID
	cluster uint64
	verdict links.Verdict
}

// Error names the dialer and the verdict.
func (e *rejectedPeerError) Error() string {
	return fmt.Sprintf("member %x of cluster %x: %v", uint64(e.from), e.cluster, e.verdict)
}

// maxLoggedRejections limits a rejectionSet. A full set is cleared, so rejections may be logged
// again.
const maxLoggedRejections = 1024

// rejectionSet remembers logged rejections, so that each is logged once, not at every attempt.
type rejectionSet struct {
	mu   sync.Mutex
	seen map[string]bool
}

func (s *rejectionSet) init() { s.seen = map[string]bool{} }

// add inserts key, and reports whether it is new.
func (s *rejectionSet) add(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.seen[key] {
		return false
	}
	if len(s.seen) >= maxLoggedRejections {
		clear(s.seen)
	}
	s.seen[key] = true
	return true
}

// rejectionKey identifies a rejection by host and reason. It omits the port, which changes with
// each attempt.
func rejectionKey(conn net.Conn, err error) string {
	host := logging.HostOf(conn.RemoteAddr())
	if e, ok := err.(*rejectedPeerError); ok {
		return host + " " + e.Error()
	}
	return host
}
