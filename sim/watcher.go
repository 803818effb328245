package sim

import (
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// watcher is a client that watches: it has one stream at a time, with some watches on it, and when the stream breaks it goes on from where
// each of them was, at this member or another.
type watcher struct {
	connection
	packs  *prng.Source // draws the bounds of packs
	make   *workload.Generator
	stream *watchStream // nil in between
	seen   int64        // the newest revision it was told of
	// resume are the watches of the last stream that are to go on.
	resume []*watches.Record
	// heard, unless nil, is given each response, and decides what follows.
	heard func(*pb.WatchResponse)
	// follows: a plan tells all that it says, and when it connects.
	follows bool
}

func (r *Run) addWatchers() {
	for id := range r.setup.Watchers {
		name := string(rune('A' + id))
		w := &watcher{connection: connection{run: r, id: watcherIDs + id, chance: r.world.Stream("watcher " + name)},
			packs: r.world.Stream("packs " + name), make: workload.New(r.setup.Mix, r.world.Stream("watches "+name))}
		r.actAs(&w.connection, "watcher "+name, append([]string{staffUser, rootUser}, guests...)...)
		r.watchers = append(r.watchers, w)
		w.at = r.seats[w.chance.Intn(len(r.seats))]
		w.openSoon()
		w.actSoon()
	}
}

// Clients that are not in the history of requests have numbers of their own.
const (
	watcherIDs   = 1000
	sessionIDs   = 2000
	candidateIDs = 3000
	observerIDs  = 4000
)

// openSoon has the client connect, to the same member or another one.
func (w *watcher) openSoon() {
	wait := w.chance.Duration(0, time.Second)
	if w.run.healed {
		wait = w.chance.Duration(0, 200*time.Millisecond)
	}
	w.run.world.After(wait, world.Client, func() {
		if w.chance.Permille(500) || w.at.absent || w.at.deserted() {
			w.at = w.run.seats[w.chance.Intn(len(w.run.seats))]
		}
		if w.at.now == nil || w.at.host.Paused() || !w.at.serves() || w.at.deserted() {
			w.openSoon()
			return
		}
		w.open()
	})
}

// open opens a stream, with the watches that the last one had, or new ones.
func (w *watcher) open() {
	w.stream = newWatchStream(w)
	w.run.story.sayOf(ofClients, "watcher %d connects to %s", w.id, w.at.name)
	w.checkSoon(w.stream)
	resume := w.resume
	w.resume = nil
	for _, old := range resume {
		r := proto.CloneOf(old.Request)
		r.StartRevision, r.WatchId = old.Next(), 0
		w.create(r, old)
	}
	if len(resume) == 0 {
		w.createNew()
	}
}

// checkSoon notices, some time after, that the member is gone.
func (w *watcher) checkSoon(s *watchStream) {
	s.look(func() {
		switch {
		case w.stream != s:
		case !s.stands() || s.to.deserted():
			w.hangUp()
		default:
			w.checkSoon(s)
		}
	})
}

// hangUp ends the stream, from the client's side or because there is no other side any more.
func (w *watcher) hangUp() {
	s := w.stream
	w.stream = nil
	s.close()
	for _, rec := range s.records {
		rec.Live = false
		if rec.CancelCall == 0 && !rec.Wrong() && !s.ended[rec] && w.chance.Permille(800) {
			w.resume = append(w.resume, rec)
		}
	}
	w.run.story.sayOf(ofClients, "watcher %d hangs up", w.id)
	w.openSoon()
}

// actSoon has the client do something about its watches, again and again while there is trouble.
func (w *watcher) actSoon() {
	w.run.world.After(w.chance.Duration(0, 3*time.Second), world.Client, func() {
		if w.run.ended() {
			return
		}
		if w.stream != nil {
			w.act()
		}
		w.actSoon()
	})
}

// watchesMost is how many watches a stream has at most.
const watchesMost = 10

func (w *watcher) act() {
	s, c := w.stream, w.chance
	switch c.Weighted([]int{5, 3, 1, 1, 4, 2, 2}) {
	case 0:
		for range 1 + c.Weighted([]int{4, 2, 1, 1}) {
			w.createNew()
		}
		if c.Permille(300) { // as soon as that: its answer must not pass over what the watches have yet to see
			s.askProgress()
		}
	case 1:
		if rec := s.pick(); rec != nil && !s.askedAgain(s.idOf(rec)) {
			s.cancel(rec, s.idOf(rec))
		}
	case 2:
		s.cancelUnheard()
	case 3:
		s.send(cancelRequest(unheardID)) // of no watch: no answer comes
	case 4:
		for range 1 + len(s.account.ProgressAsked)%3 { // also several in a row
			s.askProgress()
		}
	case 5:
		w.hangUp()
	case 6:
		// The client reads nothing for a while.
		s.slowFor(c.Duration(100*time.Millisecond, 15*time.Second))
	}
}

// askedAgain says whether a request without an answer names the id of a watch. If a compaction has
// ended that watch meanwhile, the new one gets the id, and a cancel would hit it.
func (s *watchStream) askedAgain(id int64) bool {
	return id != 0 && slices.ContainsFunc(s.records, func(rec *watches.Record) bool {
		return len(rec.Told) == 0 && rec.Request.GetWatchId() == id
	})
}

// createNew begins a watch of any kind.
func (w *watcher) createNew() {
	s := w.stream
	if s.live() >= watchesMost {
		return
	}
	var taken []int64
	for _, rec := range s.records {
		if rec.Live && len(rec.Told) > 0 {
			taken = append(taken, s.idOf(rec))
		}
	}
	w.create(w.make.Watch(w.known(), taken), nil)
}

func (w *watcher) known() workload.Known {
	return workload.Known{Revision: w.seen, Compacted: w.run.compacted}
}

// unheardID is below the ids of watches that are asked for and ended at once. No other watch has such an id.
const unheardID = 1 << 40

// cancelUnheard asks for a watch from the past on, and for its end right after that. So the end comes while the watch has much to tell.
func (s *watchStream) cancelUnheard() {
	r := s.w.make.Watch(s.w.known(), nil)
	r.StartRevision, r.WatchId = max(1, s.w.run.compacted), unheardID+1+int64(len(s.records))
	s.cancel(s.create(r, nil), r.GetWatchId())
}

func (w *watcher) create(r *pb.WatchCreateRequest, resumes *watches.Record) {
	w.stream.create(r, resumes)
}

// told takes one response, on a stream that still stands.
func (w *watcher) told(s *watchStream, resp *pb.WatchResponse, from, applied uint64) {
	r := w.run
	now := watches.Told{Stamp: r.stamp(), Response: resp, Time: r.now(), From: from, Applied: applied}
	r.world.Note(world.Judged, uint64(s.to.peer.ID), uint64(resp.GetWatchId()), hashOf(resp))
	s.tellTold(resp)
	if w.heard != nil {
		w.heard(resp)
	}
	w.seen = max(w.seen, resp.GetHeader().GetRevision())
	r.counts.Told += uint64(len(resp.GetEvents()))
	s.countPacks(resp)
	if resp.GetCreated() {
		rec := s.pending[0]
		s.pending = s.pending[1:]
		rec.Told = append(rec.Told, now)
		if resp.GetCanceled() {
			rec.Live, s.ended[rec] = false, true
			w.forbidden(s, resp)
			return
		}
		// The member may have ended a watch, and given its id to this one, before the client has read
		// of either. A request for the end of that one is then a request for the end of this one.
		if old := s.byID[resp.GetWatchId()]; s.ended[old] && old.CancelCall > rec.Call && rec.CancelCall == 0 {
			rec.CancelCall, rec.CancelAsked, rec.Live = old.CancelCall, old.CancelAsked, false
		}
		s.byID[resp.GetWatchId()] = rec
		return
	}
	if resp.GetWatchId() == -1 {
		for _, rec := range s.records {
			if len(rec.Told) > 0 && !s.ended[rec] {
				rec.Told = append(rec.Told, now)
			}
		}
		return
	}
	rec := s.byID[resp.GetWatchId()]
	if rec == nil || s.ended[rec] {
		r.fail(&Failure{Promise: "watch: a response has its watch", Story: "there is no watch " + linearizability.Text(resp)})
		return
	}
	rec.Told = append(rec.Told, now)
	if resp.GetCanceled() {
		rec.Live, s.ended[rec] = false, true
		w.forbidden(s, resp)
		w.unread(s, rec, resp.GetCancelReason())
		if resp.GetCompactRevision() > 0 {
			r.counts.Overtaken++
			if len(rec.Told) > 2 && len(rec.Told[len(rec.Told)-2].Response.GetEvents()) > 0 {
				r.counts.OvertakenWithin++
			}
		}
		if resp.GetCompactRevision() > 0 && w.heard == nil && w.chance.Permille(700) && !r.quiet {
			again := proto.CloneOf(rec.Request)
			again.StartRevision, again.WatchId = resp.GetCompactRevision(), 0
			w.create(again, nil)
		}
	}
}

// forbidden has the client come again, with a new token, where it was told that its token is void.
func (w *watcher) forbidden(s *watchStream, resp *pb.WatchResponse) {
	for _, void := range []error{rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty} {
		if resp.GetCancelReason() == void.Error() && w.who != nil {
			w.who.heard(void)
			w.run.world.After(w.chance.Duration(0, time.Second), world.Client, func() {
				if w.stream == s && !w.follows {
					w.hangUp()
				}
			})
		}
	}
}

// unread has the client go on elsewhere, where it was told that the next value can't be read, or
// that there is no memory for the next revision. So it does where a member that lags has switched
// authentication on, and the stream's token is newer than all that this member knows.
func (w *watcher) unread(s *watchStream, rec *watches.Record, reason string) {
	damaged := s.to.spoilt && strings.Contains(reason, "can't be read")
	unjudged := reason == watches.Behind && s.show.token != ""
	if !damaged && !unjudged && !strings.Contains(reason, noMemory) { // see watchStream.stepped
		return
	}
	rec.Unread = true
	w.resume = append(w.resume, rec)
	w.run.world.After(w.chance.Duration(0, time.Second), world.Client, func() {
		if w.stream == s {
			w.hangUp()
		}
	})
}

// countPacks notes what kinds of packs a run reaches.
func (s *watchStream) countPacks(resp *pb.WatchResponse) {
	e, counts := resp.GetEvents(), &s.w.run.counts
	if len(e) == 0 || e[0].GetKv().GetModRevision() == e[len(e)-1].GetKv().GetModRevision() {
		return
	}
	counts.Packs++
	if resp.GetFragment() {
		counts.PackFragments++
	}
}
