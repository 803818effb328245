package call

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Replacement is the request of a member with lost or damaged data to be replaced by a new member.
type Replacement struct {
	// Old is the member to replace. Its id is never reused.
	Old port.MemberID
	// PeerURLs are the new member's, usually the same as the old one's.
	PeerURLs []string
	// HasData reports that the old member's disk may hold entries of the history History.
	HasData bool
	History uint64
}

// ErrOtherClusterHistory refuses to replace a member whose data the cluster does not have.
var ErrOtherClusterHistory = errors.New(
	"this member's data and the cluster's are of different histories")

// ErrRemovedBefore refuses to replace a member that was deliberately removed from its cluster.
var ErrRemovedBefore = errors.New("this member was removed from its cluster before its data was found to be lost")

// Replace replaces a member that has lost its data. The old member itself requests it, over the
// peer network. A repeated request has no further effect.
//
// Replace runs on the event loop, and calls done in the same turn or a later one.
func Replace(m Replica, r Replacement, done func(error)) {
	m.Linearize(core.Priority{Urgent: true, Local: true}, func(v *statemachine.View, err error) {
		if err != nil {
			done(err)
			return
		}
		v.Release()
		remains := identity.DiskContents{HasData: r.HasData, History: identity.HistoryID(r.History)}
		if !identity.MayReplace(identity.HistoryID(m.Status().HistoryID), remains) {
			done(ErrOtherClusterHistory)
			return
		}
		r.replace(m, done)
	})
}

// replace makes the repair one membership change, so the state machine decides on it.
func (r *Replacement) replace(m Replica, done func(error)) {
	c := logentry.MemberChange{
		Kind: logentry.Replace,
		Member: logentry.MemberInfo{
			PeerURLs: slices.Sorted(slices.Values(r.PeerURLs)),
			Replaces: uint64(r.Old),
		},
		By: statemachine.MemberCaller,
	}
	m.ChangeMembers(membership.Change{MemberChange: c}, func(_ core.Applied, err error) {
		switch {
		case errors.Is(err, rpctypes.ErrGRPCMemberNotFound):
			err = ErrRemovedBefore
		case err != nil:
			err = fmt.Errorf("replace member %x: %w", uint64(r.Old), err)
		}
		done(err)
	})
}
