package search

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// watch is a watcher's claim: its steps have all changes to its keys in the revisions from from to
// through. Events that are merely late, or that a compaction removed, are beyond through.
type watch struct {
	*Watch
	from, through int64
	// steps are in order of revision. A progress notification is a step without events.
	steps []*step
}

// addWatch adds a step for each revision that a watcher received. It checks that they are in order,
// and that none is repeated or split between responses.
func (c *checker) addWatch(recorded *Watch) *refutation {
	w := &watch{Watch: recorded, from: recorded.Request.GetStartRevision()}
	if w.from <= 0 {
		w.from = math.MaxInt64
	}
	c.watches = append(c.watches, w)
	var events []*mvccpb.Event
	for _, d := range recorded.Deliveries {
		resp := d.Response
		revision := resp.GetHeader().GetRevision()
		events = append(events, resp.GetEvents()...)
		switch {
		case resp.GetFragment():
			continue
		case len(events) > 0:
		case resp.GetCanceled() || resp.GetCompactRevision() != 0:
		case resp.GetCreated():
			if w.Request.GetStartRevision() <= 0 && revision > 0 {
				w.from = revision + 1
			}
		case revision > w.through:
			c.addWatchStep(w, &step{revision: revision, returned: d.At})
		}
		for len(events) > 0 {
			s := &step{revision: events[0].GetKv().GetModRevision(), returned: d.At}
			n := 1
			for n < len(events) && events[n].GetKv().GetModRevision() == s.revision {
				n++
			}
			s.events = events[:n:n]
			events = events[n:]
			c.result.Events += n
			through := w.through
			c.addWatchStep(w, s)
			switch {
			case s.revision < max(w.Request.GetStartRevision(), 1) || s.revision > math.MaxInt64/4:
				return contradiction(s, "A watcher received an event from before its start.")
			case s.revision <= through:
				return contradiction(s, fmt.Sprintf("A watcher received revision %d after it had "+
					"reached revision %d.", s.revision, through), w.steps[len(w.steps)-2])
			}
			w.from = min(w.from, s.revision) // etcd may read the header after it adds the watcher
		}
	}
	return nil
}

func (c *checker) addWatchStep(w *watch, s *step) {
	s.operation = noOperation
	s.watch = w
	w.through = s.revision
	w.steps = append(w.steps, s)
	c.timeline = append(c.timeline, s)
}

// wants reports whether a watcher must receive a change.
func (w *watch) wants(c change) bool {
	filter := pb.WatchCreateRequest_NOPUT
	if c.after == nil {
		filter = pb.WatchCreateRequest_NODELETE
	}
	return inRange(c.key, w.Request.GetKey(), w.Request.GetRangeEnd()) &&
		!slices.Contains(w.Request.GetFilters(), filter)
}

// matchSilence checks that no watcher skipped the revision that the step wrote.
func (e *execution) matchSilence(watches []*watch) *mismatch {
	revision := e.step.revision
	for _, w := range watches {
		i := slices.IndexFunc(e.now.changes, w.wants)
		if revision < w.from || revision > w.through || i < 0 {
			continue
		}
		next, found := slices.BinarySearchFunc(w.steps, revision, func(s *step, r int64) int {
			return cmp.Compare(s.revision, r)
		})
		if !found || len(w.steps[next].events) == 0 {
			m := e.missedEvent(e.now.changes[i]).about(w.steps[max(next-1, 0) : next+1]...)
			m.blamed = w.steps[next]
			return m
		}
	}
	return nil
}

// matchEvents checks that the step's events are the changes of its revision.
func (e *execution) matchEvents() *mismatch {
	s := e.step
	if len(s.events) == 0 {
		return nil
	}
	writer := e.now.writer
	if writer == nil || writer.revision != s.revision {
		return e.eventWithoutWrite(s.events[0])
	}
	var changes []change
	for _, c := range e.now.changes {
		if s.watch.wants(c) {
			changes = append(changes, c)
		}
	}
	for _, event := range s.events {
		kv := event.GetKv()
		i := slices.IndexFunc(changes, func(c change) bool {
			return bytes.Equal(c.key, kv.GetKey()) &&
				(c.after == nil) == (event.GetType() == mvccpb.Event_DELETE)
		})
		if i < 0 {
			return e.extraEvent(event).about(writer)
		}
		after := changes[i].after
		if after != nil && !after.is(kv, false) {
			return e.wrongKey(kv.GetKey(), after, kv).about(writer)
		}
		// A compaction may have removed the previous version, so an event need not have it.
		if previous := event.GetPrevKv(); previous != nil {
			if old := e.now.previous(kv.GetKey()); !old.is(previous, false) {
				return e.wrongKey(kv.GetKey(), old, previous).about(writer)
			}
		}
		if i == 0 {
			changes = changes[1:]
		} else {
			changes = slices.Delete(changes, i, i+1)
		}
	}
	if len(changes) > 0 {
		return e.missedEvent(changes[0]).about(writer)
	}
	return nil
}
