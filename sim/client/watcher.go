package client

import (
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/story"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// Watcher is a client that watches: it has one stream at a time, with some watches on it, and when the stream breaks it goes on from where
// each of them was, at this member or another.
type Watcher struct {
	Connection
	Packs        *prng.Source // draws the bounds of packs
	workload     *workload.Generator
	Stream       *watchStream // nil in between
	seenRevision int64        // the newest revision it was told of
	// toResume are the watches of the last stream that are to go on.
	toResume []*watches.Record
	// Heard, unless nil, is given each response, and decides what follows.
	Heard func(*pb.WatchResponse)
	// followsPlan: a plan tells all that it says, and when it connects.
	followsPlan bool
	// noReconnect: it does not reconnect.
	noReconnect bool
}

// AddWatchers adds as many as the set-up says.
func (r *Clients) AddWatchers() {
	for id := range r.Setup.Watchers {
		name := string(rune('A' + id))
		w := &Watcher{Connection: Connection{Run: r, ID: WatcherIDs + id, Chance: r.World.Stream("watcher " + name)},
			Packs: r.World.Stream("packs " + name), workload: workload.New(r.Setup.Mix, r.World.Stream("watches "+name))}
		r.ActAs(&w.Connection, "watcher "+name, append([]string{StaffUser, RootUser}, Guests...)...)
		r.Watchers = append(r.Watchers, w)
		w.At = r.Seats[w.Chance.Intn(len(r.Seats))]
		w.scheduleConnect()
		w.ActSoon()
	}
}

// Clients that are not in the history of requests have numbers of their own.
const (
	WatcherIDs   = 1000
	SessionIDs   = 2000
	CandidateIDs = 3000
	ObserverIDs  = 4000
)

// scheduleConnect has the client connect, to the same member or another one.
func (w *Watcher) scheduleConnect() {
	wait := w.Chance.Duration(0, time.Second)
	if w.Run.Healed {
		wait = w.Chance.Duration(0, 200*time.Millisecond)
	}
	w.Run.World.After(wait, world.Client, func() {
		if w.Chance.Permille(500) || w.At.Absent || Deserted(w.At) {
			w.At = w.Run.Seats[w.Chance.Intn(len(w.Run.Seats))]
		}
		if w.At.Process == nil || w.At.Host.Paused() || !Serves(w.At) || Deserted(w.At) {
			w.scheduleConnect()
			return
		}
		w.connect()
	})
}

// connect opens a stream, with the watches that the last one had, or new ones.
func (w *Watcher) connect() {
	w.Stream = NewWatchStream(w)
	w.Run.Story.SayOf(story.OfClients, "watcher %d connects to %s", w.ID, w.At.Name)
	w.monitor(w.Stream)
	resume := w.toResume
	w.toResume = nil
	for _, old := range resume {
		r := proto.CloneOf(old.Request)
		r.StartRevision, r.WatchId = old.Next(), 0
		w.Create(r, old)
	}
	if len(resume) == 0 {
		w.createRandom()
	}
}

// monitor notices, some time after, that the member is gone.
func (w *Watcher) monitor(s *watchStream) {
	s.Look(func() {
		switch {
		case w.Stream != s:
		case !s.Stands() || Deserted(s.To):
			w.disconnect()
		default:
			w.monitor(s)
		}
	})
}

// disconnect ends the stream, from the client's side or because there is no other side any more.
func (w *Watcher) disconnect() {
	s := w.Stream
	w.Stream = nil
	s.Close()
	for _, rec := range s.Records {
		rec.Live = false
		if rec.CancelCall == 0 && !rec.Wrong() && !s.Ended[rec] && w.Chance.Permille(800) {
			w.toResume = append(w.toResume, rec)
		}
	}
	w.Run.Story.SayOf(story.OfClients, "watcher %d hangs up", w.ID)
	if !w.noReconnect {
		w.scheduleConnect()
	}
}

// ActSoon has the client do something about its watches, again and again while there is trouble.
func (w *Watcher) ActSoon() {
	w.Run.World.After(w.Chance.Duration(0, 3*time.Second), world.Client, func() {
		if w.Run.Ended() {
			return
		}
		if w.Stream != nil {
			w.act()
		}
		w.ActSoon()
	})
}

// WatchesMost is how many watches a stream has at most.
const WatchesMost = 10

func (w *Watcher) act() {
	s, c := w.Stream, w.Chance
	switch c.Weighted([]int{5, 3, 1, 1, 4, 2, 2}) {
	case 0:
		for range 1 + c.Weighted([]int{4, 2, 1, 1}) {
			w.createRandom()
		}
		if c.Permille(300) { // as soon as that: its answer must not pass over what the watches have yet to see
			s.AskProgress()
		}
	case 1:
		if rec := s.pick(); rec != nil && !s.isIDRequested(s.idOf(rec)) {
			s.cancel(rec, s.idOf(rec))
		}
	case 2:
		s.createAndCancel()
	case 3:
		s.send(cancelRequest(earlyCancelIDBase)) // of no watch: no answer comes
	case 4:
		for range 1 + len(s.record.ProgressAsked)%3 { // also several in a row
			s.AskProgress()
		}
	case 5:
		w.disconnect()
	case 6:
		// The client reads nothing for a while.
		s.stallFor(c.Duration(100*time.Millisecond, 15*time.Second))
	}
}

// isIDRequested says whether a request without an answer names the id of a watch. If the member has
// ended that watch meanwhile, the new one gets the id, and a cancel would hit it.
func (s *watchStream) isIDRequested(id int64) bool {
	return id != 0 && slices.ContainsFunc(s.Records, func(rec *watches.Record) bool {
		return len(rec.Told) == 0 && rec.Request.GetWatchId() == id
	})
}

// createRandom begins a watch of any kind.
func (w *Watcher) createRandom() {
	s := w.Stream
	if s.Live() >= WatchesMost {
		return
	}
	var taken []int64
	for _, rec := range s.Records {
		if rec.Live && len(rec.Told) > 0 {
			taken = append(taken, s.idOf(rec))
		}
	}
	w.Create(w.workload.Watch(w.knownRevisions(), taken), nil)
}

func (w *Watcher) knownRevisions() workload.Known {
	return workload.Known{Revision: w.seenRevision, Compacted: w.Run.Compacted}
}

// earlyCancelIDBase is below the ids of watches that are asked for and ended at once. No other watch has such an id.
const earlyCancelIDBase = 1 << 40

// createAndCancel asks for a watch from the past on, and for its end right after that. So the end comes while the watch has much to tell.
func (s *watchStream) createAndCancel() {
	r := s.watcher.workload.Watch(s.watcher.knownRevisions(), nil)
	r.StartRevision, r.WatchId = max(1, s.watcher.Run.Compacted), earlyCancelIDBase+1+int64(len(s.Records))
	s.cancel(s.create(r, nil), r.GetWatchId())
}

// Create asks for a watch, which may go on where another one has ended.
func (w *Watcher) Create(r *pb.WatchCreateRequest, resumes *watches.Record) {
	w.Stream.create(r, resumes)
}

// handleResponse takes one response, on a stream that still stands.
func (w *Watcher) handleResponse(s *watchStream, resp *pb.WatchResponse, from, applied uint64) {
	r := w.Run
	told := watches.Told{Stamp: r.Stamp(), Response: resp, Time: r.Now(), From: from, Applied: applied}
	r.World.Note(world.Judged, uint64(s.To.Peer.ID), uint64(resp.GetWatchId()), hashOf(resp))
	s.logResponse(resp)
	if w.Heard != nil {
		w.Heard(resp)
	}
	w.seenRevision = max(w.seenRevision, resp.GetHeader().GetRevision())
	r.Counts.Told += uint64(len(resp.GetEvents()))
	s.countPacks(resp)
	if resp.GetCreated() {
		rec := s.pending[0]
		s.pending = s.pending[1:]
		rec.Told = append(rec.Told, told)
		if resp.GetCanceled() {
			rec.Live, s.Ended[rec] = false, true
			w.handleInvalidToken(s, resp)
			return
		}
		// The member may have ended a watch, and given its id to this one, before the client has read
		// of either. A request for the end of that one is then a request for the end of this one.
		if old := s.byID[resp.GetWatchId()]; s.Ended[old] && old.CancelCall > rec.Call && rec.CancelCall == 0 {
			rec.CancelCall, rec.CancelAsked, rec.Live = old.CancelCall, old.CancelAsked, false
		}
		s.byID[resp.GetWatchId()] = rec
		return
	}
	if resp.GetWatchId() == -1 {
		for _, rec := range s.Records {
			if len(rec.Told) > 0 && !s.Ended[rec] {
				rec.Told = append(rec.Told, told)
			}
		}
		return
	}
	rec := s.byID[resp.GetWatchId()]
	if rec != nil && rec.Release(told) {
		return
	}
	if rec == nil || s.Ended[rec] {
		r.Fail(&cluster.Failure{Promise: "watch: a response has its watch", Story: "there is no watch " + linearizability.Text(resp)})
		return
	}
	rec.Told = append(rec.Told, told)
	if resp.GetCanceled() {
		rec.Live, s.Ended[rec] = false, true
		w.handleInvalidToken(s, resp)
		w.maybeResumeElsewhere(s, rec, resp.GetCancelReason())
		if resp.GetCompactRevision() > 0 {
			r.Counts.Overtaken++
			if len(rec.Told) > 2 && len(rec.Told[len(rec.Told)-2].Response.GetEvents()) > 0 {
				r.Counts.OvertakenWithin++
			}
		}
		if resp.GetCompactRevision() > 0 && w.Heard == nil && w.Chance.Permille(700) && !r.Quiet {
			if rec.CancelCall == 0 && len(s.Records)%2 == 0 { // as etcd's Go client does
				s.cancel(rec, resp.GetWatchId())
			}
			retry := proto.CloneOf(rec.Request)
			retry.StartRevision, retry.WatchId = resp.GetCompactRevision(), 0
			w.Create(retry, nil)
		}
	}
}

// handleInvalidToken has the client come again, with a new token, where it was told that its token is void.
func (w *Watcher) handleInvalidToken(s *watchStream, resp *pb.WatchResponse) {
	for _, authErr := range []error{rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty} {
		if resp.GetCancelReason() == authErr.Error() && w.Who != nil {
			w.Who.Heard(authErr)
			w.Run.World.After(w.Chance.Duration(0, time.Second), world.Client, func() {
				if w.Stream == s && !w.followsPlan {
					w.disconnect()
				}
			})
		}
	}
}

// maybeResumeElsewhere has the client go on elsewhere, where it was told that the next value can't be read, or
// that there is no memory for the next revision. So it does where a member that lags has switched
// authentication on, and the stream's token is newer than all that this member knows.
func (w *Watcher) maybeResumeElsewhere(s *watchStream, rec *watches.Record, reason string) {
	damaged := s.To.ValuesDamaged && strings.Contains(reason, "can't be read")
	memberBehind := reason == watches.Behind && s.credential.Token != ""
	if !damaged && !memberBehind && !strings.Contains(reason, noMemoryReason) { // see watchStream.stepped
		return
	}
	rec.Unread = true
	w.toResume = append(w.toResume, rec)
	w.Run.World.After(w.Chance.Duration(0, time.Second), world.Client, func() {
		if w.Stream == s {
			w.disconnect()
		}
	})
}

// countPacks notes what kinds of packs a run reaches.
func (s *watchStream) countPacks(resp *pb.WatchResponse) {
	e, counts := resp.GetEvents(), &s.watcher.Run.Counts
	if len(e) == 0 || e[0].GetKv().GetModRevision() == e[len(e)-1].GetKv().GetModRevision() {
		return
	}
	counts.Packs++
	if resp.GetFragment() {
		counts.PackFragments++
	}
}

// WatchKey watches one key at the client's member, which must be running, until cancel is called.
func (c *Client) WatchKey(key []byte, onResponse func(*pb.WatchResponse)) (cancel func()) {
	cancel, _ = c.WatchKeyUntilEnd(key, onResponse)
	return cancel
}

// WatchKeyUntilEnd is WatchKey. open reports whether the stream has neither ended nor been lost.
func (c *Client) WatchKeyUntilEnd(
	key []byte, onResponse func(*pb.WatchResponse),
) (cancel func(), open func() bool) {
	r := c.Run
	w := &Watcher{Connection: c.Connection, Packs: c.Chance, Heard: onResponse, noReconnect: true}
	r.Watchers = append(r.Watchers, w)
	w.Stream = NewWatchStream(w)
	w.Create(&pb.WatchCreateRequest{Key: key}, nil)
	cancel = func() {
		r.Watchers = slices.DeleteFunc(r.Watchers, func(other *Watcher) bool { return other == w })
		if w.Stream != nil {
			w.disconnect()
		}
	}
	return cancel, func() bool { return w.Stream != nil && w.Stream.Stands() }
}
