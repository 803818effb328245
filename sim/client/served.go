package client

import (
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/story"
)

// service is what a story knows of a stream on the member's side: which watch an id stands for there, and how far each was.
type service struct {
	asked   int // how many watches the member was asked for
	byID    map[int64]*watches.Record
	cursors []watch.Cursor
}

// look notes how far the watches are now, and returns how far they were.
func (s *service) look(w *watch.Stream) (before []watch.Cursor) {
	before, s.cursors = s.cursors, w.Cursors()
	return before
}

// search is what a member did for a watch at a time: it went through some revisions, and told the client of some events there.
type search struct {
	of          *watches.Record
	first, last int64
	told        []*mvccpb.Event
}

// leftOut tells what the log has for the watch in these revisions, and the client was not told of.
func (g *search) leftOut(t *linearizability.Truth) string {
	events := watches.LeftOut(t, g.of, g.first, g.last, g.told)
	if len(events) == 0 {
		return ""
	}
	return ". It LEAVES OUT " + eventsText(events)
}

// eventsShown is how many events are told of a search.
const eventsShown = 4

func eventsText(events []*mvccpb.Event) string {
	if len(events) == 0 {
		return "nothing"
	}
	var texts []string
	for _, e := range events[:min(len(events), eventsShown)] {
		texts = append(texts, linearizability.Text(e))
	}
	if more := len(events) - eventsShown; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(texts, " ")
}

// nameOfWatch names a watch as violations do.
func (r *Clients) nameOfWatch(rec *watches.Record) string {
	if rec == nil {
		return "no watch that it has"
	}
	return fmt.Sprintf("watch %d", slices.Index(r.Watches, rec))
}

// tellCancel tells that the client asks for the end of a watch.
func (s *watchStream) tellCancel(rec *watches.Record) {
	if s.w.Run.Story.Telling {
		s.w.Run.Story.SayOf(story.OfClients, "watcher %d asks %s to end %s", s.w.ID, s.To.Name, s.w.Run.nameOfWatch(rec))
	}
}

// toldText writes a response, without the number that the member has given to its watch.
func toldText(resp *pb.WatchResponse) string {
	return strings.TrimPrefix(linearizability.Text(resp), fmt.Sprintf("watch %d ", resp.GetWatchId()))
}

// tellTold tells what has come to the client.
func (s *watchStream) tellTold(resp *pb.WatchResponse) {
	if !s.w.Run.Story.Telling {
		return
	}
	of, rec := "all its watches", s.watchOf(resp)
	if rec != nil {
		of = s.w.Run.nameOfWatch(rec)
	}
	s.w.Run.Story.SayOf(story.OfClients, "watcher %d is told by %s of %s: %s", s.w.ID, s.To.Name, of, toldText(resp))
}

// tellHandled tells what the member made of a request of the stream's client.
func (s *watchStream) tellHandled(before []watch.Cursor, r *pb.WatchRequest) {
	if !s.w.Run.Story.Telling {
		return
	}
	switch {
	case r.GetCreateRequest() != nil:
		rec := s.Records[s.served.asked]
		s.served.asked++
		for _, c := range s.served.cursors {
			if cursorOf(before, c.Watch) == nil {
				s.served.byID[c.Watch] = rec
				s.serves("begins %s at revision %d%s", s.w.Run.nameOfWatch(rec), c.Next, s.lag(&c, c.Next))
			}
		}
	case r.GetProgressRequest() != nil:
		for i := range before {
			c := &before[i]
			s.serves("is asked how far the watches are. For %s it has yet to look at revision %d and later%s", s.w.Run.nameOfWatch(s.served.byID[c.Watch]), c.Next, s.lag(c, c.Next))
		}
	case r.GetCancelRequest() != nil:
		id := r.GetCancelRequest().GetWatchId()
		rec := s.served.byID[id]
		if c := cursorOf(before, id); c != nil && cursorOf(s.served.cursors, id) == nil {
			s.serves("ends %s, as its client asks. It had yet to look at revision %d and later%s", s.w.Run.nameOfWatch(rec), c.Next, s.lag(c, c.Next))
		} else if rec != nil {
			s.serves("does not end %s, as its client asks", s.w.Run.nameOfWatch(rec))
		}
	}
}

// tellStep tells how far a step took each watch.
func (s *watchStream) tellStep(before []watch.Cursor, out []watch.Response) {
	if !s.w.Run.Story.Telling {
		return
	}
	for i := range before {
		was, now := &before[i], cursorOf(s.served.cursors, before[i].Watch)
		if now == nil || now.Next == was.Next {
			continue
		}
		g := &search{of: s.served.byID[was.Watch], first: was.Next, last: now.Next - 1}
		for n := range out {
			if out[n].WatchID != was.Watch {
				continue
			}
			for part := range out[n].Messages() {
				g.told = append(g.told, part.Message(nil).GetEvents()...)
			}
		}
		if g.of == nil {
			continue
		}
		s.serves("has gone through %s for %s%s%s: %s", revisionsText(g.first, g.last), s.w.Run.nameOfWatch(g.of), s.lag(now, was.Next), s.company(was), eventsText(g.told))
		lines := s.w.Run.Story.Lines
		lines[len(lines)-1].Last = g.leftOut
	}
}

func revisionsText(first, last int64) string {
	if first == last {
		return fmt.Sprintf("revision %d", first)
	}
	return fmt.Sprintf("revisions %d to %d", first, last)
}

// lag says how far a watch is from the member's newest revision. from is the first revision that matters to it.
func (s *watchStream) lag(c *watch.Cursor, from int64) string {
	v := s.Res.Member.AcquireView()
	defer v.Release()
	how := "catching up"
	if c.Level {
		how = "level"
	}
	text := fmt.Sprintf(" (%s; the newest is %d", how, v.Revision())
	if from < v.CompactRevision() {
		text += fmt.Sprintf(", and all before %d is compacted", v.CompactRevision())
	}
	return text + ")"
}

// company names the other watches that a watch shares its cursor with while it catches up.
func (s *watchStream) company(c *watch.Cursor) string {
	var names []string
	for _, id := range c.Shared {
		if id != c.Watch && !c.Level {
			names = append(names, s.w.Run.nameOfWatch(s.served.byID[id]))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return ", together with " + strings.Join(names, " and ")
}

// serves tells what the member does for a watch.
func (s *watchStream) serves(format string, args ...any) {
	s.w.Run.Story.SayOf(story.OfServing, "%s %s", s.To.Name, fmt.Sprintf(format, args...))
}

func cursorOf(all []watch.Cursor, id int64) *watch.Cursor {
	for i := range all {
		if all[i].Watch == id {
			return &all[i]
		}
	}
	return nil
}
