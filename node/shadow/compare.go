package shadow

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// compareState tracks HashKV comparisons. Each makes the source read all its data.
type compareState struct {
	// compareStarted is set once this leader has started a comparison. compareErr is the last
	// result.
	compareStarted   bool
	compareStartedAt port.Instant
	compareErr       error
	// disagreement describes the last comparison if members differed and no majority agreed.
	// outvoted is set if a majority differed.
	disagreement string
	outvoted     bool
	// bumpRevision is the revision to which a restore bumped the source, or 0. etcd's hash depends
	// on it, and only a snapshot reveals it. bumpKnown is set once this leader has read one.
	bumpRevision int64
	bumpKnown    bool
}

// compareIfDue uses the replicated time of the last match, so leader changes cause no extra load.
func (l *Leader) compareIfDue(done func(error)) {
	f := l.state()
	age := time.Duration(l.UnixMs()-f.EqualUnixMs) * time.Millisecond
	if l.disagreement == "" && f.Equal > 0 && age >= 0 && age < l.Compare ||
		l.compareStarted && l.Now().Sub(l.compareStartedAt) < l.Compare/maxComparesPerInterval {
		done(l.compareErr)
		return
	}
	l.compareStarted, l.compareStartedAt = true, l.Now()
	l.compare(f.Step, done)
}

// maxComparesPerInterval limits the attempts in each Options.Compare interval.
const maxComparesPerInterval = 20

// hashEndpoints returns the voters, the leader last: a member applies no writes while it hashes.
func (l *Leader) hashEndpoints() []string {
	var followers, leader []string
	for _, m := range l.state().Source.Members {
		switch {
		case m.Endpoint == "" || !l.isVoter(m.Endpoint):
		case m.ID == l.sourceLeader:
			leader = append(leader, m.Endpoint)
		default:
			followers = append(followers, m.Endpoint)
		}
	}
	return append(followers, leader...)
}

var (
	markHashMatch    = mark.Rare("a shadow's hash matches the source's")
	markHashMismatch = mark.Rare("a shadow's hash differs from a source member's")
)

// errHashMismatch is one member's vote against the shadow's data.
type errHashMismatch string

func (e errHashMismatch) Error() string { return string(e) }

// compare compares the hashes at the shadow's revision.
func (l *Leader) compare(step uint64, finish func(error)) {
	v := l.Acquire()
	f := v.Following()
	revision := v.Revision()
	voting := &hashVote{Leader: l, step: step, revision: revision, voters: l.hashEndpoints(),
		promoting: f.Phase.Promoting(),
		pollAll:   f.Phase.Promoting() || f.Equal == 0 || f.Promotion.Dissent != ""}
	voting.done = func(err error) {
		if !errors.As(err, new(errCancel)) {
			l.compareErr = err
		}
		finish(err)
	}
	if v.Keys() == 0 { // etcd's hash would cover rows that its compaction has not removed yet
		v.Release()
		voting.poll(0, func(endpoint string, vote func(error)) { l.checkEmpty(endpoint, revision, vote) })
		return
	}
	var shadowHash, markedHash uint32
	var compacted int64
	var err error
	bumped := l.bumpRevision
	bumpKnown := l.bumpKnown || v.CompactRevision() <= 0 // a bump also compacts
	check := func(endpoint string, vote func(error)) {
		l.fetchHash(endpoint, revision, compacted, vote, func(sourceHash uint32) {
			switch {
			case sourceHash == shadowHash, sourceHash == markedHash:
				vote(nil)
			case bumpKnown:
				vote(errHashMismatch(fmt.Sprintf("at revision %d, %s has the hash %d, and the shadow has %d",
					revision, endpoint, sourceHash, shadowHash)))
			default:
				l.findBump(endpoint, vote)
			}
		})
	}
	hash := func() {
		shadowHash, compacted, err = v.HashKVBumped(revision, bumped)
		markedHash = shadowHash
		// An etcd that was restored from a detcd at the end of a gap also hashes the row that marks
		// that revision. A snapshot does not tell, as that of a detcd source has the same row.
		if end := v.Gaps().End(); err == nil && end > max(0, compacted) {
			markedHash, _, err = v.HashKVBumped(revision, end)
		}
	}
	l.Lane.Run(hash, func() {
		v.Release()
		if !l.closed {
			then(voting.done, func() { voting.poll(0, check) })(err)
		}
	})
}

// hashVote is one comparison. A single equal hash proves nothing: it may be that of the damaged
// member from which the shadow copied.
type hashVote struct {
	*Leader
	step      uint64
	revision  int64
	voters    []string
	pollAll   bool
	promoting bool
	done      func(error)

	matches    int
	mismatches []string
	lastErr    error
}

func (v *hashVote) isMajority(votes int) bool { return votes > len(v.voters)/2 }

// poll queries the voters from index i on, one at a time, so that the source keeps a working
// quorum.
func (v *hashVote) poll(i int, check func(endpoint string, vote func(error))) {
	if i == len(v.voters) || !v.pollAll && len(v.mismatches) == 0 && v.isMajority(v.matches) {
		v.tally()
		return
	}
	check(v.voters[i], func(err error) {
		switch {
		case err == nil:
			v.matches++
		case errors.As(err, new(errHashMismatch)):
			v.mismatches = append(v.mismatches, err.Error())
		case isTransient(err):
			v.lastErr = err
		default:
			v.done(err)
			return
		}
		v.poll(i+1, check)
	})
}

// tally acts on the votes. It stops the shadow if a majority differs twice in a row.
func (v *hashVote) tally() {
	details := strings.Join(v.mismatches, "; ")
	if details != "" {
		markHashMismatch.Hit()
		v.Logger.Log(port.Warn, "hash mismatch between a source member and the shadow", "how", details)
	}
	switch outvoted := v.isMajority(len(v.mismatches)); {
	case v.isMajority(v.matches):
		markHashMatch.Hit()
		v.disagreement = ""
		v.outvoted = false
		v.recordEqual(details)
	case details == "" && v.lastErr != nil && v.promoting: // retries would keep the source hashing
		v.done(errCancel("no majority of the source returned a hash: " + v.lastErr.Error()))
	case details == "":
		v.done(cmp.Or(v.lastErr, errRetry))
	case outvoted && v.outvoted:
		v.done(errDiverged(details))
	default:
		v.disagreement = details
		v.outvoted = outvoted
		v.compareStarted = v.compareStarted && !outvoted // repeat at once
		v.done(errors.New(details))
	}
}

// recordEqual repeats a promotion's preflight first. Hashing can take minutes, and from this entry
// on a CORRUPT alarm counts as the promotion's own.
func (v *hashVote) recordEqual(dissent string) {
	record := func() {
		v.propose(&logentry.Follow{Kind: logentry.FollowEqual, Step: v.step,
			Revision: v.revision, Text: dissent}, v.done)
	}
	if !v.promoting {
		record()
		return
	}
	v.requirePreflight(then(v.done, record))
}

// findBump fetches a snapshot to learn bumpRevision, and makes the next comparison due.
func (l *Leader) findBump(endpoint string, done func(error)) {
	retry := func() {
		l.compareStarted = false
		done(errRetry)
	}
	l.fetchSnapshot(endpoint, then(done, retry), func(s *sourceSnapshot, done func(error)) {
		s.close()
		done(nil)
	})
}

// checkEmpty fails unless the source has no key at a revision.
func (l *Leader) checkEmpty(endpoint string, revision int64, done func(error)) {
	request := HeadRequest()
	request.RangeEnd = []byte{0}
	request.Revision = revision
	call(l.client, endpoint, request, func(r *pb.RangeResponse, err error) {
		if isEtcdError(err, rpctypes.ErrGRPCCompacted) {
			err = errRetry
		} else if err == nil && r.GetCount() > 0 {
			err = errHashMismatch(fmt.Sprintf("at revision %d, %s has %d keys, and the shadow "+
				"has none", revision, endpoint, r.GetCount()))
		}
		done(err)
	})
}

// fetchHash fetches a revision's hash, which is comparable only at the same compacted revision.
func (l *Leader) fetchHash(endpoint string, revision, compacted int64, done func(error),
	next func(uint32)) {
	request := &pb.HashKVRequest{Revision: revision}
	if revision <= compacted {
		// some etcd versions reject the compacted revision, unless it is current
		request.Revision = 0
	}
	l.fetchHead(endpoint, done, func(int64) {
		call(l.client, endpoint, request, func(r *pb.HashKVResponse, err error) {
			switch {
			case isEtcdError(err, rpctypes.ErrGRPCCompacted):
				done(errRetry)
			case err != nil:
				done(err)
			case max(0, r.GetCompactRevision()) < compacted:
				done(errHashMismatch(fmt.Sprintf("the source had compacted to revision %d, "+
					"and %s has not: it was restored, or has lost data", compacted, endpoint)))
			case r.GetCompactRevision() > max(0, compacted),
				request.Revision == 0 && r.GetHeader().GetRevision() != revision:
				l.compacted = max(l.compacted, r.GetCompactRevision())
				done(errRetry)
			default:
				next(r.GetHash())
			}
		})
	})
}
