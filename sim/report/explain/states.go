package explain

import (
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/statemachine"
)

// writeStateDiffs lists where each member's final state differs from the committed log. It is a
// diagnostic, not an invariant.
func (na *Reporter) writeStateDiffs(b *strings.Builder) {
	for _, s := range na.Replicas {
		if s.Process == nil || s.Process.Failed {
			continue
		}
		v := s.Process.Member.AcquireView()
		index, _ := v.Applied()
		diffs := na.diffState(v, index)
		v.Release()
		if len(diffs) == 0 {
			continue
		}
		fmt.Fprintf(b, "the state of %s after entry %d differs from the log:\n", s.Name, index)
		for _, d := range diffs[:min(len(diffs), maxStateDiffs)] {
			fmt.Fprintf(b, "  %s\n", d)
		}
	}
}

// diffState compares the keys and leases of a view with a model that has replayed the log up to
// index.
func (na *Reporter) diffState(v *statemachine.View, index uint64) (texts []string) {
	state := model.New()
	var leases []int64
	for _, a := range na.Checks.Log {
		if a.Index > index {
			break
		}
		_, err := a.Apply(state)
		switch grant, revoke := a.Request.GetLeaseGrant(), a.Request.GetLeaseRevoke(); {
		case err != nil: // a rejected request changes nothing
		case grant != nil:
			leases = append(leases, grant.GetID())
		case revoke != nil:
			leases = slices.DeleteFunc(leases, func(id int64) bool { return id == revoke.GetID() })
		}
	}
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	got, errGot := v.Range(all)
	if errGot == nil {
		errGot = got.Load()
	}
	want, errWant := state.Range(all)
	if errGot != nil || errWant != nil {
		return []string{fmt.Sprintf("it cannot be read: %v, %v", errGot, errWant)}
	}
	for _, d := range observed.Differences(got.Response(), want) {
		texts = append(texts, d.String())
	}
	for _, id := range leases {
		if _, found := v.Lease(id); !found {
			texts = append(texts, fmt.Sprintf("lease %x is missing", id))
		}
	}
	if n := v.LeaseCount(); n > len(leases) {
		texts = append(texts, fmt.Sprintf("it has %d leases, and the log %d", n, len(leases)))
	}
	return texts
}

// maxStateDiffs limits the differences listed for one member.
const maxStateDiffs = 12
