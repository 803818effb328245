package request

import (
	"testing"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// A member whose data is an old copy lives a part of its life twice, with one incarnation. It must
// not choose the ids of that time again, or else grants are refused as duplicates.
func TestLeaseIDs_AreUnlikeThoseOfOtherRuns(t *testing.T) {
	seen := map[int64]bool{}
	for _, run := range []struct {
		member            port.MemberID
		incarnation, life uint64
	}{{1, 1, 10}, {1, 1, 11}, {1, 2, 10}, {2, 1, 10}} {
		c := core.NewOwner(core.Config{}, nil, nil, false, nil)
		c.SetIncarnation(run.incarnation)
		c.Config().ID, c.Config().Life = run.member, run.life
		ids := leaseIDs{env: &c.Env}
		for range 1000 {
			id := ids.next()
			if id <= 0 || seen[id] {
				t.Fatalf("%+v chose %d, which is no id or another one's", run, id)
			}
			seen[id] = true
		}
	}
}
