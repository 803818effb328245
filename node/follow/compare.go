package follow

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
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
	// disagreement describes the last comparison if members differed and no majority agreed.
	// outvoted says that a majority differed.
	disagreement string
	outvoted     bool
	// bumped is the revision to which a restore has once bumped the source; 0: none has. etcd's
	// hash depends on it, and only a snapshot tells. bumpKnown says that this leader has read one.
	bumped    int64
	bumpKnown bool
}

// compareIfDue goes by the state's time, so that changes of leader do not burden the source.
func (l *Leader) compareIfDue(done func(error)) {
	f := l.state()
	age := time.Duration(l.UnixMs()-f.EqualUnixMs) * time.Millisecond
	if l.disagreement == "" && f.Equal > 0 && age >= 0 && age < l.Compare ||
		l.tried && l.Now().Sub(l.triedAt) < l.Compare/retriesMost {
		done(l.failure)
		return
	}
	l.tried, l.triedAt = true, l.Now()
	l.compare(f.Step, done)
}

// retriesMost is how often in Options.Compare a comparison is tried that comes to nothing.
const retriesMost = 20

// hashers returns the voters, the leader last: a member applies no writes while it hashes.
func (l *Leader) hashers() []string {
	var followers, leader []string
	for _, m := range l.state().Source.Members {
		switch {
		case m.Endpoint == "" || !l.isVoter(m.Endpoint):
		case m.ID == l.leads:
			leader = append(leader, m.Endpoint)
		default:
			followers = append(followers, m.Endpoint)
		}
	}
	return append(followers, leader...)
}

var (
	markEqual   = mark.Rare("a shadow finds the source's hash equal")
	markDiffers = mark.Rare("a shadow finds another hash at the source")
)

// errDiffers is one member's vote against the shadow's data.
type errDiffers string

func (e errDiffers) Error() string { return string(e) }

// compare compares the hashes at the shadow's revision.
func (l *Leader) compare(step uint64, end func(error)) {
	v := l.Acquire()
	f := v.Following()
	revision := v.Revision()
	b := &ballot{Leader: l, step: step, revision: revision, voters: l.hashers(),
		promoting: f.Phase.Promoting(),
		askAll:    f.Phase.Promoting() || f.Equal == 0 || f.Promotion.Dissent != ""}
	b.done = func(err error) {
		if !errors.As(err, new(errCancel)) {
			l.failure = err
		}
		end(err)
	}
	if v.Keys() == 0 { // etcd then hashes whatever its compaction has not removed yet
		v.Release()
		b.poll(0, func(endpoint string, vote func(error)) { l.askEmpty(endpoint, revision, vote) })
		return
	}
	var own uint32
	var compacted int64
	var err error
	bumped := l.bumped
	certain := l.bumpKnown || v.CompactRevision() <= 0 // a bump also compacts
	check := func(endpoint string, vote func(error)) {
		l.askHash(endpoint, revision, compacted, vote, func(theirs uint32) {
			switch {
			case theirs == own:
				vote(nil)
			case certain:
				vote(errDiffers(fmt.Sprintf("at revision %d, %s has the hash %d, and the shadow has %d",
					revision, endpoint, theirs, own)))
			default:
				l.findBump(endpoint, vote)
			}
		})
	}
	l.Lane.Run(func() { own, compacted, err = v.HashKVBumped(revision, bumped) }, func() {
		v.Release()
		if !l.ended {
			then(b.done, func() { b.poll(0, check) })(err)
		}
	})
}

// ballot is one comparison. A single equal hash proves nothing: it may be that of the damaged
// member from which the shadow copied.
type ballot struct {
	*Leader
	step      uint64
	revision  int64
	voters    []string
	askAll    bool
	promoting bool
	done      func(error)

	equal   int
	differs []string
	failed  error
}

func (b *ballot) isMajority(votes int) bool { return votes > len(b.voters)/2 }

// poll asks the voters from index i on, one at a time, so that the source keeps a working quorum.
func (b *ballot) poll(i int, check func(endpoint string, vote func(error))) {
	if i == len(b.voters) || !b.askAll && len(b.differs) == 0 && b.isMajority(b.equal) {
		b.count()
		return
	}
	check(b.voters[i], func(err error) {
		switch {
		case err == nil:
			b.equal++
		case errors.As(err, new(errDiffers)):
			b.differs = append(b.differs, err.Error())
		case isTrouble(err):
			b.failed = err
		default:
			b.done(err)
			return
		}
		b.poll(i+1, check)
	})
}

// count stops the shadow when a majority differs for the second time in a row.
func (b *ballot) count() {
	how := strings.Join(b.differs, "; ")
	if how != "" {
		markDiffers.Hit()
		b.Logger.Log(port.Warn, "hash mismatch between a source member and the shadow", "how", how)
	}
	switch outvoted := b.isMajority(len(b.differs)); {
	case b.isMajority(b.equal):
		markEqual.Hit()
		b.disagreement = ""
		b.outvoted = false
		b.recordEqual(how)
	case how == "" && b.failed != nil && b.promoting: // retries would keep the source hashing
		b.done(errCancel("no majority of the source returned a hash: " + b.failed.Error()))
	case how == "":
		b.done(cmp.Or(b.failed, errNotYet))
	case outvoted && b.outvoted:
		b.done(errApart(how))
	default:
		b.disagreement = how
		b.outvoted = outvoted
		b.tried = b.tried && !outvoted // repeat at once
		b.done(errors.New(how))
	}
}

// recordEqual repeats a promotion's preflight first. Hashing can take minutes, and from this entry
// on a CORRUPT alarm counts as the promotion's own.
func (b *ballot) recordEqual(dissent string) {
	record := func() {
		b.propose(&statemachine.Follow{Kind: statemachine.FollowEqual, Step: b.step,
			Revision: b.revision, Text: dissent}, b.done)
	}
	if !b.promoting {
		record()
		return
	}
	b.requirePreflight(then(b.done, record))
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
	ask(l.client, endpoint, all, func(r *pb.RangeResponse, err error) {
		if is(err, rpctypes.ErrGRPCCompacted) {
			err = errNotYet
		} else if err == nil && r.GetCount() > 0 {
			err = errDiffers(fmt.Sprintf("at revision %d, %s has %d keys, and the shadow "+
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
		ask(l.client, endpoint, request, func(r *pb.HashKVResponse, err error) {
			switch {
			case is(err, rpctypes.ErrGRPCCompacted):
				done(errNotYet)
			case err != nil:
				done(err)
			case max(0, r.GetCompactRevision()) < compacted:
				done(errDiffers(fmt.Sprintf("the source had compacted to revision %d, "+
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
