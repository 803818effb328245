package client

import (
	"cmp"
	"errors"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/story"
	"github.com/detcd/detcd/sim/world"
)

// watchStream is a client's stream of watches to one life of a member.
type watchStream struct {
	*Stream
	w *Watcher

	Records []*watches.Record
	pending []*watches.Record // asked for and not yet created, in order
	byID    map[int64]*watches.Record
	Ended   map[*watches.Record]bool // looked up, never ranged
	account *watches.Stream
	served  service

	show proof // what the client has shown
	// judged is the last entry that the member had applied as it took each request for a watch that it has yet to answer.
	judged []uint64

	// begun is where the watcher's sources stood as the stream began, for a plan.
	begun [2]uint64

	options watch.Options
	singly  singly
	// applied is the last entry that the member had applied at the last step, which was at steppedAt.
	applied   uint64
	steppedAt time.Duration
	turned    time.Duration // when the last attach or detach is carried out
	slowUntil time.Duration
}

// NewWatchStream opens a stream to the watcher's member, which must be there.
func NewWatchStream(w *Watcher) *watchStream {
	s := &watchStream{Stream: w.OpenStream(), w: w, byID: make(map[int64]*watches.Record),
		Ended: make(map[*watches.Record]bool), account: &watches.Stream{}, served: service{byID: make(map[int64]*watches.Record)},
		begun: [2]uint64{w.Chance.State(), w.Packs.State()}}
	s.options = w.Run.Setup.Watches.Draw(w.Chance, w.Packs)
	s.options.Encodings = &lifeOf(s.Res).encodings
	s.singly.farBehind = cmp.Or(s.options.PackEvents, watch.PackEventsDefault)
	s.show, s.Open = w.Who.Show(), s.begin
	s.AsBytes(serve.Watch.Path, s.show)
	return s
}

// begin makes the stream's call at the member, in a turn.
func (s *watchStream) begin() *Link {
	l := s.w.Link(s.Res, serve.Watch.Path,
		call.Caller{Token: s.show.Token, RequiresLeader: s.w.WatchRequiresLeader})
	l.watches, l.stalled, l.Sent, l.Finished = s, s.slowUntil, s.tell, s.end
	if !s.w.follows {
		l.quitsIn *= 4 // a stream takes many more steps than other calls
		l.Quit = func() {
			if s.w.Stream == s {
				s.w.hangUp()
			}
		}
	}
	return l
}

// attached is called when the member has begun to look out for a range of keys.
func (s *watchStream) attached(from int64) {
	v := s.Res.Member.AcquireView()
	defer v.Release()
	if v.CompactRevision() > from {
		s.unsure()
		return
	}
	events, err := v.Events(max(from, 1))
	limit := cmp.Or(s.w.Run.Setup.Node.Limits.AttachEvents, 4096)
	if verdict.LateAttach.If(&s.w.Run.Counts, err == nil && events.Remaining() > int64(limit)) {
		s.unsure()
	}
}

// unsure notes that the member can't know what the watches that it has now have missed.
func (s *watchStream) unsure() {
	for _, rec := range s.Records {
		rec.Unsure = true
	}
}

// later has fn called in a turn that comes soon.
func (s *watchStream) later(fn func()) {
	wait := s.w.Chance.Duration(0, 2*time.Millisecond)
	if s.w.Chance.Permille(150) {
		wait = s.w.Chance.Duration(0, 100*time.Millisecond) // a member with much to do
	}
	s.turned = s.after(s.turned, wait)
	s.turn(s.turned, fn)
}

// delay is how long the stream's call takes to run when it is woken.
func (s *watchStream) delay() time.Duration { return s.w.Chance.Duration(0, 3*time.Millisecond) }

// handled sees the stream after it has taken a request.
func (s *watchStream) handled(w *watch.Stream, r *pb.WatchRequest) {
	if s.w.Who != nil && r.GetCreateRequest() != nil {
		s.show.arrives(s.w.Run)
		s.judged = append(s.judged, appliedBy(s.Res.Member))
	}
	s.tellHandled(s.served.look(w), r)
}

// noMemory is part of the reason why a watch ends whose next revision is too large.
const noMemory = "has no memory for such a message"

// stepped sees what a step has brought.
func (s *watchStream) stepped(w *watch.Stream, out []watch.Response, more bool) {
	run, before := s.w.Run, s.served.look(w)
	if story := s.singly.check(before, out, more); story != "" {
		run.Fail(&cluster.Failure{Promise: "a live watch gets one response for each revision", Story: s.To.Name + " " + story})
	}
	for i := range out {
		if r, most := &out[i], cmp.Or(s.options.PackBytes, watch.PackBytesDefault); r.EventCount > 1 && len(r.Events) > most {
			run.Failf("a watch takes no memory by the size of a revision",
				"%s has gathered %d bytes of events up to revision %d, and may gather %d", s.To.Name, len(r.Events), r.Revision, most)
		}
		if strings.Contains(out[i].CancelReason, noMemory) && (!run.MemoryShort || s.link.who.Copies == 0) {
			run.Failf("a watch ends for want of memory only if that is short, and its answers are made in one piece", "%s tells watcher %d: %s", s.To.Name, s.w.ID, out[i].CancelReason)
		}
	}
	if s.steppedAt = run.World.Now(); s.w.Who != nil && len(out) > 0 {
		s.applied = appliedBy(s.Res.Member)
	}
	s.tellStep(before, out)
}

// tell takes a response to the client.
func (s *watchStream) tell(m proto.Message) {
	resp, from, applied := m.(*pb.WatchResponse), s.applied, s.applied
	if resp.GetCreated() && len(s.judged) > 0 {
		from, s.judged = s.judged[0], s.judged[1:]
	}
	s.Answer(resp, func() {
		if s.w.Stream == s {
			s.w.told(s, resp, from, applied)
		}
	})
}

// end is called as the member ends the stream. It needs a reason while the client is there.
func (s *watchStream) end(err error) {
	run, st := s.w.Run, s.Res.Member.Status()
	noRoom := errors.Is(err, call.ErrStreamMemory) && run.Setup.Limits.LargeAnswer > 0
	refused := s.steppedAt == 0 && (noRoom || st.Learner || st.Corrupt)
	evicted := errors.Is(err, serve.ErrStalled) // see Link.checkEviction
	cut := s.steppedAt != 0 && (run.World.Now()-s.steppedAt >= largePinned || s.To.ValuesDamaged) &&
		strings.Contains(status.Convert(err).Message(), "cannot finish sending revision")
	redirected := errors.Is(err, node.ErrElsewhere) && s.link.of.wasUnhealthy ||
		errors.Is(err, rpctypes.ErrGRPCNoLeader) && s.w.WatchRequiresLeader
	if !s.link.left && !refused && !cut && !evicted && !redirected {
		run.Failf("a stream of watches goes on, and a response that has begun is sent to its end", "%s ends the stream of watcher %d: %v", s.To.Name, s.w.ID, err)
	}
	s.Finish(err, func() {})
}

// send takes a request of the client's to the member.
func (s *watchStream) send(r *pb.WatchRequest) {
	s.note(r)
	s.Ask(r)
}

// create asks for a watch.
func (s *watchStream) create(r *pb.WatchCreateRequest, resumes *watches.Record) *watches.Record {
	run := s.w.Run
	rec := &watches.Record{Client: s.w.ID, By: s.show.by, Member: uint64(s.To.Peer.ID), Incarnation: uint64(s.To.Host.Epoch()), Request: r,
		Call: run.Stamp(), Asked: run.Now(), Stream: s.account, Resumes: resumes, Live: true}
	run.Watches = append(run.Watches, rec)
	s.Records = append(s.Records, rec)
	s.pending = append(s.pending, rec)
	run.Story.SayOf(story.OfClients, "watcher %d asks %s for watch %d: %v", s.w.ID, s.To.Name, len(run.Watches)-1, story.Text{Message: r})
	s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: proto.CloneOf(r)}})
	return rec
}

// cancel asks for the end of a watch.
func (s *watchStream) cancel(rec *watches.Record, id int64) {
	rec.CancelCall, rec.CancelAsked, rec.Live = s.w.Run.Stamp(), s.w.Run.Now(), false
	s.tellCancel(rec)
	s.send(cancelRequest(id))
}

func cancelRequest(id int64) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}
}

// AskProgress asks how far the stream's watches are.
func (s *watchStream) AskProgress() {
	s.account.ProgressAsked = append(s.account.ProgressAsked, s.w.Run.Now())
	s.w.Run.Story.SayOf(story.OfClients, "watcher %d asks %s how far its watches are", s.w.ID, s.To.Name)
	s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
}

// progressInterval draws the time to the next periodic notification of progress.
func (s *watchStream) progressInterval() time.Duration {
	d := s.w.Chance.Duration(300*time.Millisecond, 6*time.Second)
	s.To.Host.Do(d, world.Request, func() {
		if !s.link.over {
			s.account.Due = append(s.account.Due, s.w.Run.Now())
		}
	})
	return d
}

func (s *watchStream) slowFor(d time.Duration) {
	if s.slowUntil = s.w.Run.World.Now() + d; s.link != nil {
		s.link.StallFor(d)
	}
	s.w.Run.Story.SayOf(story.OfClients, "watcher %d reads nothing for %v", s.w.ID, d)
}

// Close ends the stream. The member learns of it in a turn.
func (s *watchStream) Close() {
	s.account.Left = s.w.Run.Now()
	s.HangUp()
}

// standing is the number of watches that the client was told to have begun, and not to have ended.
func (s *watchStream) standing() (n int) {
	for _, rec := range s.Records {
		if len(rec.Told) > 0 && !s.Ended[rec] {
			n++
		}
	}
	return n
}

// Live is the number of watches that stand.
func (s *watchStream) Live() (n int) {
	for _, rec := range s.Records {
		if rec.Live {
			n++
		}
	}
	return n
}

// pick returns a watch that stands and was created, nil if there is none.
func (s *watchStream) pick() *watches.Record {
	for _, rec := range s.Records {
		if rec.Live && len(rec.Told) > 0 && s.w.Chance.Permille(500) {
			return rec
		}
	}
	return nil
}

func (s *watchStream) idOf(rec *watches.Record) int64 {
	return rec.Told[0].Response.GetWatchId()
}

// watchOf is the watch that a response is for; nil: all of the stream's, or none.
func (s *watchStream) watchOf(resp *pb.WatchResponse) *watches.Record {
	if resp.GetCreated() && len(s.pending) > 0 {
		return s.pending[0]
	}
	return s.byID[resp.GetWatchId()]
}

// Settled says whether the stream stands, and nothing is on its way.
func (s *watchStream) Settled() bool {
	return s.Stream.Settled() && len(s.pending) == 0
}
