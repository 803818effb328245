package sim

import (
	"cmp"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// watchStream is a client's stream of watches to one life of a member. It is the watch.Stream that the gRPC door serves; what the door's goroutines
// do are events here.
type watchStream struct {
	*stream
	w       *watcher
	watches *watch.Stream
	closed  bool

	records []*watches.Record
	pending []*watches.Record // asked for and not yet created, in order
	byID    map[int64]*watches.Record
	ended   map[*watches.Record]bool // looked up, never ranged
	account *watches.Stream
	served  service

	gate *call.Gate
	who  call.Caller
	show proof // what that is from
	// held are requests that wait, in order, until the member knows what the client's token rests on.
	catchesUp bool
	held      []*pb.WatchRequest
	// judged is the last entry that the member had applied as it took each request for a watch that it has yet to answer.
	judged []uint64

	// begun is where the watcher's sources stood as the stream began, for a plan.
	begun [2]uint64

	singly    singly
	packBytes int           // see watch.Options
	rooms     [][]byte      // the memory of this step's events
	stepping  bool          // a step is scheduled
	turned    time.Duration // when the last attach or detach is carried out
	slowUntil time.Duration
}

func newWatchStream(w *watcher) *watchStream {
	s := &watchStream{stream: w.openStream(), w: w, byID: make(map[int64]*watches.Record),
		ended: make(map[*watches.Record]bool), account: &watches.Stream{}, served: service{byID: make(map[int64]*watches.Record)},
		begun: [2]uint64{w.chance.State(), w.packs.State()}}
	o := w.run.setup.Watches.options(w.chance, w.packs)
	s.packBytes = cmp.Or(o.PackBytes, watch.PackBytesDefault)
	s.singly.farBehind = cmp.Or(o.PackEvents, watch.PackEventsDefault)
	o.Wake, o.Encodings, o.Room = s.wake, &s.res.encodings, s.room
	o.Await = func(v *statemachine.ValueError, done func()) {
		s.later(func() { s.res.member.AwaitValue(v, done) })
	}
	shown := w.who.show()
	s.gate, s.who, s.show = s.res.gate, call.Caller{Token: shown.token}, shown
	if w.who != nil {
		o.May = s.gate.MayWatch(s.who)
	}
	if _, err := s.gate.Open(s.who, s.res.member, &call.WatchStream); err != nil {
		panic("sim: the gate refuses a stream of watches, and nothing is wrong with it: " + err.Error())
	}
	s.watches = watch.NewStream(s, o)
	s.asBytes(pb.Watch_Watch_FullMethodName, shown, s.wake, s.end)
	s.notifySoon()
	return s
}

// AcquireView implements watch.Port.
func (s *watchStream) AcquireView() *statemachine.View { return s.res.member.AcquireView() }

// Attach implements watch.Port: in a turn of its own, a little later.
func (s *watchStream) Attach(i *watch.Interest, from int64) {
	s.later(func() {
		s.res.member.Watch().Attach(i, from)
		v := s.res.member.AcquireView()
		defer v.Release()
		if v.CompactRevision() > from {
			s.unsure()
		}
	})
}

// unsure notes that the member can't know what the watches that it has now have missed.
func (s *watchStream) unsure() {
	for _, rec := range s.records {
		rec.Unsure = true
	}
}

// Detach implements watch.Port.
func (s *watchStream) Detach(i *watch.Interest) { s.later(func() { s.res.member.Watch().Detach(i) }) }

// later has fn called in a turn that comes soon.
func (s *watchStream) later(fn func()) {
	if !s.lives() {
		return
	}
	wait := s.w.chance.Duration(0, 2*time.Millisecond)
	if s.w.chance.Permille(150) {
		wait = s.w.chance.Duration(0, 100*time.Millisecond) // a member with much to do
	}
	s.turned = s.after(s.turned, wait)
	s.turn(s.turned, fn)
}

// wake is called in turns of the member.
func (s *watchStream) wake() {
	if s.stepping || s.closed || !s.lives() || s.full() {
		return
	}
	s.stepping = true
	wait := s.w.chance.Duration(0, 3*time.Millisecond)
	if slow := s.slowUntil - s.w.run.world.Now(); slow > 0 && !s.w.run.healed {
		wait += slow
	}
	s.to.host.Do(wait, world.Request, s.step)
}

// step is what the door's sending goroutine does between two waits.
func (s *watchStream) step() {
	s.stepping = false
	if s.closed {
		return
	}
	if s.stepBy(s.watches.StepBriefly) && s.stepBy(s.watches.Step) {
		s.wake()
	}
}

// stepBy takes a step of one kind, and sends what it brings.
func (s *watchStream) stepBy(step func() ([]watch.Response, bool)) (more bool) {
	before := s.watches.Cursors()
	out, more := step()
	if story := s.singly.check(before, out, more); story != "" {
		s.w.run.fail(&Failure{Promise: "a live watch gets one response for each revision", Story: s.to.name + " " + story})
	}
	s.tell(out)
	return more
}

// room makes the memory for a step's events.
func (s *watchStream) room(bytes int) []byte {
	b := make([]byte, 0, bytes)
	s.rooms = append(s.rooms, b)
	return b
}

// messages reads the events of large responses, as a door does while it sends them. All others
// must be small.
func (s *watchStream) messages(out []watch.Response) (all []watch.Response) {
	defer s.watches.Unpin()
	for i := range out {
		if r := &out[i]; r.EventCount > 1 && len(r.Events) > s.packBytes {
			s.w.run.fail(&Failure{Promise: "a watch takes no memory by the size of a revision", Story: fmt.Sprintf(
				"%s has gathered %d bytes of events up to revision %d, and may gather %d", s.to.name, len(r.Events), r.Revision, s.packBytes)})
		}
		for part, err := range out[i].Messages() {
			if err != nil { // no time passes here, so nothing is compacted or damaged
				s.w.run.fail(&Failure{Promise: "a response that has begun is sent to its end", Story: fmt.Sprintf("%s: %v", s.to.name, err)})
				break
			}
			all = append(all, part)
		}
	}
	return all
}

// tell sends what a step has brought. After that a door uses the memory of its events for something
// else, but for those that streams share.
func (s *watchStream) tell(out []watch.Response) {
	out = s.messages(out)
	s.tellStep(out)
	st, applied := s.res.member.Status(), uint64(0)
	if s.w.who != nil && len(out) > 0 {
		applied = appliedBy(s.res.member)
	}
	for i := range out {
		resp := out[i].Message(&pb.ResponseHeader{ClusterId: st.ClusterID, MemberId: uint64(st.ID), RaftTerm: st.Term})
		from := applied
		if resp.GetCreated() && len(s.judged) > 0 {
			from, s.judged = s.judged[0], s.judged[1:]
		}
		s.answer(resp, func() {
			if s.w.stream == s {
				s.w.told(s, resp, from, applied)
			}
		})
	}
	for _, b := range s.rooms {
		b = b[:cap(b)]
		for i := range b {
			b[i] = 0xff
		}
	}
	s.rooms = s.rooms[:0]
}

// send takes a request of the client's to the member. A request for progress waits for a linearizable read first, as in the door: its
// answer then holds for all that was acknowledged before.
func (s *watchStream) send(r *pb.WatchRequest) {
	s.note(r)
	s.ask(r, func() {
		if s.closed {
			return
		}
		if r.GetProgressRequest() == nil {
			s.handle(r)
			return
		}
		s.res.member.Linearize(node.Rank{}, func(v *statemachine.View, err error) {
			if err == nil {
				v.Release()
			}
			s.handle(r)
		})
	})
}

// handle has the member see a request, in a turn. Like the door, it first has the member catch up with the client's token, if need be.
func (s *watchStream) handle(r *pb.WatchRequest) {
	switch {
	case s.closed:
	case s.catchesUp:
		s.held = append(s.held, r)
	case r.GetCreateRequest() != nil && s.behind():
		s.catchesUp = true
		s.res.member.Linearize(node.Rank{}, func(v *statemachine.View, err error) {
			if err == nil {
				v.Release()
			}
			held := s.held
			s.catchesUp, s.held = false, nil
			s.take(r)
			for _, next := range held {
				s.handle(next)
			}
		})
	default:
		s.take(r)
	}
}

// behind says whether the client's token is newer than what the member has applied.
func (s *watchStream) behind() bool {
	if s.who.Token == "" {
		return false
	}
	_, behind := s.gate.Prove(s.who, s.res.member, false)
	return behind
}

func (s *watchStream) take(r *pb.WatchRequest) {
	if !s.closed {
		if s.w.who != nil && r.GetCreateRequest() != nil {
			s.show.arrives(s.w.run)
			s.judged = append(s.judged, appliedBy(s.res.member))
		}
		s.watches.Handle(r)
		s.tellHandled(r)
		s.wake()
	}
}

// create asks for a watch.
func (s *watchStream) create(r *pb.WatchCreateRequest, resumes *watches.Record) *watches.Record {
	run := s.w.run
	rec := &watches.Record{Client: s.w.id, By: s.show.by, Member: uint64(s.to.peer.ID), Incarnation: uint64(s.to.host.Epoch()), Request: r,
		Call: run.stamp(), Asked: run.now(), Stream: s.account, Resumes: resumes, Live: true}
	run.watches = append(run.watches, rec)
	s.records = append(s.records, rec)
	s.pending = append(s.pending, rec)
	run.story.sayOf(ofClients, "watcher %d asks %s for watch %d: %v", s.w.id, s.to.name, len(run.watches)-1, told{r})
	s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: proto.CloneOf(r)}})
	return rec
}

// cancel asks for the end of a watch.
func (s *watchStream) cancel(rec *watches.Record, id int64) {
	rec.CancelCall, rec.CancelAsked, rec.Live = s.w.run.stamp(), s.w.run.now(), false
	s.tellCancel(rec)
	s.send(cancelRequest(id))
}

func cancelRequest(id int64) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}
}

// askProgress asks how far the stream's watches are.
func (s *watchStream) askProgress() {
	s.account.ProgressAsked = append(s.account.ProgressAsked, s.w.run.now())
	s.w.run.story.sayOf(ofClients, "watcher %d asks %s how far its watches are", s.w.id, s.to.name)
	s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
}

// notifySoon has the periodic progress notification come.
func (s *watchStream) notifySoon() {
	s.to.host.Do(s.w.chance.Duration(300*time.Millisecond, 6*time.Second), world.Request, func() {
		if s.closed {
			return
		}
		s.account.Due = append(s.account.Due, s.w.run.now())
		s.watches.NotifyProgress()
		s.wake()
		s.notifySoon()
	})
}

func (s *watchStream) slowFor(d time.Duration) {
	s.slowUntil = s.w.run.world.Now() + d
	s.w.run.story.sayOf(ofClients, "watcher %d reads nothing for %v", s.w.id, d)
}

// close ends the stream. The member learns of it in a turn.
func (s *watchStream) close() {
	s.account.Left = s.w.run.now()
	s.closed = s.closed || !s.lives() || s.bytes != nil && !s.bytes.came // what has not come yet comes in vain
	s.hangUp(s.end)
}

// end ends the member's part, in a turn.
func (s *watchStream) end() {
	s.closed = true
	s.watches.Close()
}

// live is the number of watches that stand.
func (s *watchStream) live() (n int) {
	for _, rec := range s.records {
		if rec.Live {
			n++
		}
	}
	return n
}

// pick returns a watch that stands and was created, nil if there is none.
func (s *watchStream) pick() *watches.Record {
	for _, rec := range s.records {
		if rec.Live && len(rec.Told) > 0 && s.w.chance.Permille(500) {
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

// settled says whether the stream stands, and nothing is on its way.
func (s *watchStream) settled() bool {
	return s.stands() && !s.stepping && s.inFlight == 0 && len(s.pending) == 0
}
