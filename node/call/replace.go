package call

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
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
}

// ErrUntouched ends the text of a refusal that has certainly changed nothing. Who asks again after
// it does so as for the first time.
var ErrUntouched = errors.New("no member was removed")

// ErrRemovedBefore refuses to replace a member that was removed from its cluster: somebody did not want it there any more.
var ErrRemovedBefore = errors.New("this member was removed from its cluster before its data was found to be lost")

var (
	markReplacedAgain = mark.Rare("a member that lost its data asks again, and was replaced already")
	markReplacedHalf  = mark.Rare("a member that lost its data asks again, and was removed, but nobody was added")
)

// Replace removes a member that can't come back, and then adds a learner in its place. It does so by the same changes as MemberRemove and MemberAdd, so each step is
// as safe as these. Whoever asks again gets what is missing of it. It is no call of a client's: the member itself asks, by the network of the members.
//
// It is called in one of m's turns, and done is called in the same turn or in a later one.
func Replace(m Replica, r Replacement, done func(error)) {
	m.Linearize(node.Rank{First: true, Local: true}, func(v *statemachine.View, err error) {
		if err != nil {
			done(fmt.Errorf("%w; %w", err, ErrUntouched))
			return
		}
		defer v.Release()
		_, there := v.Member(uint64(r.Old))
		added, err := r.added(v)
		switch {
		case err != nil:
			done(fmt.Errorf("%w; %w", err, ErrUntouched))
		case added && !there:
			markReplacedAgain.Hit()
			done(nil)
		case there:
			remove := statemachine.MemberChange{Kind: statemachine.Remove, Member: statemachine.MemberInfo{ID: uint64(r.Old)}, By: statemachine.Itself}
			m.ChangeMembers(node.Change{MemberChange: remove, Strict: r.Strict}, func(_ node.Applied, err error) {
				if err != nil && !errors.Is(err, rpctypes.ErrGRPCMemberNotFound) {
					if node.CertainlyNotApplied(err) {
						err = fmt.Errorf("%w; %w", err, ErrUntouched)
					}
					done(fmt.Errorf("remove member %x: %w", uint64(r.Old), err))
					return
				}
				if added { // by somebody else, while the old one was still there
					done(nil)
					return
				}
				r.add(m, done)
			})
		case !r.Again:
			done(ErrRemovedBefore)
		default:
			markReplacedHalf.Hit()
			r.add(m, done)
		}
	})
}

// added says whether the new member is there: one with these peer URLs that has not been started yet. An error: another member is there.
func (r *Replacement) added(v *statemachine.View) (bool, error) {
	urls := slices.Sorted(slices.Values(r.PeerURLs))
	for _, o := range v.Members() {
		switch {
		case o.ID == uint64(r.Old) || !slices.ContainsFunc(o.PeerURLs, func(u string) bool { return slices.Contains(urls, u) }):
		case len(o.ClientURLs) == 0 && slices.Equal(slices.Sorted(slices.Values(o.PeerURLs)), urls):
			return true, nil
		default:
			return false, fmt.Errorf("member %x has one of the peer URLs %v: %w", o.ID, urls, rpctypes.ErrGRPCPeerURLExist)
		}
	}
	return false, nil
}

// add adds a learner. The bound on learners does not count: the cluster has no more members than before.
func (r *Replacement) add(m Replica, done func(error)) {
	c := statemachine.MemberChange{
		Kind: statemachine.AddLearner, Member: statemachine.MemberInfo{PeerURLs: slices.Sorted(slices.Values(r.PeerURLs))}, By: statemachine.Itself,
	}
	m.ChangeMembers(node.Change{MemberChange: c, Strict: r.Strict}, func(_ node.Applied, err error) {
		if err != nil {
			err = fmt.Errorf("add a replacement for member %x: %w", uint64(r.Old), err)
		}
		done(err)
	})
}
