package statemachine_test

import (
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// roster is a state in which members 1 and 2 have bootstrapped without member 3.
type roster struct {
	*testing.T
	*statemachine.Machine
}

func newRoster(t *testing.T, version format.Version) roster {
	r := roster{t, statemachine.New()}
	apply := func(e *logentry.Proposal) {
		index, _ := r.Applied()
		r.Apply(index+1, 1, e, false)
	}
	for id := uint64(1); id <= 3; id++ {
		apply(&logentry.Proposal{Change: new(addVoter(id, fmt.Sprint("http://", id)))})
	}
	apply(&logentry.Proposal{Raise: version})
	for i, disk := range []uint64{10, 20, 0} {
		apply(&logentry.Proposal{Change: &logentry.MemberChange{
			Kind:   logentry.Bootstrap,
			Member: logentry.MemberInfo{ID: uint64(i + 1), Disk: disk},
		}})
	}
	return r
}

// change applies a change that a member proposes, and checks its error.
func (r roster) change(
	by uint64, kind logentry.MemberChangeKind, m logentry.MemberInfo, want error,
) {
	r.Helper()
	index, _ := r.Applied()
	results, _ := r.Apply(index+1, 3, &logentry.Proposal{
		Origin: logentry.Origin{Proposer: by, Incarnation: 1, Sequence: index},
		Change: &logentry.MemberChange{Kind: kind, Member: m},
	}, true)
	if results[0].Err != want {
		r.Fatalf("change %d of %+v: error %v, want %v", kind, m, results[0].Err, want)
	}
}

func (r roster) wantVoters(want string) {
	r.Helper()
	var voters []uint64
	for _, m := range r.Members() {
		if m.Votes() {
			voters = append(voters, m.ID)
		}
	}
	if got := fmt.Sprint(voters); got != want {
		r.Fatalf("the voters are %s, want %s", got, want)
	}
}

func TestMembers_AVoterCountsOnceItIsAdmittedAndActivated(t *testing.T) {
	type member = logentry.MemberInfo
	r := newRoster(t, format.Admission)
	r.change(1, logentry.AddVoter, member{ID: 4, PeerURLs: []string{"http://4"}}, nil)
	r.wantVoters("[1 2]")
	for _, id := range []uint64{3, 4} {
		r.change(1, logentry.Activate, member{ID: id}, rpctypes.ErrGRPCLearnerNotReady)
		r.change(1, logentry.Admit, member{ID: id, Disk: 30}, nil)
		r.change(1, logentry.Admit, member{ID: id, Disk: 31}, rpctypes.ErrGRPCMemberExist)
		r.change(1, logentry.Activate, member{ID: id}, nil)
	}
	r.wantVoters("[1 2 3 4]")
	for _, kind := range []logentry.MemberChangeKind{logentry.Admit, logentry.Bootstrap} {
		r.change(1, kind, member{ID: 2, Disk: 21}, rpctypes.ErrGRPCMemberExist)
	}
}

func TestMembers_TheLastEffectiveVoterStays(t *testing.T) {
	r := newRoster(t, format.Admission)
	r.change(1, logentry.Remove, logentry.MemberInfo{ID: 2}, nil)
	r.change(1, logentry.Remove, logentry.MemberInfo{ID: 1}, statemachine.ErrNotEnoughStarted)
	r.change(1, logentry.Remove, logentry.MemberInfo{ID: 3}, nil)
}

func TestMembers_OnlyARecordedRepairRejoins(t *testing.T) {
	replacement := func(id, old uint64) logentry.MemberInfo {
		urls := []string{fmt.Sprint("http://", old)}
		return logentry.MemberInfo{ID: id, PeerURLs: urls, Replaces: old}
	}
	r := newRoster(t, format.Admission)
	r.change(1, logentry.Replace, replacement(5, 2), nil)
	r.change(1, logentry.Replace, replacement(6, 2), nil) // a retry has no effect
	if m, _ := r.Member(5); len(r.Members()) != 3 || !m.Pending || !m.Vacant || m.Replaces != 2 {
		t.Fatalf("the members are %+v", r.Members())
	}

	r.change(1, logentry.Remove, logentry.MemberInfo{ID: 3}, nil)
	r.change(1, logentry.Replace, replacement(7, 3), rpctypes.ErrGRPCMemberNotFound)

	// An old copy of member 2 must not take the place of a replacement that runs.
	r.change(1, logentry.Admit, logentry.MemberInfo{ID: 5, Disk: 50}, nil)
	r.change(5, logentry.Activate, logentry.MemberInfo{ID: 5}, nil)
	r.change(1, logentry.Replace, replacement(8, 2), rpctypes.ErrGRPCMemberNotFound)
	r.wantVoters("[1 5]")
}

func TestMembers_OlderFormatsHaveNoAdmission(t *testing.T) {
	r := newRoster(t, format.Admission-1)
	r.wantVoters("[1 2 3]")
	replacement := logentry.MemberInfo{ID: 5, Replaces: 2}
	r.change(1, logentry.Replace, replacement, rpctypes.ErrGRPCMemberNotFound)
}
