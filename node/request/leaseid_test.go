package request

import (
	"testing"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// A member on an old copy of its data reuses an incarnation. It must not generate the lease ids of
// that incarnation again, or grants would be rejected as duplicates.
func TestLeaseIDGenerator_IsUniqueAcrossRuns(t *testing.T) {
	seen := map[int64]bool{}
	for _, run := range []struct {
		member            port.MemberID
		incarnation, life uint64
	}{{1, 1, 10}, {1, 1, 11}, {1, 2, 10}, {2, 1, 10}} {
		owner := core.NewOwner(core.Config{}, nil, nil, false, nil)
		owner.SetIncarnation(run.incarnation)
		owner.Config().ID = run.member
		owner.Config().RunID = run.life
		ids := leaseIDGenerator{env: &owner.Env}
		for range 1000 {
			id := ids.next()
			if id <= 0 || seen[id] {
				t.Fatalf("%+v chose %d, which is no id or another one's", run, id)
			}
			seen[id] = true
		}
	}
}
