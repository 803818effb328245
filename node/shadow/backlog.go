package shadow

import (
	"errors"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

var markBacklog = mark.Rare("a shadow reads its backlog from a snapshot")

// farBehind reports whether a snapshot should supply the missed revisions: a watch costs etcd time
// quadratic in their number. If they are compacted, the watch reports that.
func (l *Leader) farBehind() bool {
	revision := l.View().Revision()
	return l.Backlog > 0 && l.head-revision > int64(l.Backlog) && l.compacted <= revision
}

// readBacklog proposes a snapshot's rows after the shadow's revision as ordinary events. The
// same snapshot supplies the users, unless a promotion is checking them.
func (l *Leader) readBacklog(endpoint string, done func(error)) {
	l.usersSyncedAt = l.Now()
	l.fetchSnapshot(endpoint, done, func(s *sourceSnapshot, done func(error)) {
		v := l.View()
		last := v.Revision()
		if s.Compacted > last {
			l.compacted = max(l.compacted, s.Compacted)
			s.close()
			done(errRetry)
			return
		}
		markBacklog.Hit()
		l.Logger.Log(port.Info, "catching up from a snapshot of the source", "endpoint", endpoint,
			"revision", s.Revision, "after-revision", last)
		c := &copier{Leader: l, sourceSnapshot: s, batcher: batcher{after: last, incomplete: true}, asEvents: true,
			from: store.Revision{Main: last + 1}}
		c.done = func(err error) {
			s.close()
			l.copying = nil
			done(err)
		}
		hash := v.Following().LastHash
		verifiable := last > max(1, s.Compacted, v.CompactRevision())
		check := func() error {
			if !verifiable {
				return nil
			}
			return s.checkRevision(last, hash)
		}
		f := *v.Following()
		c.runOnLaneThen(check, func() {}, func() {
			if f.Phase != logentry.Shadowing {
				c.next()
				return
			}
			l.proposeUsers(f.Step, s.Auth, func(error) { c.next() }) // pollUsers retries
		})
	})
}

// checkRevision detects a restored source by the hash of one revision's changes. It blocks.
func (s *sourceSnapshot) checkRevision(revision int64, want uint64) error {
	var hash uint64
	err := s.Stored(store.Revision{Main: revision}, func(row statemachine.Stored) error {
		if row.Main > revision {
			return errRetry
		}
		change, err := row.Followed()
		hash = logentry.ChangesHash(hash, []logentry.Followed{change})
		return err
	})
	switch {
	case err != nil && !errors.Is(err, errRetry):
		return err
	case hash != want:
		return restoredError(revision)
	}
	return nil
}
