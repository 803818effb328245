package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check/skips"
)

// AllowedExit is an exemption that lets a member exit or refuse to start. The code that causes the
// failure adds it to Cluster.AllowedExits. A wrong one hides bugs, so sim/check/skips lists them
// all.
type AllowedExit struct {
	// Exemption is the exemption's name in that list.
	Exemption string
	// Applies is called once per failure, and may record it.
	Applies func(s *Replica, err error, starting bool) bool
	// Exited, if not nil, runs instead of the restart once the process has exited.
	Exited func(*Replica)
}

// findAllowedExit returns the AllowedExit for a failure, or nil.
func (s *Replica) findAllowedExit(err error, starting bool) *AllowedExit {
	for _, e := range s.Cluster.AllowedExits {
		if (skips.Exemption{Name: e.Exemption}).If(&s.Cluster.Counts, e.Applies(s, err, starting)) {
			return &e
		}
	}
	return nil
}

// memberRemoved lets a removed member exit permanently.
var memberRemoved = AllowedExit{
	Exemption: skips.Removed.Name,
	Applies: func(s *Replica, err error, starting bool) bool {
		// A first start that failed before it wrote IDENTITY has left a WAL. The next one finds a
		// successor at its address, and rightly refuses that WAL.
		hasSuccessor := starting && !s.Began && errors.Is(err, wal.ErrIdentity)
		if !s.Removed || !hasSuccessor && (starting || !errors.Is(err, membership.ErrRemoved)) {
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
func (s *Replica) mistakenForPredecessor(err error) bool {
	if s.Starts > 0 || !errors.Is(err, membership.ErrBootstrapped) {
		return false
	}
	return slices.ContainsFunc(s.Cluster.Replicas, func(o *Replica) bool {
		return o.Removed && strings.HasPrefix(err.Error(), fmt.Sprintf("member %x ", uint64(o.Peer.ID)))
	})
}

// peersUnavailable lets a member retry a start that needs its identity from peers. A separate
// invariant requires it to join after the faults heal.
var peersUnavailable = AllowedExit{
	Exemption: skips.PeersUnavailable.Name,
	Applies: func(s *Replica, err error, starting bool) bool {
		ok := starting && (errors.Is(err, errStartTimeout) || errors.Is(err, call.ErrRemovedBefore) ||
			memberMismatchPattern.MatchString(err.Error()) || s.mistakenForPredecessor(err))
		if match := initialClusterAdvicePattern.FindStringSubmatch(err.Error()); match != nil && s.Cluster.Healed {
			s.advisedInitialCluster = match[1]
		}
		if ok && s.Cluster.Healed && strings.Contains(err.Error(), "List the other members") {
			s.Flags.JoinExisting = true // see Replica.startFlags
		}
		if ok && s.Removed {
			s.Gone = true
			s.Absent = true
		}
		return ok
	},
}
