package client

import (
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/report/story"
)

// serverWatches mirrors the member's side of a watch stream for the story: the watch behind each
// id, and its cursor.
type serverWatches struct {
	createRequests int // handled so far
	byID           map[int64]*watches.Record
	cursors        []watch.Cursor
}

// updateCursors saves the current cursors, and returns the previous ones.
func (s *serverWatches) updateCursors(w *watch.Stream) (before []watch.Cursor) {
	before, s.cursors = s.cursors, w.Cursors()
	return before
}

// watchScan is one step of a watch: the revisions that the member scanned, and the events that it
// sent.
type watchScan struct {
	watch       *watches.Record
	first, last int64
	sent        []*mvccpb.Event
}

// describeOmitted describes the events in these revisions that the watch should have received, but
// did not.
func (s *watchScan) describeOmitted(t *observed.CommittedLog) string {
	events := watches.MissedEvents(t, s.watch, s.first, s.last, s.sent)
	if len(events) == 0 {
		return ""
	}
	return ". It OMITS " + eventsText(events)
}

// maxEventsShown limits the events printed for one scan.
const maxEventsShown = 4

func eventsText(events []*mvccpb.Event) string {
	if len(events) == 0 {
		return "nothing"
	}
	var texts []string
	for _, e := range events[:min(len(events), maxEventsShown)] {
		texts = append(texts, observed.FormatMessage(e))
	}
	if more := len(events) - maxEventsShown; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(texts, " ")
}

// watchName names a watch as violations do.
func (cl *Clients) watchName(rec *watches.Record) string {
	if rec == nil {
		return "an unknown watch"
	}
	return fmt.Sprintf("watch %d", slices.Index(cl.Watches, rec))
}

// logCancel adds a cancel request to the story.
func (s *watchStream) logCancel(rec *watches.Record) {
	if s.watcher.Run.Story.Telling {
		s.watcher.Run.Story.SayOf(story.OfClients, "watcher %d sends %s a cancel for %s", s.watcher.ID, s.To.Name, s.watcher.Run.watchName(rec))
	}
}

// responseText formats a response without its watch id.
func responseText(resp *pb.WatchResponse) string {
	return strings.TrimPrefix(observed.FormatMessage(resp), fmt.Sprintf("watch %d ", resp.GetWatchId()))
}

// logResponse adds a received response to the story.
func (s *watchStream) logResponse(resp *pb.WatchResponse) {
	if !s.watcher.Run.Story.Telling {
		return
	}
	subject, rec := "all its watches", s.watchOf(resp)
	if rec != nil {
		subject = s.watcher.Run.watchName(rec)
	}
	s.watcher.Run.Story.SayOf(story.OfClients, "watcher %d receives from %s for %s: %s", s.watcher.ID, s.To.Name, subject, responseText(resp))
}

// logHandled adds the member's handling of a request to the story.
func (s *watchStream) logHandled(before []watch.Cursor, r *pb.WatchRequest) {
	if !s.watcher.Run.Story.Telling {
		return
	}
	switch {
	case r.GetCreateRequest() != nil:
		rec := s.Records[s.server.createRequests]
		s.server.createRequests++
		for _, c := range s.server.cursors {
			if cursorOf(before, c.Watch) == nil {
				s.server.byID[c.Watch] = rec
				s.logServerf("starts %s at revision %d%s", s.watcher.Run.watchName(rec), c.Next, s.lagText(&c, c.Next))
			}
		}
	case r.GetProgressRequest() != nil:
		for i := range before {
			c := &before[i]
			s.logServerf("receives a progress request; %s is at next revision %d%s", s.watcher.Run.watchName(s.server.byID[c.Watch]), c.Next, s.lagText(c, c.Next))
		}
	case r.GetCancelRequest() != nil:
		id := r.GetCancelRequest().GetWatchId()
		rec := s.server.byID[id]
		if c := cursorOf(before, id); c != nil && cursorOf(s.server.cursors, id) == nil {
			s.logServerf("cancels %s on request, at next revision %d%s", s.watcher.Run.watchName(rec), c.Next, s.lagText(c, c.Next))
		} else if rec != nil {
			s.logServerf("ignores a cancel for %s", s.watcher.Run.watchName(rec))
		}
	}
}

// logStep adds each watch's progress in a step to the story.
func (s *watchStream) logStep(before []watch.Cursor, out []watch.Response) {
	if !s.watcher.Run.Story.Telling {
		return
	}
	for i := range before {
		prev, cur := &before[i], cursorOf(s.server.cursors, before[i].Watch)
		if cur == nil || cur.Next == prev.Next {
			continue
		}
		scan := &watchScan{watch: s.server.byID[prev.Watch], first: prev.Next, last: cur.Next - 1}
		for n := range out {
			if out[n].WatchID != prev.Watch {
				continue
			}
			for part := range out[n].Messages() {
				scan.sent = append(scan.sent, part.Message(nil).GetEvents()...)
			}
		}
		if scan.watch == nil {
			continue
		}
		s.logServerf("has scanned %s for %s%s%s: %s", revisionsText(scan.first, scan.last), s.watcher.Run.watchName(scan.watch), s.lagText(cur, prev.Next), s.cohortText(prev), eventsText(scan.sent))
		lines := s.watcher.Run.Story.Lines
		lines[len(lines)-1].Last = scan.describeOmitted
	}
}

func revisionsText(first, last int64) string {
	if first == last {
		return fmt.Sprintf("revision %d", first)
	}
	return fmt.Sprintf("revisions %d to %d", first, last)
}

// lagText describes how far a watch is behind the member's newest revision. from is the first
// revision that it needs.
func (s *watchStream) lagText(c *watch.Cursor, from int64) string {
	v := s.Res.Member.AcquireView()
	defer v.Release()
	state := "catching up"
	if c.Synced {
		state = "synced"
	}
	text := fmt.Sprintf(" (%s; the newest is %d", state, v.Revision())
	if from < v.CompactRevision() {
		text += fmt.Sprintf(", and all before %d is compacted", v.CompactRevision())
	}
	return text + ")"
}

// cohortText names the other watches that share a catching-up watch's cursor.
func (s *watchStream) cohortText(c *watch.Cursor) string {
	var names []string
	for _, id := range c.Shared {
		if id != c.Watch && !c.Synced {
			names = append(names, s.watcher.Run.watchName(s.server.byID[id]))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return ", together with " + strings.Join(names, " and ")
}

// logServerf adds a line about the member's side to the story.
func (s *watchStream) logServerf(format string, args ...any) {
	s.watcher.Run.Story.SayOf(story.OfServing, "%s %s", s.To.Name, fmt.Sprintf(format, args...))
}

func cursorOf(all []watch.Cursor, id int64) *watch.Cursor {
	for i := range all {
		if all[i].Watch == id {
			return &all[i]
		}
	}
	return nil
}
