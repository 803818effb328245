package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/internal/verdict"
)

// Excuse is a reason for which a member may end, or refuse to start. Whoever brings that about adds
// it to Cluster.Excuses. A wrong one hides bugs, so sim/internal/verdict lists them all.
type Excuse struct {
	// Why is its name in that list.
	Why string
	// Applies is asked once for each failure, and may take note of it.
	Applies func(s *Seat, err error, starting bool) bool
	// Exited, unless nil, takes the place of the next start, once the process has exited.
	Exited func(*Seat)
}

// findExcuse finds the excuse for a failure; nil: there is none.
func (s *Seat) findExcuse(err error, starting bool) *Excuse {
	for _, e := range s.Cluster.Excuses {
		if (verdict.Exemption{Name: e.Why}).If(&s.Cluster.Counts, e.Applies(s, err, starting)) {
			return &e
		}
	}
	return nil
}

// memberRemoved ends a member for good.
var memberRemoved = Excuse{
	Why: verdict.Removed.Name,
	Applies: func(s *Seat, err error, starting bool) bool {
		// A first start that failed before it wrote IDENTITY has left a WAL. The next one finds a
		// successor at its address, and rightly refuses that WAL.
		hasSuccessor := starting && !s.Began && errors.Is(err, wal.ErrIdentity)
		if !s.Removed || !hasSuccessor && (starting || !errors.Is(err, node.ErrRemoved)) {
			return false
		}
		s.Gone, s.Absent = true, true
		return true
	},
}

// memberMismatchPattern is what a start says where the members are not those that it was told of.
var memberMismatchPattern = regexp.MustCompile(`error validating peerURLs|names no other member`)

// initialClusterAdvicePattern is the way out that it names.
var initialClusterAdvicePattern = regexp.MustCompile(`Start with --initial-cluster=(\S+)`)

// mistakenForPredecessor reports whether a new member is refused as the removed one whose address
// it has. With --repair-from-peers it takes a lagging peer's word for that, until one is current.
func (s *Seat) mistakenForPredecessor(err error) bool {
	if s.Starts > 0 || !errors.Is(err, node.ErrBootstrapped) {
		return false
	}
	return slices.ContainsFunc(s.Cluster.Seats, func(o *Seat) bool {
		return o.Removed && strings.HasPrefix(err.Error(), fmt.Sprintf("member %x ", uint64(o.Peer.ID)))
	})
}

// peersUnavailable has a member try again that has to ask others who it is. That it comes in once all is
// well is a promise of its own.
var peersUnavailable = Excuse{
	Why: verdict.PeersUnavailable.Name,
	Applies: func(s *Seat, err error, starting bool) bool {
		ok := starting && (errors.Is(err, errStartTimeout) || errors.Is(err, call.ErrRemovedBefore) ||
			memberMismatchPattern.MatchString(err.Error()) || s.mistakenForPredecessor(err))
		if match := initialClusterAdvicePattern.FindStringSubmatch(err.Error()); match != nil && s.Cluster.Healed {
			s.advisedInitialCluster = match[1]
		}
		if ok && s.Cluster.Healed && strings.Contains(err.Error(), "List the other members") {
			s.Flags.JoinExisting = true // see Seat.flags
		}
		if ok && s.Removed {
			s.Gone, s.Absent = true, true
		}
		return ok
	},
}
