package client

import (
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/workload"
)

// planWatcher is a stream of watches that a plan tells: it names the stream, and each watch on it.
// When the stream breaks, the next line that names it opens another.
type planWatcher struct {
	*Watcher
	name  string
	named map[string]*watches.Record // looked up, never ranged
}

func isWatch(m proto.Message) bool {
	switch m.(type) {
	case *pb.WatchCreateRequest, *pb.WatchCancelRequest, *pb.WatchProgressRequest:
		return true
	}
	return false
}

// watchName is what a plan calls a watch.
const watchName = "watch"

// watch has a client say something about its watches.
func (p *planCalls) watch(e *plan.Event) {
	r := p.run
	if r.Quiet {
		return
	}
	w := p.watchers[e.Value("who")]
	if w == nil {
		if w = p.openWatcher(e); w == nil {
			return
		}
	}
	if state, err := strconv.ParseUint(e.Value(plan.RestName), 16, 64); err == nil {
		*w.Chance = *prng.At(state)
	}
	switch q := e.Request.(type) {
	case *pb.WatchCreateRequest:
		w.named[e.Value(watchName)] = w.Stream.create(r.related(e).(*pb.WatchCreateRequest), nil)
	case *pb.WatchCancelRequest:
		switch rec := w.named[e.Value(watchName)]; {
		case rec != nil && rec.Compacted() && rec.CancelCall == 0:
			w.Stream.cancel(rec, w.Stream.idOf(rec))
		case rec == nil || w.Stream.Ended[rec]:
			if q.GetWatchId() >= unheardID { // any other may be that of a watch that goes on
				w.Stream.send(cancelRequest(q.GetWatchId()))
			}
		case len(rec.Told) > 0:
			w.Stream.cancel(rec, w.Stream.idOf(rec))
		case q.GetWatchId() != 0 && q.GetWatchId() == rec.Request.GetWatchId():
			// Before the response, the client knows only an id that it has chosen.
			w.Stream.cancel(rec, q.GetWatchId())
		}
	case *pb.WatchProgressRequest:
		w.Stream.AskProgress()
	}
}

// openWatcher opens a stream; nil: there is nobody who would take it.
func (p *planCalls) openWatcher(e *plan.Event) *planWatcher {
	r := p.run
	to, err := r.ToldSeat(e)
	if err != nil || to.Process == nil || to.Host.Paused() || !Serves(to) {
		return nil
	}
	name := e.Value("who")
	source := func(what, begun string) *prng.Source {
		if state, err := strconv.ParseUint(e.Value(begun), 16, 64); err == nil {
			return prng.At(state)
		}
		return r.World.Stream(what + " " + name + " " + strconv.FormatUint(r.Setup.Chance, 10))
	}
	w := &planWatcher{name: name, named: make(map[string]*watches.Record), Watcher: &Watcher{
		Connection: Connection{Run: r, ID: WatcherIDs + len(r.Watchers), Chance: source("watcher", openedChoice), At: to},
		Packs:      source("packs", packsChoice),
		follows:    true,
		workload:   workload.New(r.Setup.Mix, r.World.Stream("watches "+name)),
	}}
	r.ActAs(&w.Connection, "watcher "+name, StaffUser, RootUser)
	w.Stream = NewWatchStream(w.Watcher)
	r.Watchers = append(r.Watchers, w.Watcher)
	p.watchers[name] = w
	p.lookAfter(w, w.Stream)
	return w
}

// lookAfter forgets a stream some time after it has broken.
func (p *planCalls) lookAfter(w *planWatcher, s *watchStream) {
	s.Look(func() {
		switch {
		case w.Stream != s:
		case s.Stands():
			p.lookAfter(w, s)
		default:
			w.Stream = nil
			s.Close()
			for _, rec := range s.Records {
				rec.Live = false
			}
			p.run.Watchers = slices.DeleteFunc(p.run.Watchers, func(o *Watcher) bool { return o == w.Watcher })
			delete(p.watchers, w.name)
		}
	})
}

// openedChoice and packsChoice are where the sources stand that a stream begins with. (restName is
// where the first of them stands at a line.)
const openedChoice, packsChoice = "opened", "packs"

// note notes what a client says about its watches.
func (s *watchStream) note(r *pb.WatchRequest) {
	notes := s.w.Run.Notes
	if notes == nil || s.w.Run.Quiet {
		return
	}
	at := slices.Index(s.w.Run.streams, s)
	if at < 0 {
		at = len(s.w.Run.streams)
		s.w.Run.streams = append(s.w.Run.streams, s)
	}
	n := &plan.Event{At: s.w.Run.World.Now(), What: plan.ClientEvent}
	n.Choose("who", "w"+strconv.Itoa(at))
	n.Choose("at", s.To.Name)
	n.Choose(plan.RestName, strconv.FormatUint(s.w.Chance.State(), 16))
	name := func(rec *watches.Record) {
		if i := slices.Index(s.Records, rec); i >= 0 {
			n.Choose(watchName, strconv.Itoa(i))
		}
	}
	switch {
	case r.GetCreateRequest() != nil:
		n.Request = proto.CloneOf(r.GetCreateRequest())
		name(s.Records[len(s.Records)-1])
		n.Choose(openedChoice, strconv.FormatUint(s.begun[0], 16)) // if it is the stream's first line
		n.Choose(packsChoice, strconv.FormatUint(s.begun[1], 16))
	case r.GetCancelRequest() != nil:
		id := r.GetCancelRequest().GetWatchId()
		n.Request = proto.CloneOf(r.GetCancelRequest())
		if rec := s.byID[id]; rec != nil {
			name(rec)
		} else {
			name(s.asked(id))
		}
	default:
		n.Request = &pb.WatchProgressRequest{}
	}
	s.w.Run.relate(n)
	notes.InPlaceOf("watchers", n)
}

// asked returns the watch that was asked for with an id; nil: none was.
func (s *watchStream) asked(id int64) *watches.Record {
	for _, rec := range s.Records {
		if id != 0 && rec.Request.GetWatchId() == id {
			return rec
		}
	}
	return nil
}
