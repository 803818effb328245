package shadow

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// watchState tracks the watch that replicates the source's events. Each round opens one watch.
type watchState struct {
	feed         port.Feed // nil if no watch is open
	feedEndpoint string
	// waiting is set while the watch has no response ready. At waitingSince, the source was at
	// expectedRevision.
	waiting          bool
	waitingSince     port.Instant
	expectedRevision int64
	// stalls counts the consecutive watches that delivered nothing.
	stalls int
	// compactionProbes are the open watches of fetchCompactRevision.
	compactionProbes []compactionProbe
	// needsRecopy is set if the source has compacted past an unfinished copy.
	needsRecopy bool
	// overlapMismatched is set if the last watch did not repeat the shadow's newest revision
	// exactly.
	overlapMismatched bool
}

type compactionProbe struct {
	feed      port.Feed
	startedAt port.Instant
}

func (l *Leader) closeWatch() {
	if l.feed != nil {
		l.feed.Close()
		l.feed = nil
		l.waiting = false
	}
}

var markWatchStalled = mark.Rare("a shadow's watch stalls while the source advances")

// closeStalledWatches closes watches that hang, as on a partitioned member.
func (l *Leader) closeStalledWatches() {
	for _, probe := range l.compactionProbes {
		if l.closed || l.Now().Sub(probe.startedAt) > port.SourceTimeout {
			probe.feed.Close()
		}
	}
	switch {
	case !l.waiting:
	case l.expectedRevision <= l.View().Revision():
		l.expectedRevision, l.waitingSince = l.head, l.Now()
	// The backlog of an open watch, as after a pause, loads the source just as much.
	case l.farBehind() && l.Now().Sub(l.waitingSince) > l.PollInterval/10:
		l.closeWatch()
	// If all endpoints stall, the revision may be very large, so the timeout doubles.
	case l.Now().Sub(l.waitingSince) > port.SourceTimeout<<min(l.stalls/len(l.Endpoints), 6):
		markWatchStalled.Hit()
		l.stalls++
		l.failOver(l.feedEndpoint)
		l.closeWatch()
	}
}

// replicate opens a watch, copies a snapshot if needed, and then proposes events until an error
// occurs. The watch is opened first, so that it does not fall behind during the copy.
func (l *Leader) replicate(done func(error)) {
	if unprotected(l.state()) {
		done(errUnprotected)
		return
	}
	finish := func(err error) {
		l.closeWatch()
		done(err)
	}
	l.survey(then(finish, func() {
		endpoint := l.endpoint()
		l.fetchHead(endpoint, finish, func(head int64) {
			l.fetchCompactRevision(endpoint, then(finish, func() { l.startWatch(endpoint, head, finish) }))
		})
	}))
}

func (l *Leader) startWatch(endpoint string, head int64, done func(error)) {
	v := l.View()
	f := v.Following()
	needsCopy := f.Phase == logentry.Copying && (l.needsRecopy || f.Users == logentry.UsersMark{})
	from := v.Revision()
	backlog := !needsCopy && l.farBehind()
	if needsCopy || backlog {
		from = head
	}
	// A copy is exempt from these checks, as it is compared once it is complete.
	version := l.statuses[endpoint].GetVersion()
	atCompacted := l.compacted == from+1 && f.Phase != logentry.Copying
	if atCompacted && version == "" {
		done(fmt.Errorf("the source at %s has not reported its version", endpoint))
		return
	}
	if atCompacted && dropsDeletions(version) {
		done(errDiverged(fmt.Sprintf("the source has compacted to revision %d, which the shadow "+
			"lacks, and etcd %s drops that revision's deletions", l.compacted, version)))
		return
	}
	// The watch repeats the last revision for checkOverlap, unless that is compacted: some etcd
	// versions omit deletions at the compacted revision.
	if from <= max(1, l.compacted) {
		from++
	}
	l.feed = l.Source.Watch(endpoint, from)
	l.feedEndpoint = endpoint
	l.tasks[taskReplicate].lastError = ""
	feed := l.feed
	consume := func() {
		v := l.View()
		replicator := &watchReplicator{Leader: l, feed: feed, done: done, startRevision: v.Revision(), catchUpRevision: l.head,
			overlaps: from <= v.Revision() && v.Revision() > v.WatchableFrom(),
			wantHash: v.Following().LastHash, batcher: batcher{after: v.Revision()}}
		replicator.next()
	}
	switch {
	case needsCopy:
		l.copySnapshot(endpoint, then(done, consume))
	case backlog:
		l.readBacklog(endpoint, then(done, consume))
	default:
		consume()
	}
}

// dropsDeletions reports whether an etcd version discards the tombstones of the compacted revision
// itself. A watch from there gets an incomplete revision.
func dropsDeletions(version string) bool {
	var minor, patch int
	_, _ = fmt.Sscanf(version, "3.%d.%d", &minor, &patch) // an unparsable version counts as newer
	return minor == 4 && patch <= 33 || minor == 5 && patch <= 15
}

// watchReplicator proposes the events of one watch.
type watchReplicator struct {
	*Leader
	feed port.Feed
	done func(error)
	batcher
	// startRevision is the shadow's revision when the watch began. If the watch overlaps it, its
	// changes must hash to wantHash. overlapHash covers those received so far.
	startRevision         int64
	overlaps              bool
	wantHash, overlapHash uint64
	pastOverlap           bool // a later revision has arrived
	// catchUpRevision is the revision at which the Copying phase ends.
	catchUpRevision int64
	// cancelResponse is the response that ended the watch. Earlier events are still proposed.
	cancelResponse *pb.WatchResponse
}

// next proposes a batch, or waits for more events.
func (w *watchReplicator) next() {
	v := w.View()
	f := v.Following()
	if w.Leader.feed != w.feed || f.Stopped != "" || v.Revision() != w.after {
		w.done(nil)
		return
	}
	if f.Phase == logentry.Copying && w.after >= w.catchUpRevision {
		w.proposePhase(f.Step, logentry.Shadowing, then(w.done, w.next))
		return
	}
	if c, ok := w.nextBatch(w.PieceBytes); ok {
		if unprotected(f) {
			w.done(errUnprotected)
			return
		}
		r := &logentry.Follow{Kind: logentry.FollowChanges, Changes: c, Leases: w.newLeases(v, &c)}
		w.addTTLs(w.endpoint(), r, func() { w.proposeChanges(r, then(w.done, w.next)) })
		return
	}
	if w.cancelResponse != nil {
		w.done(w.handleCancel(w.cancelResponse))
		return
	}
	w.waiting, w.waitingSince, w.expectedRevision = true, w.Now(), w.head
	w.feed.Next(func(responses []*pb.WatchResponse, err error) {
		w.waiting = false
		if w.closed {
			return
		}
		if err != nil {
			w.failOver(w.feedEndpoint)
			err = fmt.Errorf("the watch at %s: %w", w.feedEndpoint, err)
		}
		for i := 0; i < len(responses) && err == nil; i++ {
			err = w.handleResponse(responses[i])
		}
		then(w.done, w.next)(err)
	})
}

// handleResponse queues the events of a response.
func (w *watchReplicator) handleResponse(r *pb.WatchResponse) error {
	if r.GetCanceled() || r.GetCompactRevision() > 0 {
		w.cancelResponse = r
		return nil
	}
	if err := checkCluster(r.GetHeader(), w.state()); err != nil {
		return err
	}
	for _, e := range r.GetEvents() {
		c := changeFromEvent(e)
		switch {
		case c.Mod < w.startRevision && !w.pastOverlap: // already in the snapshot
		case c.Mod == w.startRevision && !w.pastOverlap:
			w.overlapHash = logentry.ChangesHash(w.overlapHash, []logentry.Followed{c})
		default:
			if err := w.checkOverlap(); err != nil {
				return err
			}
			w.queue = append(w.queue, c)
			w.pastOverlap = true
			w.stalls = 0
		}
	}
	w.incomplete = r.GetFragment()
	if !w.incomplete && w.overlapHash != 0 {
		return w.checkOverlap()
	}
	return nil
}

func changeFromEvent(e *mvccpb.Event) logentry.Followed {
	kv := e.GetKv()
	change := store.KeyValue{Key: kv.GetKey(), Mod: kv.GetModRevision()}
	if e.GetType() == mvccpb.Event_PUT {
		change.Create, change.Number, change.Lease, change.Value = kv.GetCreateRevision(), kv.GetVersion(), kv.GetLease(), kv.GetValue()
	}
	return logentry.Followed{KeyValue: change}
}

// checkOverlap checks that the source still has the shadow's last revision. A compaction at that
// revision may have altered it, so only a second consecutive mismatch counts.
func (w *watchReplicator) checkOverlap() error {
	if !w.overlaps {
		return nil
	}
	mismatchedBefore := w.overlapMismatched
	w.overlaps = false
	w.overlapMismatched = w.overlapHash != w.wantHash
	switch {
	case !w.overlapMismatched:
		return nil
	case !mismatchedBefore:
		return errRetry
	}
	return restoredError(w.startRevision)
}

func restoredError(revision int64) error {
	return errDiverged(fmt.Sprintf("the source no longer matches the shadow at revision %d: "+
		"it was restored", revision))
}

var markRecopy = mark.Rare("the source compacts past a copy, and another snapshot is taken")

// handleCancel returns the error for a watch that the source has cancelled.
func (w *watchReplicator) handleCancel(r *pb.WatchResponse) error {
	compacted := r.GetCompactRevision()
	if compacted == 0 {
		w.failOver(w.feedEndpoint)
		return fmt.Errorf("%s has ended the watch: %s", w.feedEndpoint, r.GetCancelReason())
	}
	w.compacted = max(w.compacted, compacted)
	switch {
	case compacted <= w.after+1: // only the repeated revision is gone; the next watch skips it
		return errRetry
	case w.state().Phase == logentry.Copying:
		markRecopy.Hit()
		w.needsRecopy = true
		return errRetry
	}
	return errDiverged(fmt.Sprintf("the source has compacted to revision %d, but the shadow is only "+
		"at %d", compacted, w.after))
}
