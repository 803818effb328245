package statemachine

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// SkipRevisions has the state go on that many revisions later, as the beginning of a new cluster. All before is compacted. So clients that remember revisions of what came after this state find none of
// them again, and are told to start over. Keys keep the revisions that they have.
func (m *Machine) SkipRevisions(n int64) {
	if n <= 0 {
		return
	}
	if m.following.Phase.Follows() {
		m.stopFollowing("its revision was bumped, and is not the source's any more")
	}
	m.keys.AdvanceTo(m.Revision() + n)
	m.compactTo(m.Revision())
}

// compactTo compacts without an entry. The revision must be one that can be compacted.
func (m *Machine) compactTo(revision int64) {
	if _, err := m.compact(&pb.CompactionRequest{Revision: revision}); err != nil {
		panic(fmt.Sprintf("statemachine: revision %d can't be compacted, compacted is %d: %v",
			revision, m.CompactRevision(), err))
	}
	m.changed = true
}
