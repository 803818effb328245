package watch

import (
	"math"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
)

// progress is what a stream has yet to say about how far its watchers are. While there is something to say, every step has the cohorts look
// as far as the head of its view. The stream reports only what the cohorts have passed, so a report never overtakes an event.
type progress struct {
	requested int   // how many of the client's requests await their answers
	due       int   // watchers whose periodic notification is due
	target    int64 // the head when it was asked for: no lower revision is reported
	sentRev   int64 // the highest revision that any answer has had
	// awaitsHub says that some cohort could not look as far as the head in this step; see advance.
	awaitsHub bool
}

func (p *progress) pending() bool { return p.requested > 0 || p.due > 0 }

func (p *progress) raiseTarget(head int64) { p.target = max(p.target, head) }

// requestProgress notes a client's request. Each has an answer of its own, as with etcd: clients
// count them. Without watchers there is no answer, as with etcd, too.
func (s *Stream) requestProgress() {
	s.progress.requested++
	s.progress.raiseTarget(s.head())
}

// NotifyProgress says that the periodic notification is due. One of the next steps sends an empty response to each watcher that asked for
// notifications and was sent no events since the last one was due.
func (s *Stream) NotifyProgress() {
	p := &s.progress
	p.due = 0
	s.forEachCohort(func(c *cohort) {
		for _, w := range c.watchers {
			if w.progressNotify {
				w.progressDue, w.sentEvents = !w.sentEvents, false
			}
			if w.progressDue {
				p.due++
			}
		}
	})
	if p.due > 0 {
		p.raiseTarget(s.head())
	}
}

func (s *Stream) forEachCohort(f func(*cohort)) {
	for _, t := range s.topics {
		t.forEachCohort(f)
	}
}

// loadMarkedRevs notes how far the hub has looked for each topic, before the marks are taken.
func (p *progress) loadMarkedRevs(topics []*topic) {
	if !p.pending() {
		return
	}
	for _, t := range topics {
		t.markedRev = t.interest.markedRev()
	}
}

// scheduleForProgress has every resting cohort look as far as the head. A queued cohort does so once it has done what it is queued for.
func (s *Stream) scheduleForProgress(v *statemachine.View) {
	s.progress.awaitsHub = false
	for _, t := range s.topics {
		for _, c := range t.live {
			if c != nil && !c.queued {
				s.scheduleToHead(c, v)
			}
		}
	}
}

var markProgressAwaitsHub = mark.Staged("progress can't be told yet: a compaction hides what the hub has yet to look at")

// scheduleToHead has a resting cohort look at what the hub had not seen when this step began: the few events that are published, but not marked yet.
// A compaction may have hidden some of them. Then only the hub can say whether they concerned the cohort. It does so in the turn that is
// running, or in the one that attaches the topic, and a later step finds its mark.
func (s *Stream) scheduleToHead(c *cohort, v *statemachine.View) {
	head, first := v.Revision(), max(c.next, c.topic.markedRev+1)
	if first < v.CompactRevision() && first <= head {
		markProgressAwaitsHub.Hit()
		s.progress.awaitsHub = true
		return
	}
	s.schedule(c, first, head)
}

// progressResponsesMax is how many requests a step answers. Any number may wait while watchers lag.
const progressResponsesMax = 256

var markProgressDeferred = mark.New("progress is asked for, and can't be told yet: the client knows of a higher revision")

// appendProgress reports what has become true by the end of a step. When no cohort has anything left
// to do, no report is left either, unless more says that they are too many for one step.
func (s *Stream) appendProgress(out []Response, head int64) (_ []Response, more bool) {
	p := &s.progress
	if p.due > 0 {
		p.due = 0
		s.forEachCohort(func(c *cohort) { out = p.appendNotifications(c, head, out) })
	}
	if p.requested == 0 {
		return out, false
	}
	syncedRev, hasWatchers := int64(math.MaxInt64), false // what every watcher has passed
	s.forEachCohort(func(c *cohort) { syncedRev, hasWatchers = min(syncedRev, c.next-1), true })
	switch {
	case hasWatchers && syncedRev < max(p.target, p.sentRev), hasWatchers && syncedRev < head && s.anyStartsAfter(syncedRev+1):
		markProgressDeferred.Hit()
		return out, false // a client was told a higher revision, or watches from one: reporting a lower revision looks like going backwards
	case hasWatchers && !s.anyStartsAfter(syncedRev+1):
		p.sentRev = syncedRev
		for range min(p.requested, progressResponsesMax) {
			out = append(out, Response{WatchID: EveryWatch, Revision: syncedRev})
			p.requested--
		}
	default:
		p.requested = 0
	}
	return out, p.requested > 0
}

// anyStartsAfter says that some watcher starts after a revision. Then that revision is not reported, as by etcd: a client that comes back goes
// on from the last revision it was told, and would be told of events before its start.
func (s *Stream) anyStartsAfter(revision int64) (found bool) {
	s.forEachCohort(func(c *cohort) {
		if c.maxWatcherNext <= revision {
			return
		}
		for _, w := range c.watchers {
			found = found || w.next > revision
		}
	})
	return found
}

var markNotifyDeferred = mark.Rare("the periodic progress of a watch that lags is told later")

// appendNotifications sends a cohort's due notifications, and counts those that stay due.
func (p *progress) appendNotifications(c *cohort, head int64, out []Response) []Response {
	for _, w := range c.watchers {
		switch {
		case !w.progressDue:
		case c.next <= p.target:
			markNotifyDeferred.Hit()
			p.due++
		default:
			w.progressDue = false
			if syncedRev := max(w.next, c.next) - 1; syncedRev <= head {
				p.sentRev = max(p.sentRev, syncedRev)
				out = append(out, Response{WatchID: w.id, Revision: syncedRev})
			}
		}
	}
	return out
}
