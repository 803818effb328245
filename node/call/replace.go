package call

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/internal/identity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Replacement is what a member asks for whose data is lost or damaged: that a new member takes its place.
type Replacement struct {
	// Old is the member that can't come back. Its id is never used again.
	Old port.MemberID
	// PeerURLs are where the new member will be reached: most often where the old one was.
	PeerURLs []string
	// Again says that this was asked before, and that the outcome is unknown. Else a member that is gone already was removed by somebody else, and is not let in again.
	Again bool
	// Strict is Limits.StrictReconfig.
	Strict bool
	// Recorded asks for the repair of format 13, which needs no Again. The fields below are part
	// of it.
	Recorded bool
	// HasData reports that the old member's disk may hold entries of the history History.
	HasData bool
	History uint64
}

// ErrOtherHistory refuses to replace a member whose data the cluster does not have.
var ErrOtherHistory = errors.New("this member's data and the cluster's are of different histories")

// ErrNoRepairRecords refuses Replacement.Recorded in a cluster before format 13.
var ErrNoRepairRecords = errors.New("the cluster's format version does not record repairs")

// ErrUntouched ends the text of a refusal that has certainly changed nothing. Who asks again after
// it does so as for the first time.
var ErrUntouched = errors.New("no member was removed")

// ErrRemovedBefore refuses to replace a member that was removed from its cluster: somebody did not want it there any more.
var ErrRemovedBefore = errors.New("this member was removed from its cluster before its data was found to be lost")

// Replace gives a new member the place of one that cannot come back. The old member itself asks for
// that, over the peer network. A repeated request has no further effect.
//
// It is called in one of m's turns, and done is called in the same turn or in a later one.
func Replace(m Replica, r Replacement, done func(error)) {
	m.Linearize(node.Rank{First: true, Local: true}, func(v *statemachine.View, err error) {
		if err != nil {
			done(fmt.Errorf("%w; %w", err, ErrUntouched))
			return
		}
		defer v.Release()
		remains := identity.Remains{
			HasData: r.HasData || !r.Recorded, // an older build has no history id
			History: identity.HistoryID(r.History),
		}
		switch {
		case !identity.MayReplace(identity.HistoryID(m.Status().HistoryID), remains):
			done(ErrOtherHistory)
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
	c := statemachine.MemberChange{
		Kind: statemachine.Replace,
		Member: statemachine.MemberInfo{
			PeerURLs: slices.Sorted(slices.Values(r.PeerURLs)),
			Replaces: uint64(r.Old),
		},
		By: statemachine.Itself,
	}
	m.ChangeMembers(node.Change{MemberChange: c}, func(_ node.Applied, err error) {
		switch {
		case errors.Is(err, rpctypes.ErrGRPCMemberNotFound):
			err = ErrRemovedBefore
		case err != nil:
			err = fmt.Errorf("replace member %x: %w", uint64(r.Old), err)
		}
		done(err)
	})
}
