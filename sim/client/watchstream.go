package client

import (
	"cmp"
	"errors"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/world"
)

// watchStream is a client's watch stream to one process of a member.
type watchStream struct {
	*Stream
	watcher *Watcher

	Records []*watches.Record
	pending []*watches.Record // requested and not yet created, in order
	byID    map[int64]*watches.Record
	Ended   map[*watches.Record]bool // the watches that the member has cancelled; never iterated
	record  *watches.Stream
	server  serverWatches

	credential credential // sent when the stream opened
	// appliedAtCreate has the member's applied index at each unanswered create request.
	appliedAtCreate []uint64

	// initialRNG has the watcher's RNG states when the stream opened, for a plan.
	initialRNG [2]uint64

	options      watch.Options
	packing      packingChecker
	earlyResumes earlyResumes
	// applied is the member's applied index at the last step, which ran at steppedAt.
	applied      uint64
	steppedAt    time.Duration
	lastQueuedAt time.Duration // when the last attach or detach runs
	stalledUntil time.Duration
}

// NewWatchStream opens a stream to the watcher's member, which must be running.
func NewWatchStream(w *Watcher) *watchStream {
	s := &watchStream{Stream: w.OpenStream(), watcher: w, byID: make(map[int64]*watches.Record),
		Ended: make(map[*watches.Record]bool), record: &watches.Stream{}, server: serverWatches{byID: make(map[int64]*watches.Record)},
		initialRNG: [2]uint64{w.Rand.State(), w.Packs.State()}}
	s.options = w.Run.Setup.Watches.Draw(w.Rand, w.Packs)
	s.packing.farBehind = cmp.Or(s.options.PackEvents, watch.PackEventsDefault)
	s.credential = w.Who.Show()
	s.Open = s.startCall
	s.AsBytes(serve.Watch.Path, s.credential)
	return s
}

// startCall creates the stream's server side. It runs in a turn.
func (s *watchStream) startCall() *Link {
	l := s.watcher.Link(s.Res, serve.Watch.Path,
		call.Caller{Token: s.credential.Token, RequiresLeader: s.watcher.WatchRequiresLeader})
	l.watches = s
	l.stalledUntil = s.stalledUntil
	l.Sent = s.sendResponse
	l.Finished = s.onFinished
	if !s.watcher.followsPlan {
		l.stepsUntilQuit *= 4 // a stream takes many more steps than other calls
		l.Quit = func() {
			if s.watcher.Stream == s {
				s.watcher.disconnect()
			}
		}
	}
	return l
}

// onAttached is called when the member has registered a watched range.
func (s *watchStream) onAttached(from int64) {
	v := s.Res.Member.AcquireView()
	defer v.Release()
	if v.CompactRevision() > from {
		s.markUnsure()
		return
	}
	events, err := v.Events(max(from, 1))
	limit := cmp.Or(s.watcher.Run.Setup.Node.Limits.AttachEvents, 4096)
	if skips.LateAttach.If(&s.watcher.Run.Counts, err == nil && events.Remaining() > int64(limit)) {
		s.markUnsure()
	}
}

// markUnsure records that the member cannot know which events the current watches have missed.
func (s *watchStream) markUnsure() {
	for _, rec := range s.Records {
		rec.MissedUnknown = true
	}
}

// runSoon schedules fn in an upcoming turn, in FIFO order.
func (s *watchStream) runSoon(fn func()) {
	wait := s.watcher.Rand.Duration(0, 2*time.Millisecond)
	if s.watcher.Rand.Permille(150) {
		wait = s.watcher.Rand.Duration(0, 100*time.Millisecond) // a busy member
	}
	if s.watcher.Run.Timed {
		wait = 0
	}
	s.lastQueuedAt = s.nextArrival(s.lastQueuedAt, wait)
	s.runInTurn(s.lastQueuedAt, fn)
}

// schedulingDelay draws how long the woken call waits to run.
func (s *watchStream) schedulingDelay() time.Duration {
	if s.watcher.Run.Timed {
		return 0
	}
	return s.watcher.Rand.Duration(0, 3*time.Millisecond)
}

// onHandled is called after the stream has handled a request.
func (s *watchStream) onHandled(w *watch.Stream, r *pb.WatchRequest) {
	if s.watcher.Who != nil && r.GetCreateRequest() != nil {
		s.credential.recordUse(s.watcher.Run)
		s.appliedAtCreate = append(s.appliedAtCreate, appliedIndex(s.Res.Member))
	}
	s.logHandled(s.server.updateCursors(w), r)
}

// noMemoryReason is part of the cancel reason when a watch's next revision is too large.
const noMemoryReason = "has no memory for such a message"

// unreadableReason is part of the cancel reason when a watch needs a lost value.
const unreadableReason = "can't be read"

// onStepped checks the responses of a step.
func (s *watchStream) onStepped(w *watch.Stream, out []watch.Response, more bool) {
	run, before := s.watcher.Run, s.server.updateCursors(w)
	if problem := s.packing.check(before, out, more); problem != "" {
		run.Fail(&cluster.Failure{Invariant: "a live watch gets one response for each revision", Message: s.To.Name + " " + problem})
	}
	for i := range out {
		if r, limit := &out[i], cmp.Or(s.options.PackBytes, watch.PackBytesDefault); r.EventCount > 1 && len(r.Events) > limit {
			run.Failf("a watch takes no memory by the size of a revision",
				"%s has buffered %d bytes of events up to revision %d; the limit is %d", s.To.Name, len(r.Events), r.Revision, limit)
		}
		if strings.Contains(out[i].CancelReason, noMemoryReason) && (!run.MemoryShort || s.link.caller.Copies == 0) {
			run.Failf("a watch ends for want of memory only if that is short, and its answers are made in one piece", "%s sends watcher %d: %s", s.To.Name, s.watcher.ID, out[i].CancelReason)
		}
	}
	s.steppedAt = run.World.Now()
	if s.watcher.Who != nil && len(out) > 0 {
		s.applied = appliedIndex(s.Res.Member)
	}
	s.logStep(before, out)
}

// sendResponse sends a response to the client.
func (s *watchStream) sendResponse(m proto.Message) {
	resp, from, applied := m.(*pb.WatchResponse), s.applied, s.applied
	if s.link.caller.Retries && resp.GetCancelReason() != "" && !resp.GetCreated() {
		s.link.runtime.fail(s.link, "no watch of clientv3 ends silently",
			"it cancels watch %d: %s", resp.GetWatchId(), resp.GetCancelReason())
	}
	s.trackResumes(resp)
	if resp.GetCreated() && len(s.appliedAtCreate) > 0 {
		from = s.appliedAtCreate[0]
		s.appliedAtCreate = s.appliedAtCreate[1:]
	}
	s.Answer(resp, func() {
		if s.watcher.Stream == s {
			s.watcher.handleResponse(s, resp, from, applied)
		}
	})
}

// onFinished notifies the client that the stream has ended. Unless the client has gone, it checks
// that the member has a valid reason.
func (s *watchStream) onFinished(err error) {
	run, st := s.watcher.Run, s.Res.Member.Status()
	noMemory := errors.Is(err, call.ErrStreamMemory) && run.Setup.Limits.LargeResponseBytes > 0
	refused := s.steppedAt == 0 && (noMemory || st.Learner || st.Corrupt)
	evicted := errors.Is(err, serve.ErrStalled) // see Link.checkEviction
	aborted := s.steppedAt != 0 && (run.World.Now()-s.steppedAt >= largePinned || s.To.ValuesDamaged) &&
		strings.Contains(status.Convert(err).Message(), "cannot finish sending revision")
	redirected := errors.Is(err, core.ErrNotProposable) && s.link.runtime.wasUnhealthy ||
		errors.Is(err, rpctypes.ErrGRPCNoLeader) && s.watcher.WatchRequiresLeader
	failed := errors.Is(err, core.ErrStopped) && st.Failed != nil
	justified := refused || aborted || evicted || redirected || failed || s.replacesCancel(err)
	if !s.link.cancelled && !justified {
		run.Failf("a stream of watches goes on, and a response that has begun is sent to its end", "%s ends the stream of watcher %d: %v", s.To.Name, s.watcher.ID, err)
	}
	if !s.link.cancelled && s.link.caller.Retries &&
		(err == watch.ErrReauthenticate || errors.Is(err, core.ErrNotProposable)) {
		s.checkResumes()
	}
	s.Finish(err, func() {})
}

// replacesCancel reports whether the stream of a clientv3 ends where others would lose a watch.
func (s *watchStream) replacesCancel(err error) bool {
	reason := status.Convert(err).Message()
	lostAccess := err == watch.ErrReauthenticate || status.Code(err) == codes.PermissionDenied
	return s.link.caller.Retries && (lostAccess && s.watcher.Run.Setup.Users ||
		s.To.ValuesDamaged && strings.Contains(reason, unreadableReason) ||
		strings.Contains(reason, noMemoryReason)) // see onStepped
}

// send sends a request to the member.
func (s *watchStream) send(r *pb.WatchRequest) {
	s.recordInPlan(r)
	s.Ask(r)
}

// create requests a watch.
func (s *watchStream) create(r *pb.WatchCreateRequest, resumes *watches.Record) *watches.Record {
	run := s.watcher.Run
	rec := &watches.Record{Client: s.watcher.ID, Caller: s.credential.caller, Member: uint64(s.To.Peer.ID), Incarnation: uint64(s.To.Host.Epoch()), Request: r,
		Call: run.Stamp(), SentAt: run.Now(), Stream: s.record, Resumes: resumes, Live: true}
	run.Watches = append(run.Watches, rec)
	s.Records = append(s.Records, rec)
	s.pending = append(s.pending, rec)
	run.Story.SayOf(story.OfClients, "watcher %d sends %s a request for watch %d: %v", s.watcher.ID, s.To.Name, len(run.Watches)-1, story.Text{Message: r})
	s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: proto.CloneOf(r)}})
	return rec
}

// cancel requests the cancellation of a watch.
func (s *watchStream) cancel(rec *watches.Record, id int64) {
	rec.CancelCall, rec.CancelSentAt, rec.Live = s.watcher.Run.Stamp(), s.watcher.Run.Now(), false
	s.logCancel(rec)
	s.send(cancelRequest(id))
}

func cancelRequest(id int64) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}
}

// AskProgress sends a progress request.
func (s *watchStream) AskProgress() {
	s.record.ProgressRequests = append(s.record.ProgressRequests, s.watcher.Run.Now())
	s.watcher.Run.Story.SayOf(story.OfClients, "watcher %d sends %s a progress request", s.watcher.ID, s.To.Name)
	s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
}

// progressInterval draws the time to the next periodic progress notification.
func (s *watchStream) progressInterval() time.Duration {
	d := s.watcher.Rand.Duration(300*time.Millisecond, 6*time.Second)
	s.To.Host.Do(d, world.Request, func() {
		if !s.link.finished {
			s.record.NotifyDue = append(s.record.NotifyDue, s.watcher.Run.Now())
		}
	})
	return d
}

func (s *watchStream) stallFor(d time.Duration) {
	s.stalledUntil = s.watcher.Run.World.Now() + d
	if s.link != nil {
		s.link.StallFor(d)
	}
	s.watcher.Run.Story.SayOf(story.OfClients, "watcher %d stops reading for %v", s.watcher.ID, d)
}

// Close ends the stream. The member learns of it in a turn.
func (s *watchStream) Close() {
	s.record.ClosedAt = s.watcher.Run.Now()
	s.HangUp()
}

// activeWatches counts the watches that the client has seen created and not yet cancelled.
func (s *watchStream) activeWatches() (n int) {
	for _, rec := range s.Records {
		if len(rec.Responses) > 0 && !s.Ended[rec] {
			n++
		}
	}
	return n
}

// Live returns the number of live watches.
func (s *watchStream) Live() (n int) {
	for _, rec := range s.Records {
		if rec.Live {
			n++
		}
	}
	return n
}

// pick returns a random live, created watch, or nil.
func (s *watchStream) pick() *watches.Record {
	for _, rec := range s.Records {
		if rec.Live && len(rec.Responses) > 0 && s.watcher.Rand.Permille(500) {
			return rec
		}
	}
	return nil
}

func (s *watchStream) idOf(rec *watches.Record) int64 {
	return rec.Responses[0].Response.GetWatchId()
}

// watchOf returns a response's watch, or nil for a broadcast or an unknown id.
func (s *watchStream) watchOf(resp *pb.WatchResponse) *watches.Record {
	if resp.GetCreated() && len(s.pending) > 0 {
		return s.pending[0]
	}
	return s.byID[resp.GetWatchId()]
}

// Settled reports whether the stream is open and idle, with no create request pending.
func (s *watchStream) Settled() bool {
	return s.Stream.Settled() && len(s.pending) == 0
}
