package sim

import (
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/workload"
)

// planWatcher is a stream of watches that a plan tells: it names the stream, and each watch on it.
// When the stream breaks, the next line that names it opens another.
type planWatcher struct {
	*watcher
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
func (p *planCalls) watch(e *PlanEvent) {
	r := p.run
	if r.quiet {
		return
	}
	w := p.watchers[e.value("who")]
	if w == nil {
		if w = p.openWatcher(e); w == nil {
			return
		}
	}
	if state, err := strconv.ParseUint(e.value(restName), 16, 64); err == nil {
		*w.chance = *prng.At(state)
	}
	switch q := e.Request.(type) {
	case *pb.WatchCreateRequest:
		w.named[e.value(watchName)] = w.stream.create(r.related(e).(*pb.WatchCreateRequest), nil)
	case *pb.WatchCancelRequest:
		switch rec := w.named[e.value(watchName)]; {
		case rec == nil || w.stream.ended[rec]:
			if q.GetWatchId() >= unheardID { // any other may be that of a watch that goes on
				w.stream.send(cancelRequest(q.GetWatchId()))
			}
		case len(rec.Told) > 0:
			w.stream.cancel(rec, w.stream.idOf(rec))
		default:
			w.stream.cancel(rec, q.GetWatchId())
		}
	case *pb.WatchProgressRequest:
		w.stream.askProgress()
	}
}

// openWatcher opens a stream; nil: there is nobody who would take it.
func (p *planCalls) openWatcher(e *PlanEvent) *planWatcher {
	r := p.run
	to, err := r.toldSeat(e)
	if err != nil || to.now == nil || to.host.Paused() || !to.serves() {
		return nil
	}
	name := e.value("who")
	source := func(what, begun string) *prng.Source {
		if state, err := strconv.ParseUint(e.value(begun), 16, 64); err == nil {
			return prng.At(state)
		}
		return r.world.Stream(what + " " + name + " " + strconv.FormatUint(r.setup.Chance, 10))
	}
	w := &planWatcher{name: name, named: make(map[string]*watches.Record), watcher: &watcher{
		connection: connection{run: r, id: watcherIDs + len(r.watchers), chance: source("watcher", openedChoice), at: to},
		packs:      source("packs", packsChoice),
		follows:    true,
		make:       workload.New(r.setup.Mix, r.world.Stream("watches "+name)),
	}}
	r.actAs(&w.connection, "watcher "+name, staffUser, rootUser)
	w.stream = newWatchStream(w.watcher)
	r.watchers = append(r.watchers, w.watcher)
	p.watchers[name] = w
	p.lookAfter(w, w.stream)
	return w
}

// lookAfter forgets a stream some time after it has broken.
func (p *planCalls) lookAfter(w *planWatcher, s *watchStream) {
	s.look(func() {
		switch {
		case w.stream != s:
		case s.stands():
			p.lookAfter(w, s)
		default:
			w.stream = nil
			s.close()
			for _, rec := range s.records {
				rec.Live = false
			}
			p.run.watchers = slices.DeleteFunc(p.run.watchers, func(o *watcher) bool { return o == w.watcher })
			delete(p.watchers, w.name)
		}
	})
}

// openedChoice and packsChoice are where the sources stand that a stream begins with. (restName is
// where the first of them stands at a line.)
const openedChoice, packsChoice = "opened", "packs"

// note notes what a client says about its watches.
func (s *watchStream) note(r *pb.WatchRequest) {
	notes := s.w.run.notes
	if notes == nil || s.w.run.quiet {
		return
	}
	at := slices.Index(notes.streams, s)
	if at < 0 {
		at = len(notes.streams)
		notes.streams = append(notes.streams, s)
	}
	n := &PlanEvent{At: s.w.run.world.Now(), What: clientEvent}
	n.choose("who", "w"+strconv.Itoa(at))
	n.choose("at", s.to.name)
	n.choose(restName, strconv.FormatUint(s.w.chance.State(), 16))
	name := func(rec *watches.Record) {
		if i := slices.Index(s.records, rec); i >= 0 {
			n.choose(watchName, strconv.Itoa(i))
		}
	}
	switch {
	case r.GetCreateRequest() != nil:
		n.Request = proto.CloneOf(r.GetCreateRequest())
		name(s.records[len(s.records)-1])
		n.choose(openedChoice, strconv.FormatUint(s.begun[0], 16)) // if it is the stream's first line
		n.choose(packsChoice, strconv.FormatUint(s.begun[1], 16))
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
	s.w.run.relate(n)
	notes.inPlaceOf("watchers", n)
}

// asked returns the watch that was asked for with an id; nil: none was.
func (s *watchStream) asked(id int64) *watches.Record {
	for _, rec := range s.records {
		if id != 0 && rec.Request.GetWatchId() == id {
			return rec
		}
	}
	return nil
}
