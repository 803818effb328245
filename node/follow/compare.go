package follow

import (
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// hashing is the comparison of HashKV, for which the source reads all that it stores.
type hashing struct {
	// tried says that this leader has begun a comparison, last at triedAt. failure is what came of it.
	tried   bool
	triedAt port.Instant
	failure error
	// asks counts the questions, so that the source's members take turns.
	asks int
	// differed is the endpoint whose hash was another one at the last comparison; empty: none.
	differed string
	// bumped is the revision to which a restore has once bumped the source; 0: none has. etcd's
	// hash depends on it, and only a snapshot tells. bumpKnown says that this leader has read one.
	bumped    int64
	bumpKnown bool
}

// compareIfDue goes by the state's time, so that changes of leader do not burden the source.
func (l *Leader) compareIfDue(done func(error)) {
	f := l.state()
	age := time.Duration(l.UnixMs()-f.EqualUnixMs) * time.Millisecond
	if l.differed == "" && f.Equal > 0 && age >= 0 && age < l.Compare ||
		l.tried && l.Now().Sub(l.triedAt) < l.Compare/retriesMost {
		done(l.failure)
		return
	}
	l.tried, l.triedAt = true, l.Now()
	l.compare(f.Step, done)
}

// retriesMost is how often in Options.Compare a comparison is tried that comes to nothing.
const retriesMost = 20

// hasher is the endpoint to ask: a follower, so that the source's leader is not slowed.
func (l *Leader) hasher() string {
	s := &l.state().Source
	others := slices.DeleteFunc(slices.Clone(l.Endpoints),
		func(e string) bool { return e == l.differed })
	followers := slices.DeleteFunc(slices.Clone(others),
		func(e string) bool { return memberAt(s, e) == l.leads })
	l.asks++
	// Each fourth time any member is asked: the followers may be down.
	if len(followers) > 0 && (l.failure == nil || l.asks%4 != 0) {
		return followers[l.asks%len(followers)]
	}
	if len(others) == 0 {
		return l.differed
	}
	return others[l.asks/4%len(others)]
}

var (
	markEqual   = mark.Rare("a shadow finds the source's hash equal")
	markDiffers = mark.Rare("a shadow finds another hash at the source")
)

// compare compares the hashes at the shadow's revision. Two that differ in a row stop the shadow,
// from two members if there are: one of these may be what is wrong.
func (l *Leader) compare(step uint64, end func(error)) {
	done := func(err error) {
		l.failure = err
		end(err)
	}
	endpoint, v := l.hasher(), l.Acquire()
	revision := v.Revision()
	equal := func() {
		markEqual.Hit()
		l.differed = ""
		l.propose(&statemachine.Follow{Kind: statemachine.FollowEqual, Step: step, Revision: revision},
			done)
	}
	if v.Keys() == 0 { // etcd then hashes whatever its compaction has not removed yet
		v.Release()
		l.askEmpty(endpoint, revision, then(done, equal))
		return
	}
	var own uint32
	var compacted int64
	var err error
	bumped, certain := l.bumped, l.bumpKnown || v.CompactRevision() <= 0 // a bump also compacts
	l.Lane.Run(func() { own, compacted, err = v.HashKVBumped(revision, bumped) }, func() {
		if v.Release(); l.ended {
			return
		}
		then(done, func() {
			l.askHash(endpoint, revision, compacted, done, func(theirs uint32) {
				switch {
				case theirs == own:
					equal()
				case certain:
					done(l.differs(endpoint, fmt.Sprintf("at revision %d, %s has the hash %d, and "+
						"the shadow has %d", revision, endpoint, theirs, own)))
				default:
					l.findBump(endpoint, done)
				}
			})
		})(err)
	})
}

// findBump fetches a snapshot for hashing.bumped, and makes the next comparison due.
func (l *Leader) findBump(endpoint string, done func(error)) {
	again := func() {
		l.tried = false
		done(errNotYet)
	}
	l.fetch(endpoint, then(done, again), func(s *fetched, done func(error)) {
		s.close()
		done(nil)
	})
}

// askEmpty fails unless the source has no key at a revision.
func (l *Leader) askEmpty(endpoint string, revision int64, done func(error)) {
	all := HeadRequest()
	all.RangeEnd, all.Revision = []byte{0}, revision
	ask(l, endpoint, all, func(r *pb.RangeResponse, err error) {
		if is(err, rpctypes.ErrGRPCCompacted) {
			err = errNotYet
		} else if err == nil && r.GetCount() > 0 {
			err = l.differs(endpoint, fmt.Sprintf("at revision %d, %s has %d keys, and the shadow "+
				"has none", revision, endpoint, r.GetCount()))
		}
		done(err)
	})
}

// askHash asks for the hash of a revision, which is of use only as of the same compaction.
func (l *Leader) askHash(endpoint string, revision, compacted int64, done func(error),
	next func(uint32)) {
	request := &pb.HashKVRequest{Revision: revision}
	if revision <= compacted {
		request.Revision = 0 // some etcds refuse the compacted revision, unless it is their newest
	}
	l.askHead(endpoint, done, func(int64) {
		ask(l, endpoint, request, func(r *pb.HashKVResponse, err error) {
			switch {
			case is(err, rpctypes.ErrGRPCCompacted):
				done(errNotYet)
			case err != nil:
				done(err)
			case max(0, r.GetCompactRevision()) < compacted:
				done(l.differs(endpoint, fmt.Sprintf("the source had compacted to revision %d, "+
					"and %s has not: it was restored, or has lost data", compacted, endpoint)))
			case r.GetCompactRevision() > max(0, compacted),
				request.Revision == 0 && r.GetHeader().GetRevision() != revision:
				l.compacted = max(l.compacted, r.GetCompactRevision())
				done(errNotYet)
			default:
				next(r.GetHash())
			}
		})
	})
}

// differs has another member asked at once. If this was that one, it stops the shadow.
func (l *Leader) differs(endpoint, how string) error {
	markDiffers.Hit()
	if l.differed != "" {
		return errApart(how)
	}
	l.differed, l.tried = endpoint, false
	l.Logger.Log(port.Warn, "a member of the source has another hash than the shadow; asking again",
		"endpoint", endpoint, "how", how)
	return errors.New(how)
}
