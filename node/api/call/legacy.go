package call

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file is the serving side of a repair before data format 13. boot/legacy.go is the requesting
// side.

var (
	markAlreadyReplaced = mark.Rare("a retried repair finds the member already replaced")
	markRemovedNotAdded = mark.Rare("a retried repair finds the member removed, and no learner added")
)

// removeAndAdd is the repair before data format 13: it removes the old member, and adds a learner.
// A repeated request completes the remaining steps.
func (r *Replacement) removeAndAdd(m Replica, v *statemachine.View, done func(error)) {
	_, exists := v.Member(uint64(r.Old))
	added, err := r.isAdded(v)
	switch {
	case err != nil:
		done(fmt.Errorf("%w; %w", err, ErrNoMemberRemoved))
	case added && !exists:
		markAlreadyReplaced.Hit()
		done(nil)
	case exists:
		remove := logentry.MemberChange{Kind: logentry.Remove, Member: logentry.MemberInfo{ID: uint64(r.Old)}, By: statemachine.MemberCaller}
		m.ChangeMembers(membership.Change{MemberChange: remove, Strict: r.Strict}, func(_ core.Applied, err error) {
			if err != nil && !errors.Is(err, rpctypes.ErrGRPCMemberNotFound) {
				if request.CertainlyNotApplied(err) {
					err = fmt.Errorf("%w; %w", err, ErrNoMemberRemoved)
				}
				done(fmt.Errorf("remove member %x: %w", uint64(r.Old), err))
				return
			}
			if added { // by another request, before the old member was removed
				done(nil)
				return
			}
			r.addLearner(m, done)
		})
	case !r.IsRetry:
		done(ErrRemovedBefore)
	default:
		markRemovedNotAdded.Hit()
		r.addLearner(m, done)
	}
}

// isAdded reports whether the replacement exists: an unstarted member with these peer URLs. It
// fails if another member uses one of them.
func (r *Replacement) isAdded(v *statemachine.View) (bool, error) {
	urls := slices.Sorted(slices.Values(r.PeerURLs))
	for _, member := range v.Members() {
		switch {
		case member.ID == uint64(r.Old) || !slices.ContainsFunc(member.PeerURLs, func(u string) bool { return slices.Contains(urls, u) }):
		case len(member.ClientURLs) == 0 && slices.Equal(slices.Sorted(slices.Values(member.PeerURLs)), urls):
			return true, nil
		default:
			return false, fmt.Errorf("member %x has one of the peer URLs %v: %w", member.ID, urls, rpctypes.ErrGRPCPeerURLExist)
		}
	}
	return false, nil
}

// addLearner adds the replacement. The learner limit does not apply, as the cluster does not grow.
func (r *Replacement) addLearner(m Replica, done func(error)) {
	c := logentry.MemberChange{
		Kind: logentry.AddLearner, Member: logentry.MemberInfo{PeerURLs: slices.Sorted(slices.Values(r.PeerURLs))}, By: statemachine.MemberCaller,
	}
	m.ChangeMembers(membership.Change{MemberChange: c, Strict: r.Strict}, func(_ core.Applied, err error) {
		if err != nil {
			err = fmt.Errorf("add a replacement for member %x: %w", uint64(r.Old), err)
		}
		done(err)
	})
}
