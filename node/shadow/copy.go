package shadow

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// sourceSnapshot is an open snapshot of the source.
type sourceSnapshot struct {
	*etcddb.File
	*statemachine.Imported
	close func()
	// ttls indexes Leases for fillTTLs. It is never iterated.
	ttls map[int64]int64
}

// fetchBackoff delays snapshots exponentially after consecutive failures, because each makes the
// source read all its data.
type fetchBackoff struct {
	failures int
	err      error
	retryAt  port.Instant
}

// fetchSnapshot downloads a snapshot, and reads its metadata. next must close it, and report the
// outcome.
func (l *Leader) fetchSnapshot(endpoint string, finish func(error), next func(*sourceSnapshot, func(error))) {
	if b := l.backoff; b.failures > 0 && l.Now() < b.retryAt {
		finish(b.err)
		return
	}
	done := func(err error) {
		n := l.backoff.failures
		l.backoff = (fetchBackoff{})
		if err != nil {
			l.backoff = fetchBackoff{n + 1, err, l.Now().Add(l.PollInterval / 4 << min(n, 10))}
		}
		finish(err)
	}
	fail := func(err error) {
		if !l.closed {
			l.failOver(endpoint)
			done(fmt.Errorf("the snapshot at %s: %w", endpoint, err))
		}
	}
	l.Source.Snapshot(endpoint, func(file port.SourceFile, err error) {
		if err != nil {
			fail(err)
			return
		}
		s := &sourceSnapshot{close: file.Close}
		// Finding a revision bump scans all rows, which would prolong a freeze.
		frozen := l.state().Phase.Promoting() && l.state().Compared
		var bumped int64
		l.Lane.Run(func() {
			s.File, err = etcddb.Open(file, file.Size())
			if err == nil {
				s.Imported, err = s.Metadata()
			}
			if err == nil && !frozen {
				bumped, err = s.BumpedRevision()
			}
		}, func() {
			if err != nil || l.closed {
				file.Close()
				fail(err)
				return
			}
			l.clusterVersion = new(s.ClusterVersion)
			if !frozen {
				l.bumpRevision = bumped
				l.bumpKnown = true
			}
			next(s, done)
		})
	})
}

// copier proposes the rows of a snapshot that come after the shadow's revision.
type copier struct {
	*Leader
	*sourceSnapshot
	batcher
	done func(error)
	// from is the next row to read.
	from store.Revision
	// staleKeys are keys of an unfinished copy that the source has since deleted and compacted.
	staleKeys []string
	// asEvents is set if the rows continue a complete copy.
	asEvents bool
}

var markCopyResumed = mark.Rare("a shadow resumes its copy from another snapshot")

// copySnapshot copies the keys, then the leases, and last the users. Recording the users marks the
// copy as complete.
func (l *Leader) copySnapshot(endpoint string, done func(error)) {
	l.fetchSnapshot(endpoint, done, func(s *sourceSnapshot, done func(error)) {
		v := l.Acquire()
		step := v.Following().Step
		c := &copier{Leader: l, sourceSnapshot: s, batcher: batcher{after: v.Revision(), incomplete: true},
			from: store.Revision{Main: v.Revision() + 1}}
		l.copying = s
		c.done = func(err error) {
			s.close()
			l.copying = nil
			if err != nil {
				done(err)
				return
			}
			l.needsRecopy = false
			runInOrder(done,
				func(done func(error)) { l.proposeLeases(step, s.Leases, done) },
				func(done func(error)) { l.proposeUsers(step, s.Auth, done) })
		}
		markCopyResumed.HitIf(v.Revision() > 1)
		l.Logger.Log(port.Info, "copying the source's snapshot", "endpoint", endpoint,
			"revision", s.Revision, "bytes", s.Size(), "after-revision", v.Revision())
		c.runOnLane(func() error { return c.findStale(v) }, v.Release)
	})
}

// runOnLane runs work on the lane, and continues the copy.
func (c *copier) runOnLane(work func() error, after func()) { c.runOnLaneThen(work, after, c.next) }

// runOnLaneThen always calls after, and then calls next if work succeeded.
func (c *copier) runOnLaneThen(work func() error, after, next func()) {
	var err error
	c.copying = nil // the lane owns the snapshot
	c.Lane.Run(func() { err = work() }, func() {
		after()
		if c.closed {
			c.close()
			return
		}
		c.copying = c.sourceSnapshot
		then(c.done, next)(err)
	})
}

var markStaleKeys = mark.Rare("an unfinished copy has keys that the next snapshot lacks")

// findStale sets staleKeys. It blocks. If the snapshot is compacted past the shadow, the deletions
// in between are lost. The deleted keys are those without a row before the compacted revision.
func (c *copier) findStale(v *statemachine.View) error {
	if v.Revision() >= c.Compacted-1 || v.Keys() == 0 {
		return nil
	}
	keys := make(map[string]bool, v.Keys())
	v.EachKey(func(key []byte) { keys[string(key)] = true })
	err := c.Stored(store.Revision{}, func(s statemachine.Stored) error {
		if s.Main >= c.Compacted {
			return errRetry
		}
		delete(keys, string(s.Key))
		return nil
	})
	if err != nil && !errors.Is(err, errRetry) {
		return err
	}
	c.staleKeys = slices.Sorted(maps.Keys(keys))
	markStaleKeys.HitIf(len(c.staleKeys) > 0)
	return nil
}

// read queues about PieceBytes of rows. It blocks.
func (c *copier) read() error {
	size := 0
	err := c.Stored(c.from, func(s statemachine.Stored) error {
		if size >= c.PieceBytes {
			return errRetry
		}
		if s.Main >= c.Compacted {
			c.deleteStale()
		}
		change, err := s.Followed()
		c.queue, size = append(c.queue, change), size+sizeOf(&change)
		c.from = store.Revision{Main: s.Main, Sub: s.Sub + 1}
		return err
	})
	if errors.Is(err, errRetry) {
		return nil
	}
	c.deleteStale()
	c.incomplete = false
	return err
}

// deleteStale queues the deletion of staleKeys in the revision before the compacted one. No client
// can read that revision.
func (c *copier) deleteStale() {
	main, sub := c.Compacted-1, int64(0)
	if c.from.Main == main {
		sub = c.from.Sub
	}
	for i, key := range c.staleKeys {
		c.queue = append(c.queue, logentry.Followed{
			KeyValue: store.KeyValue{Key: []byte(key), Mod: main}, Sub: sub + int64(i)})
	}
	c.staleKeys = nil
}

// next proposes a batch, reads more rows, or ends the copy.
func (c *copier) next() {
	if v := c.View(); v.Following().Stopped != "" || v.Revision() != c.after {
		c.done(errRetry)
		return
	}
	changes, ok := c.nextBatch(c.PieceBytes)
	next := c.next
	if !ok && c.incomplete {
		c.runOnLane(c.read, func() {})
		return
	} else if !ok && c.asEvents {
		c.done(nil)
		return
	} else if !ok {
		changes.Head, next = c.Revision, func() { c.done(nil) }
	}
	changes.Copied = !c.asEvents
	changes.Compacted = c.Compacted
	r := &logentry.Follow{Kind: logentry.FollowChanges, Changes: changes, Revision: c.Gaps.End()}
	if c.asEvents { // a first copy serves nothing before it has all leases
		r.Leases = c.newLeases(c.View(), &changes)
		c.fillTTLs(r.Leases)
	}
	c.proposeChanges(r, then(c.done, next))
}
