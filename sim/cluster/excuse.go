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

// Excuse is an exemption that lets a member exit or refuse to start. The code that causes the
// failure adds it to Cluster.Excuses. A wrong one hides bugs, so sim/internal/verdict lists them
// all.
type Excuse struct {
	// Why is the exemption's name in that list.
	Why string
	// Applies is called once per failure, and may record it.
	Applies func(s *Seat, err error, starting bool) bool
	// Exited, if not nil, runs instead of the restart once the process has exited.
	Exited func(*Seat)
}

// findExcuse returns the excuse for a failure, or nil.
func (s *Seat) findExcuse(err error, starting bool) *Excuse {
	for _, e := range s.Cluster.Excuses {
		if (verdict.Exemption{Name: e.Why}).If(&s.Cluster.Counts, e.Applies(s, err, starting)) {
			return &e
		}
	}
	return nil
}

// memberRemoved lets a removed member exit permanently.
var memberRemoved = Excuse{
	Why: verdict.Removed.Name,
	Applies: func(s *Seat, err error, starting bool) bool {
		// A first start that failed before it wrote IDENTITY has left a WAL. The next one finds a
		// successor at its address, and rightly refuses that WAL.
		hasSuccessor := starting && !s.Began && errors.Is(err, wal.ErrIdentity)
		if !s.Removed || !hasSuccessor && (starting || !errors.Is(err, node.ErrRemoved)) {
			return false
		}
		s.Gone = true
		s.Absent = true
		return true
	},
}

// memberMismatchPattern matches the startup error for an --initial-cluster that differs from the
// member list.
var memberMismatchPattern = regexp.MustCompile(`error validating peerURLs|names no other member`)

// initialClusterAdvicePattern extracts the value that this error advises.
var initialClusterAdvicePattern = regexp.MustCompile(`Start with --initial-cluster=(\S+)`)

// mistakenForPredecessor reports whether a new member is refused as the removed one whose address
// it has. With --repair-from-peers, a lagging peer can cause that, until an up-to-date peer
// responds.
func (s *Seat) mistakenForPredecessor(err error) bool {
	if s.Starts > 0 || !errors.Is(err, node.ErrBootstrapped) {
		return false
	}
	return slices.ContainsFunc(s.Cluster.Seats, func(o *Seat) bool {
		return o.Removed && strings.HasPrefix(err.Error(), fmt.Sprintf("member %x ", uint64(o.Peer.ID)))
	})
}

// peersUnavailable lets a member retry a start that needs its identity from peers. A separate
// invariant requires it to join after the faults heal.
var peersUnavailable = Excuse{
	Why: verdict.PeersUnavailable.Name,
	Applies: func(s *Seat, err error, starting bool) bool {
		ok := starting && (errors.Is(err, errStartTimeout) || errors.Is(err, call.ErrRemovedBefore) ||
			memberMismatchPattern.MatchString(err.Error()) || s.mistakenForPredecessor(err))
		if match := initialClusterAdvicePattern.FindStringSubmatch(err.Error()); match != nil && s.Cluster.Healed {
			s.advisedInitialCluster = match[1]
		}
		if ok && s.Cluster.Healed && strings.Contains(err.Error(), "List the other members") {
			s.Flags.JoinExisting = true // see Seat.startFlags
		}
		if ok && s.Removed {
			s.Gone = true
			s.Absent = true
		}
		return ok
	},
}
