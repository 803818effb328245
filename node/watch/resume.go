package watch

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
)

// This file ends a stream whose client will resume its watches on a new one.

// ErrReauthenticate, as a result of Options.Authorize, halts the whole stream instead of cancelling
// one watch. The stream then takes no request and sends no event, and its owner calls End. clientv3
// retries this code: it logs in again, and resumes.
var ErrReauthenticate = status.Error(codes.Unavailable,
	"detcd: the watch stream's token or permissions have changed; log in again, and resume")

// AllRanges reports whether every watched range satisfies a condition. Options.Authorize may call
// it.
func (s *Stream) AllRanges(satisfies func(key, end []byte) bool) bool {
	for _, t := range s.topics {
		if !satisfies([]byte(t.span.start), t.span.rangeEnd()) {
			return false
		}
	}
	return true
}

// End halts the stream, and returns its last responses, including those of NotifyUnresumable.
func (s *Stream) End() []Response {
	s.halted = true
	s.NotifyUnresumable()
	last := s.controlResponses
	s.controlResponses = nil
	return last
}

// NotifyUnresumable queues a progress notification for each watcher whose client would resume at a
// compacted revision, or at an event from before the watch. The notification stops before the first
// unsent event.
//
// A watcher that has requested notifications gets one for any old revision, as this member may have
// missed a compaction. The others get none: their programs may expect events in every response. Nor
// is the revision of a watcher's last events reported, as clientv3 3.4 and early 3.5 resume there,
// and would get them twice.
func (s *Stream) NotifyUnresumable() {
	for _, t := range s.topics {
		t.markedRev = t.watchedRange.markedRev() // before the marks, as in a step
	}
	s.takeMarks()
	v := s.port.AcquireView()
	defer v.Release()
	s.forEachCohort(func(c *cohort) {
		scannedRev := c.scannedRev(c.topic.markedRev)
		for _, w := range c.watchers {
			syncedRev := max(scannedRev, w.next-1)
			atRisk := w.progressNotify || w.sentUpTo < v.CompactRevision()
			if atRisk && w.sentUpTo < syncedRev || w.resumesEarly && s.hasEventAt(c, v, w.sentUpTo) {
				s.progress.sentRev = max(s.progress.sentRev, syncedRev)
				progress := Response{WatchID: w.id, Revision: syncedRev}
				s.controlResponses = append(s.controlResponses, progress)
			}
		}
	})
}

var markWouldRepeat = mark.Rare("a watch that ends would resume at an event from before it began")

// hasEventAt reports whether a revision has an event for the cohort's watchers.
func (s *Stream) hasEventAt(c *cohort, v *statemachine.View, rev int64) bool {
	sp := c.topic.span
	events, err := v.EventsIn([]byte(sp.start), sp.rangeEnd(), rev, rev, s.options.Seek)
	if err != nil {
		return false // it is compacted
	}
	for e, ok := events.Next(); ok && e.Revision().Main <= rev; e, ok = events.Next() {
		if c.matches(e) {
			markWouldRepeat.Hit()
			return true
		}
	}
	return false
}
