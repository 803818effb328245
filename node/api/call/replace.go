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
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Replacement is the request of a member with lost or damaged data to be replaced by a new member.
type Replacement struct {
	// Old is the member to replace. Its id is never reused.
	Old port.MemberID
	// PeerURLs are the new member's, usually the same as the old one's.
	PeerURLs []string
	// IsRetry marks a retry after an unknown outcome. Without it, a missing member counts as
	// deliberately removed, and is not replaced.
	IsRetry bool
	// Strict is Limits.StrictReconfig.
	Strict bool
	// Recorded requests the repair of data format 13, which the replicated state records. It needs
	// no IsRetry. The fields below belong to it.
	Recorded bool
	// HasData reports that the old member's disk may hold entries of the history History.
	HasData bool
	History uint64
}

// ErrOtherClusterHistory refuses to replace a member whose data the cluster does not have.
var ErrOtherClusterHistory = errors.New("this member's data and the cluster's are of different histories")

// ErrNoRepairRecords refuses Replacement.Recorded in a cluster before data format 13.
var ErrNoRepairRecords = errors.New("the cluster's format version does not record repairs")

// ErrNoMemberRemoved ends the text of a refusal that has certainly changed nothing. A retry after it does
// not count for Replacement.IsRetry.
var ErrNoMemberRemoved = errors.New("no member was removed")

// ErrRemovedBefore refuses to replace a member that was deliberately removed from its cluster.
var ErrRemovedBefore = errors.New("this member was removed from its cluster before its data was found to be lost")

// Replace replaces a member that has lost its data. The old member itself requests it, over the
// peer network. A repeated request has no further effect.
//
// Replace runs on the event loop, and calls done in the same turn or a later one.
func Replace(m Replica, r Replacement, done func(error)) {
	m.Linearize(core.Priority{Urgent: true, Local: true}, func(v *statemachine.View, err error) {
		if err != nil {
			done(fmt.Errorf("%w; %w", err, ErrNoMemberRemoved))
			return
		}
		defer v.Release()
		remains := identity.DiskContents{
			HasData: r.HasData || !r.Recorded, // an older build has no history id
			History: identity.HistoryID(r.History),
		}
		switch {
		case !identity.MayReplace(identity.HistoryID(m.Status().HistoryID), remains):
			done(ErrOtherClusterHistory)
		case !r.Recorded:
			r.removeAndAdd(m, v, done)
		case v.Format() < format.Admission:
			done(ErrNoRepairRecords)
		default:
			r.replace(m, done)
		}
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
