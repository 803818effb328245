package migration

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine/logentry"
)

const invariantAlarmKept = "a shadow does not clear the alarm of a source that it found corrupt"

// splitHashes makes all members of the source disagree during the first thaw of some runs. etcd
// would then raise the same alarm as a freeze does.
type splitHashes struct {
	splitsHashes bool
	// repairedAt is when the members agree again. It is 0 before the first thaw.
	repairedAt time.Duration
}

// thawID identifies one leader's thaw.
type thawID struct{ term, step uint64 }

// seenHashes is the last hash that a process has received from each member in a thaw.
type seenHashes struct {
	thaw   thawID
	hashes map[string]uint32 // never iterated
}

// currentThaw reports false if the process is in another phase.
func (s sourcePort) currentThaw() (thawID, bool) {
	v := s.member.Member.AcquireView()
	defer v.Release()
	f := v.Following()
	return thawID{s.member.Term, f.Step}, f.Phase == logentry.Thawing
}

// forwardHash wraps the callback of a HashKV request, to change and record the hashes of a thaw.
func (s sourcePort) forwardHash(
	endpoint string, r *pb.HashKVRequest, done func(proto.Message, error),
) func(proto.Message, error) {
	thaw, thawing := s.currentThaw()
	// A comparison may outlast its promotion. It names a revision, unless that is compacted.
	mayCompare := r.GetRevision() != 0 || s.shadowState.revision <= s.shadowState.compacted
	if !thawing || !s.splitsHashes || s.sourceBug != noBug || mayCompare {
		return done
	}
	if s.repairedAt == 0 {
		s.shadow.Story.Say("the members of the source disagree")
		s.repairedAt = s.now() + 2*time.Second
	}
	seen := cluster.Local[seenHashes](s.member)
	if seen.thaw != thaw {
		*seen = seenHashes{thaw, map[string]uint32{}}
	}
	hashes := seen.hashes
	return func(m proto.Message, err error) {
		if resp, ok := m.(*pb.HashKVResponse); ok {
			if s.now() < s.repairedAt {
				resp.Hash += uint32(slices.Index(s.endpoints(), endpoint))
			}
			hashes[endpoint] = resp.GetHash()
		}
		done(m, err)
	}
}

// checkAlarmKept is called when the process clears the source's alarm.
func (s sourcePort) checkAlarmKept() {
	thaw, _ := s.currentThaw()
	seen := cluster.Local[seenHashes](s.member)
	distinct := map[uint32]bool{}
	for _, endpoint := range s.endpoints() {
		if hash, ok := seen.hashes[endpoint]; ok {
			distinct[hash] = true
		}
	}
	if seen.thaw == thaw && len(distinct) > 1 && len(distinct) == len(s.source.Replicas) {
		s.failf(invariantAlarmKept, "%s has seen %d different hashes", s.member.Replica,
			len(distinct))
	}
}
