package client

import (
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// Watcher is a client with one watch stream at a time. When the stream breaks, it resumes its
// watches on any member.
type Watcher struct {
	Connection
	Packs        *prng.Source // draws the limits for packing revisions into a response
	workload     *workload.Generator
	Stream       *watchStream // nil while disconnected
	seenRevision int64        // the newest revision in a response
	// toResume are the watches to recreate on the next stream.
	toResume []*watches.Record
	// Heard, unless nil, gets each response. Compacted watches are then not recreated.
	Heard func(*pb.WatchResponse)
	// followsPlan is set if a plan dictates all requests and connections.
	followsPlan bool
	noReconnect bool
}

// AddWatchers adds Setup.Watchers watchers.
func (cl *Clients) AddWatchers() {
	for id := range cl.Setup.Watchers {
		name := string(rune('A' + id))
		w := &Watcher{Connection: Connection{Run: cl, ID: WatcherIDs + id, Rand: cl.World.Stream("watcher " + name)},
			Packs: cl.World.Stream("packs " + name), workload: workload.New(cl.Setup.Mix, cl.World.Stream("watches "+name))}
		w.Retries = cl.Setup.WatchersRetry
		cl.ActAs(&w.Connection, "watcher "+name, append([]string{StaffUser, RootUser}, Guests...)...)
		cl.Watchers = append(cl.Watchers, w)
		w.At = cl.Replicas[w.Rand.Intn(len(cl.Replicas))]
		w.scheduleConnect()
		w.ActSoon()
	}
}

// First client ids of the clients outside the operation history.
const (
	WatcherIDs   = 1000
	SessionIDs   = 2000
	CandidateIDs = 3000
	ObserverIDs  = 4000
)

// scheduleConnect connects after a delay, to the same member or another.
func (w *Watcher) scheduleConnect() {
	wait := w.Rand.Duration(0, time.Second)
	if w.Run.Healed {
		wait = w.Rand.Duration(0, 200*time.Millisecond)
	}
	w.Run.World.After(wait, world.Client, func() {
		if w.Rand.Permille(500) || w.At.Absent || ClientsAvoid(w.At) {
			w.At = w.Run.Replicas[w.Rand.Intn(len(w.Run.Replicas))]
		}
		if w.At.Process == nil || w.At.Host.Paused() || !Serves(w.At) || ClientsAvoid(w.At) {
			w.scheduleConnect()
			return
		}
		w.connect()
	})
}

// connect opens a stream, and resumes the previous watches or creates a new one.
func (w *Watcher) connect() {
	w.Stream = NewWatchStream(w)
	w.Run.Story.SayOf(story.OfClients, "watcher %d connects to %s", w.ID, w.At.Name)
	w.monitor(w.Stream)
	resume := w.toResume
	w.toResume = nil
	for _, old := range resume {
		r := proto.CloneOf(old.Request)
		r.StartRevision = old.NextRevision()
		r.WatchId = 0
		w.Create(r, old)
	}
	if len(resume) == 0 {
		w.createRandom()
	}
}

// monitor polls the stream, and disconnects once it is broken or clients avoid its member.
func (w *Watcher) monitor(s *watchStream) {
	s.Poll(func() {
		switch {
		case w.Stream != s:
		case !s.IsLive() || ClientsAvoid(s.To):
			w.disconnect()
		default:
			w.monitor(s)
		}
	})
}

// disconnect closes the stream, picks the watches to resume, and schedules a reconnect.
func (w *Watcher) disconnect() {
	s := w.Stream
	w.Stream = nil
	s.Close()
	for _, rec := range s.Records {
		rec.Live = false
		if rec.CancelCall == 0 && !rec.IsInvalid() && !s.Ended[rec] && w.Rand.Permille(800) {
			w.toResume = append(w.toResume, rec)
		}
	}
	w.Run.Story.SayOf(story.OfClients, "watcher %d disconnects", w.ID)
	if !w.noReconnect {
		w.scheduleConnect()
	}
}

// ActSoon repeats random watch actions until Clients.Ended.
func (w *Watcher) ActSoon() {
	w.Run.World.After(w.Rand.Duration(0, 3*time.Second), world.Client, func() {
		if w.Run.Ended() {
			return
		}
		if w.Stream != nil {
			w.act()
		}
		w.ActSoon()
	})
}

// MaxWatches is the maximum number of watches on a stream.
const MaxWatches = 10

func (w *Watcher) act() {
	s, c := w.Stream, w.Rand
	switch c.Weighted([]int{5, 3, 1, 1, 4, 2, 2}) {
	case 0:
		for range 1 + c.Weighted([]int{4, 2, 1, 1}) {
			w.createRandom()
		}
		if c.Permille(300) { // the progress response must not skip the new watches' events
			s.AskProgress()
		}
	case 1:
		if rec := s.pick(); rec != nil && !s.isIDRequested(s.idOf(rec)) {
			s.cancel(rec, s.idOf(rec))
		}
	case 2:
		s.createAndCancel()
	case 3:
		s.send(cancelRequest(earlyCancelIDBase)) // no such watch, so no response
	case 4:
		for range 1 + len(s.record.ProgressRequests)%3 { // also several in a row
			s.AskProgress()
		}
	case 5:
		w.disconnect()
	case 6:
		// The client reads nothing for a while.
		s.stallFor(c.Duration(100*time.Millisecond, 15*time.Second))
	}
}

// isIDRequested reports whether a pending create request names id. If the member has meanwhile
// ended the old watch, the new one gets the id, and a cancel would hit it.
func (s *watchStream) isIDRequested(id int64) bool {
	return id != 0 && slices.ContainsFunc(s.Records, func(rec *watches.Record) bool {
		return len(rec.Responses) == 0 && rec.Request.GetWatchId() == id
	})
}

// createRandom creates a random watch, unless the stream is full.
func (w *Watcher) createRandom() {
	s := w.Stream
	if s.Live() >= MaxWatches {
		return
	}
	var taken []int64
	for _, rec := range s.Records {
		if rec.Live && len(rec.Responses) > 0 {
			taken = append(taken, s.idOf(rec))
		}
	}
	w.Create(w.workload.Watch(w.knownRevisions(), taken), nil)
}

func (w *Watcher) knownRevisions() workload.Known {
	return workload.Known{Revision: w.seenRevision, Compacted: w.Run.Compacted}
}

// earlyCancelIDBase is below the ids of createAndCancel's watches. No other watch has such an id.
const earlyCancelIDBase = 1 << 40

// createAndCancel creates a watch at an old revision and cancels it at once, so that the cancel
// arrives during the catch-up.
func (s *watchStream) createAndCancel() {
	r := s.watcher.workload.Watch(s.watcher.knownRevisions(), nil)
	r.StartRevision = max(1, s.watcher.Run.Compacted)
	r.WatchId = earlyCancelIDBase + 1 + int64(len(s.Records))
	s.cancel(s.create(r, nil), r.GetWatchId())
}

// Create requests a watch, which may resume an earlier one.
func (w *Watcher) Create(r *pb.WatchCreateRequest, resumes *watches.Record) {
	w.Stream.create(r, resumes)
}

// handleResponse records a response on the current stream.
func (w *Watcher) handleResponse(s *watchStream, resp *pb.WatchResponse, from, applied uint64) {
	r := w.Run
	told := watches.Received{Stamp: r.Stamp(), Response: resp, Time: r.Now(), From: from, Applied: applied}
	r.World.Note(world.Judged, uint64(s.To.Peer.ID), uint64(resp.GetWatchId()), hashOf(resp))
	s.logResponse(resp)
	if w.Heard != nil {
		w.Heard(resp)
	}
	w.seenRevision = max(w.seenRevision, resp.GetHeader().GetRevision())
	r.Counts.WatchEvents += uint64(len(resp.GetEvents()))
	s.countPacks(resp)
	if resp.GetCreated() {
		rec := s.pending[0]
		s.pending = s.pending[1:]
		rec.Responses = append(rec.Responses, told)
		if resp.GetCanceled() {
			rec.Live, s.Ended[rec] = false, true
			w.handleInvalidToken(s, resp)
			return
		}
		// The member may have ended a watch and reused its id before the client read either
		// response. A cancel of the old watch then cancels this one.
		if old := s.byID[resp.GetWatchId()]; s.Ended[old] && old.CancelCall > rec.Call && rec.CancelCall == 0 {
			rec.CancelCall = old.CancelCall
			rec.CancelSentAt = old.CancelSentAt
			rec.Live = false
		}
		s.byID[resp.GetWatchId()] = rec
		return
	}
	if resp.GetWatchId() == -1 {
		for _, rec := range s.Records {
			if len(rec.Responses) > 0 && !s.Ended[rec] {
				rec.Responses = append(rec.Responses, told)
			}
		}
		return
	}
	rec := s.byID[resp.GetWatchId()]
	if rec != nil && rec.RecordCancelResponse(told) {
		return
	}
	if rec == nil || s.Ended[rec] {
		r.Fail(&cluster.Failure{Invariant: "watch: a response has its watch", Message: "there is no watch " + observed.FormatMessage(resp)})
		return
	}
	rec.Responses = append(rec.Responses, told)
	if resp.GetCanceled() {
		rec.Live, s.Ended[rec] = false, true
		w.handleInvalidToken(s, resp)
		w.maybeResumeElsewhere(s, rec, resp.GetCancelReason())
		if resp.GetCompactRevision() > 0 {
			r.Counts.WatchesCompacted++
			if len(rec.Responses) > 2 &&
				len(rec.Responses[len(rec.Responses)-2].Response.GetEvents()) > 0 {
				r.Counts.WatchesCompactedInCatchUp++
			}
		}
		if resp.GetCompactRevision() > 0 && w.Heard == nil && w.Rand.Permille(700) && !r.Quiet {
			if rec.CancelCall == 0 && len(s.Records)%2 == 0 { // as etcd's Go client does
				s.cancel(rec, resp.GetWatchId())
			}
			retry := proto.CloneOf(rec.Request)
			retry.StartRevision = resp.GetCompactRevision()
			retry.WatchId = 0
			w.Create(retry, nil)
		}
	}
}

// handleInvalidToken logs in and reconnects if a watch was cancelled for a missing or invalid
// token.
func (w *Watcher) handleInvalidToken(s *watchStream, resp *pb.WatchResponse) {
	for _, authErr := range []error{rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty} {
		if resp.GetCancelReason() == authErr.Error() && w.Who != nil {
			w.Who.Heard(authErr)
			w.Run.World.After(w.Rand.Duration(0, time.Second), world.Client, func() {
				if w.Stream == s && !w.followsPlan {
					w.disconnect()
				}
			})
		}
	}
}

// maybeResumeElsewhere reconnects if a watch was cancelled for an unreadable value, for lack of
// memory, or because a lagging member enabled authentication and the stream's token is newer than
// its state.
func (w *Watcher) maybeResumeElsewhere(s *watchStream, rec *watches.Record, reason string) {
	damaged := s.To.ValuesDamaged && strings.Contains(reason, unreadableReason)
	memberBehind := reason == watches.ReasonNoLeader && s.credential.Token != ""
	// watchStream.onStepped checks that a cancellation for lack of memory is justified.
	if !damaged && !memberBehind && !strings.Contains(reason, noMemoryReason) {
		return
	}
	rec.ReadFailed = true
	w.toResume = append(w.toResume, rec)
	w.Run.World.After(w.Rand.Duration(0, time.Second), world.Client, func() {
		if w.Stream == s {
			w.disconnect()
		}
	})
}

// countPacks counts responses that span several revisions.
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
	w := &Watcher{Connection: c.Connection, Packs: c.Rand, Heard: onResponse, noReconnect: true}
	r.Watchers = append(r.Watchers, w)
	w.Stream = NewWatchStream(w)
	w.Create(&pb.WatchCreateRequest{Key: key}, nil)
	cancel = func() {
		r.Watchers = slices.DeleteFunc(r.Watchers, func(other *Watcher) bool { return other == w })
		if w.Stream != nil {
			w.disconnect()
		}
	}
	return cancel, func() bool { return w.Stream != nil && w.Stream.IsLive() }
}
