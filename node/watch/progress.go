package watch

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
)

// progress tracks a stream's pending progress notifications. While any is pending, each step makes
// the cohorts scan up to the head of its view. The stream reports only revisions that the cohorts
// have passed, so a notification never overtakes an event.
type progress struct {
	requested int   // unanswered progress requests
	due       int   // watchers whose periodic notification is due
	target    int64 // the head at request time; no lower revision is reported
	sentRev   int64 // highest revision sent with events or progress
	// awaitsRegistry is set if a cohort could not scan up to the head in this step; see
	// scheduleToHead.
	awaitsRegistry bool
	// allAttached is set if every topic is known to be attached. The topics then share markedRev,
	// the registry's at the start of the step, so a progress request need not visit them. Otherwise
	// markedRev is 0.
	allAttached bool
	markedRev   int64
	// maxStart is the highest start revision of any watcher so far.
	maxStart int64
}

func (p *progress) pending() bool { return p.requested > 0 || p.due > 0 }

func (p *progress) raiseTarget(head int64) { p.target = max(p.target, head) }

// requestProgress records a progress request. As in etcd, each request gets its own response, since
// clients count them, and a stream without watchers does not respond.
func (s *Stream) requestProgress() {
	s.progress.requested++
	s.progress.raiseTarget(s.head())
}

// NotifyProgress schedules the periodic progress notification. A later step sends an empty response
// to each watcher that requested notifications and was sent no events since the previous call.
func (s *Stream) NotifyProgress() {
	p := &s.progress
	p.due = 0
	s.forEachCohort(func(c *cohort) {
		for _, w := range c.watchers {
			if w.progressNotify {
				w.progressDue = !w.sentEvents
				w.sentEvents = false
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

// loadMarkedRevs records the topics' markedRev. It must run before the marks are taken.
func (p *progress) loadMarkedRevs(topics []*topic) {
	p.markedRev = 0
	if !p.pending() || len(topics) == 0 {
		return
	}
	if p.allAttached {
		p.markedRev = topics[0].watchedRange.markedRev()
		return
	}
	p.allAttached = true
	for _, t := range topics {
		t.markedRev = t.watchedRange.markedRev()
		p.allAttached = p.allAttached && t.markedRev > 0
	}
}

// scheduleForProgress schedules every idle cohort up to the head. A queued cohort follows once it
// has finished its current work.
func (s *Stream) scheduleForProgress(v *statemachine.View) {
	s.progress.awaitsRegistry = false
	if s.progress.due == 0 && s.progress.markedRev >= v.Revision() {
		return // every event has its mark, so the idle cohorts have nothing to scan
	}
	for _, t := range s.topics {
		for _, c := range t.live {
			if c != nil && !c.queued {
				s.scheduleToHead(c, v)
			}
		}
	}
}

var markProgressAwaitsRegistry = mark.Staged(
	"watch progress waits for the registry: unmarked events are compacted")

// scheduleToHead schedules an idle cohort for the few events that were published but not yet marked
// when the step began. If a compaction has removed some of them, only the registry knows whether
// they matched. It decides that in the current turn, or in the one that attaches the topic, and a
// later step finds the mark.
func (s *Stream) scheduleToHead(c *cohort, v *statemachine.View) {
	head, first := v.Revision(), max(c.next, c.topic.markedRev+1, s.progress.markedRev+1)
	if first < v.CompactRevision() && first <= head {
		markProgressAwaitsRegistry.Hit()
		s.progress.awaitsRegistry = true
		return
	}
	s.schedule(c, first, head)
}

// progressResponsesMax bounds the requests that one step answers. Any number may be pending while
// watchers lag.
var progressResponsesMax = mark.NewThreshold("watch.progressResponsesMax", 1, 256)

var markProgressDeferred = mark.New("a progress response is deferred, as the client knows a higher revision")

// appendProgress appends the progress responses that are valid at the end of a step. Once all
// cohorts are idle, none stays pending, unless more reports that there are too many for one step.
func (s *Stream) appendProgress(out []Response, head int64) (_ []Response, more bool) {
	p := &s.progress
	if p.due > 0 {
		p.due = 0
		s.forEachCohort(func(c *cohort) { out = p.appendNotifications(c, head, out) })
	}
	if p.requested == 0 {
		return out, false
	}
	syncedRev, startsLater := s.syncedRev(head)
	switch {
	case syncedRev < max(p.target, p.sentRev), syncedRev < head && startsLater:
		markProgressDeferred.Hit()
		// the client has seen or requested a higher revision, and must not go back
		return out, false
	case len(s.watchers) > 0 && !startsLater:
		p.sentRev = syncedRev
		for range min(p.requested, progressResponsesMax.Get()) {
			out = append(out, Response{WatchID: EveryWatch, Revision: syncedRev})
			p.requested--
		}
	default:
		p.requested = 0
	}
	return out, p.requested > 0
}

// syncedRev returns the revision that every watcher has passed at the end of a step, and whether
// one starts after the next. It takes O(1) time if no cohort has work left.
func (s *Stream) syncedRev(head int64) (revision int64, startsLater bool) {
	p := &s.progress
	idle := s.live.len()+s.behind.len()+s.suspended == 0
	if idle && p.markedRev >= head && p.maxStart <= head+1 {
		return head, false
	}
	revision = head
	s.forEachCohort(func(c *cohort) { revision = min(revision, c.scannedRev(p.markedRev)) })
	return revision, s.anyStartsAfter(revision + 1)
}

// anyStartsAfter reports whether a watcher starts after revision. As in etcd, that revision is then
// not reported: a reconnecting client resumes from it, and would get events from before its start.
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

var markNotifyDeferred = mark.Rare("a lagging watcher's periodic progress notification is deferred")

// appendNotifications appends a cohort's due notifications, and counts those that stay due.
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
