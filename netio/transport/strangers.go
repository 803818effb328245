package transport

import (
	"fmt"
	"net"
	"sync"

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/node/links"
	"github.com/detcd/detcd/node/port"
)

// rejectedPeerError says who greeted and was refused.
type rejectedPeerError struct {
	from    port.MemberID
	cluster uint64
	verdict links.Verdict
}

// Error says who was refused, and why.
func (e *rejectedPeerError) Error() string {
	return fmt.Sprintf("member %x of cluster %x: %v", uint64(e.from), e.cluster, e.verdict)
}

// maxLoggedRejections bounds how many strangers are remembered. When there are more, all are forgotten, and may be logged anew.
const maxLoggedRejections = 1024

// rejectionSet remembers who was refused already, so that each is logged once and not at every attempt.
type rejectionSet struct {
	mu   sync.Mutex
	seen map[string]bool
}

func (s *rejectionSet) init() { s.seen = map[string]bool{} }

// add says whether key is new.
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

// rejectionKey names a stranger by its host and by what was wrong. The port is left out: each attempt comes from another one.
func rejectionKey(conn net.Conn, err error) string {
	host := logging.HostOf(conn.RemoteAddr())
	if e, ok := err.(*rejectedPeerError); ok {
		return host + " " + e.Error()
	}
	return host
}
