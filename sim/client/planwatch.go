package client

import (
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world/prng"
)

// planWatcher is a watch stream that a plan drives. The plan names the stream and each of its
// watches. After the stream breaks, the next line that names it opens another.
type planWatcher struct {
	*Watcher
	name   string
	byName map[string]*watches.Record // never iterated
}

func isWatchRequest(m proto.Message) bool {
	switch m.(type) {
	case *pb.WatchCreateRequest, *pb.WatchCancelRequest, *pb.WatchProgressRequest:
		return true
	}
	return false
}

// watchChoice names a watch in a plan.
const watchChoice = "watch"

// sendWatchRequest sends the watch request of a plan event.
func (p *planCalls) sendWatchRequest(e *plan.Event) {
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
		*w.Rand = *prng.At(state)
	}
	switch q := e.Request.(type) {
	case *pb.WatchCreateRequest:
		w.byName[e.Value(watchChoice)] = w.Stream.create(r.resolveRequest(e).(*pb.WatchCreateRequest), nil)
	case *pb.WatchCancelRequest:
		switch rec := w.byName[e.Value(watchChoice)]; {
		case rec != nil && rec.Compacted() && rec.CancelCall == 0:
			w.Stream.cancel(rec, w.Stream.idOf(rec))
		case rec == nil || w.Stream.Ended[rec]:
			if q.GetWatchId() >= earlyCancelIDBase { // any other id may belong to a live watch
				w.Stream.send(cancelRequest(q.GetWatchId()))
			}
		case len(rec.Responses) > 0:
			w.Stream.cancel(rec, w.Stream.idOf(rec))
		case q.GetWatchId() != 0 && q.GetWatchId() == rec.Request.GetWatchId():
			// Before the response, the client knows only an id that it has chosen.
			w.Stream.cancel(rec, q.GetWatchId())
		}
	case *pb.WatchProgressRequest:
		w.Stream.AskProgress()
	}
}

// openWatcher opens a stream, or returns nil if the member cannot accept it.
func (p *planCalls) openWatcher(e *plan.Event) *planWatcher {
	r := p.run
	to, err := r.PlannedReplica(e)
	if err != nil || to.Process == nil || to.Host.Paused() || !Serves(to) {
		return nil
	}
	name := e.Value("who")
	newRNG := func(stream, choice string) *prng.Source {
		if state, err := strconv.ParseUint(e.Value(choice), 16, 64); err == nil {
			return prng.At(state)
		}
		return r.World.Stream(stream + " " + name + " " + strconv.FormatUint(r.Setup.Salt, 10))
	}
	w := &planWatcher{name: name, byName: make(map[string]*watches.Record), Watcher: &Watcher{
		Connection:  Connection{Run: r, ID: WatcherIDs + len(r.Watchers), Rand: newRNG("watcher", openedChoice), At: to},
		Packs:       newRNG("packs", packsChoice),
		followsPlan: true,
		workload:    workload.New(r.Setup.Mix, r.World.Stream("watches "+name)),
	}}
	w.Retries = r.Setup.WatchersRetry
	r.ActAs(&w.Connection, "watcher "+name, StaffUser, RootUser)
	w.Stream = NewWatchStream(w.Watcher)
	r.Watchers = append(r.Watchers, w.Watcher)
	p.watchers[name] = w
	p.monitor(w, w.Stream)
	return w
}

// monitor polls a stream, and forgets it once it has broken.
func (p *planCalls) monitor(w *planWatcher, s *watchStream) {
	s.Poll(func() {
		switch {
		case w.Stream != s:
		case s.IsLive():
			p.monitor(w, s)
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

// openedChoice and packsChoice are a stream's initial RNG states. plan.RestName is the state of the
// first RNG at each line.
const openedChoice, packsChoice = "opened", "packs"

// recordInPlan records a watch request in the plan.
func (s *watchStream) recordInPlan(r *pb.WatchRequest) {
	notes := s.watcher.Run.Notes
	if notes == nil || s.watcher.Run.Quiet {
		return
	}
	streamIndex := slices.Index(s.watcher.Run.streams, s)
	if streamIndex < 0 {
		streamIndex = len(s.watcher.Run.streams)
		s.watcher.Run.streams = append(s.watcher.Run.streams, s)
	}
	event := &plan.Event{At: s.watcher.Run.World.Now(), What: plan.ClientEvent}
	event.Choose("who", "w"+strconv.Itoa(streamIndex))
	event.Choose("at", s.To.Name)
	event.Choose(plan.RestName, strconv.FormatUint(s.watcher.Rand.State(), 16))
	setName := func(rec *watches.Record) {
		if i := slices.Index(s.Records, rec); i >= 0 {
			event.Choose(watchChoice, strconv.Itoa(i))
		}
	}
	switch {
	case r.GetCreateRequest() != nil:
		event.Request = proto.CloneOf(r.GetCreateRequest())
		setName(s.Records[len(s.Records)-1])
		// A replay uses these two choices only on the stream's first line.
		event.Choose(openedChoice, strconv.FormatUint(s.initialRNG[0], 16))
		event.Choose(packsChoice, strconv.FormatUint(s.initialRNG[1], 16))
	case r.GetCancelRequest() != nil:
		id := r.GetCancelRequest().GetWatchId()
		event.Request = proto.CloneOf(r.GetCancelRequest())
		if rec := s.byID[id]; rec != nil {
			setName(rec)
		} else {
			setName(s.findByRequestedID(id))
		}
	default:
		event.Request = &pb.WatchProgressRequest{}
	}
	s.watcher.Run.makeRevisionRelative(event)
	notes.InPlaceOf("watchers", event)
}

// findByRequestedID returns the watch that was requested with id, or nil.
func (s *watchStream) findByRequestedID(id int64) *watches.Record {
	for _, rec := range s.Records {
		if id != 0 && rec.Request.GetWatchId() == id {
			return rec
		}
	}
	return nil
}
