package services

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/door/rpcserver"
	"github.com/detcd/detcd/netio/door/wire"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

const (
	defaultProgressInterval = 10 * time.Minute
	progressIntervalMin     = 100 * time.Millisecond
	// requestsMax is how many requests of a watch stream wait while its sender is busy; beyond that the client's own sending waits.
	requestsMax = 16
	// fewRanges is how many watched ranges at most may be concerned by what whoever writes next tells of.
	fewRanges = 16
)

var watchHandler = admitted(&call.WatchStream, serveWatch)

// serveWatch serves the watchers of one stream. One goroutine receives requests; this one does all else. A client that reads slowly holds up this goroutine alone, and
// no view is pinned while it sends, but for a while for a large revision. A stream that nobody reads is never ended: its client may be stopped, as by a debugger, and go on later.
func serveWatch(srv *Server, who call.Caller, stream grpc.ServerStream) error {
	s := &watching{
		server: srv, stream: stream, who: who,
		wake: make(chan struct{}, 1), requests: make(chan *pb.WatchRequest, requestsMax), failed: make(chan error, 1),
	}
	limits := &srv.gate.Limits
	s.watch = watch.NewStream(srv.backend, watch.Options{
		FragmentBytes: limits.MaxRequestBytes + requestOverhead, Room: s.encoder.Room, Encodings: &srv.encodings, Wake: s.awake, May: srv.gate.MayWatch(who),
		Await: srv.awaitValue, Whole: s.roomForWhole,
	})
	srv.traffic.watchStreams.Add(1)
	defer s.leave()
	go s.receive()
	err := s.run()
	if status.Code(err) == codes.Canceled {
		return rpctypes.ErrGRPCWatchCanceled
	}
	return err
}

// watching is one stream of watchers.
type watching struct {
	server *Server
	stream grpc.ServerStream
	who    call.Caller
	wake   chan struct{} // capacity 1: watch has something to do
	// requests come from the receiver. failed says why the receiver ended, unless the client just has no more requests.
	requests chan *pb.WatchRequest
	failed   chan error // capacity 1
	asked    progressRequests

	// due: somebody will call Run. ran: run's goroutine has moving.
	due, ran atomic.Bool
	// moving is held by whoever moves the stream on: run's goroutine, or Run. It is for all that follows.
	moving sync.Mutex
	over   bool
	watch  *watch.Stream
	// Run has left this to run's goroutine: responses, and steps that take longer but are no long work.
	unsent []watch.Response
	left   bool
	// As counted in the metrics: watchers, those of them that catch up, and events that have yet to be sent.
	watchers, behind, pending int
	encoder                   wire.WatchEncoder
}

// always is a channel that is ready at any time.
var always = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// awake is called in the member's turns. What there is to tell is mostly little. Then whoever
// writes to the client next does it, and this stream's goroutine sleeps on. Where many streams are
// concerned, their goroutines do it: they get behind a little, and send several events with one write.
func (s *watching) awake() {
	switch {
	case s.due.Load():
	case s.watch.Among() <= fewRanges && !s.ran.Load() && s.runSoon():
	default:
		s.server.wakes.wake(s.wake)
	}
}

// Run implements rpcserver.Task. It does not wait.
func (s *watching) Run() {
	s.due.Store(false)
	if !s.moving.TryLock() {
		signal(s.wake)
		return
	}
	defer s.moving.Unlock()
	if s.over {
		return
	}
	if len(s.unsent) == 0 {
		late := s.watch.Behind() > 0
		out, more := s.watch.StepBriefly()
		s.unsent, _ = s.tell(out, s.try)
		s.left = more && !late
		if !more && len(s.unsent) == 0 {
			return
		}
	}
	signal(s.wake)
}

// leave is called when the stream has ended.
func (s *watching) leave() {
	s.moving.Lock()
	defer s.moving.Unlock()
	s.over = true
	s.watch.Close()
	s.server.traffic.watchStreams.Add(-1)
	s.account(0, 0, 0)
}

// run serves the stream until it ends.
func (s *watching) run() error {
	ctx := s.stream.Context()
	progress := time.NewTimer(s.server.progressInterval())
	defer progress.Stop()
	for {
		more, err := s.stepInTurn(ctx)
		if err != nil {
			return err
		}
		var ready <-chan struct{}
		if more {
			ready = always
		}
		select {
		case <-ready:
		case <-s.wake:
		case r := <-s.requests:
			if r.GetCreateRequest() != nil {
				s.server.prove(ctx, s.who) // the member knows then what the token rests on
			}
			s.moving.Lock()
			s.watch.Handle(r)
			s.moving.Unlock()
		case <-progress.C:
			s.moving.Lock()
			s.watch.NotifyProgress()
			s.moving.Unlock()
			progress.Reset(s.server.progressInterval())
		case err := <-s.failed:
			return err
		case <-ctx.Done():
			return ended(ctx)
		}
	}
}

// stepInTurn is step. Watches that catch up take turns with other clients' long work. A
// turn is one step, so no place is held between two steps, or when the stream ends.
func (s *watching) stepInTurn(ctx context.Context) (more bool, err error) {
	s.moving.Lock()
	late := s.watch.Behind() > 0 && !s.left
	s.moving.Unlock()
	if !late {
		return s.step()
	}
	work := s.server.long.Work(s.who.Client())
	if !work.Step(ctx.Done()) {
		return false, ended(ctx)
	}
	defer work.Pause()
	sender := s.stream.(*stream).ServerStream.(takesTurns)
	sender.TakeTurns(work)
	defer sender.TakeTurns(nil)
	return s.step()
}

// step sends what one step of the watchers brings.
func (s *watching) step() (more bool, err error) {
	s.moving.Lock()
	s.ran.Store(true)
	defer func() {
		s.ran.Store(false)
		s.moving.Unlock()
	}()
	unsent := s.unsent
	s.unsent, s.left = nil, false
	if _, err := s.tell(unsent, s.send); err != nil {
		return false, err
	}
	out, more := s.watch.Step()
	if slices.ContainsFunc(out, isLarge) {
		defer s.unpinLater()()
	}
	_, err = s.tell(out, s.send)
	return more, err
}

// send sends a response, which may leave together with those that are left.
func (s *watching) send(h wire.Header, r *watch.Response, left int) (sent bool, err error) {
	switch {
	case r.Large != nil:
		return true, s.sendLarge(h, r)
	case left > 0:
		return true, sendMore(s.stream, s.encoder.Encode(h, r))
	}
	return true, s.stream.SendMsg(s.encoder.Encode(h, r))
}

// tell sends responses, and returns those for which send had no room.
func (s *watching) tell(out []watch.Response, send func(h wire.Header, r *watch.Response, left int) (sent bool, err error)) (unsent []watch.Response, err error) {
	events, sent := 0, 0
	for i := range out {
		events += out[i].EventCount
	}
	s.account(s.watch.Watchers(), s.watch.Behind(), events)
	if len(out) == 0 {
		return nil, nil
	}
	h := s.server.head()
	for i := range out {
		left := len(out) - 1 - i
		if done, err := send(h, &out[i], left); err != nil || !done {
			s.server.traffic.events.Add(uint64(sent))
			return out[i:], err
		}
		sent += out[i].EventCount
		if i%accountEvery == accountEvery-1 || i == len(out)-1 {
			s.server.traffic.events.Add(uint64(sent))
			events -= sent
			sent = 0
			s.account(s.watchers, s.behind, events)
		}
	}
	// While nothing happens, what was sent is not kept.
	s.encoder.Forget()
	clear(out)
	return nil, nil
}

// accountEvery is how many responses are sent between two looks at the metrics, which all streams share.
const accountEvery = 16

// account brings the metrics up to date.
func (s *watching) account(watchers, behind, pending int) {
	t := &s.server.traffic
	change := func(total *atomic.Int64, old *int, now int) {
		if now != *old {
			total.Add(int64(now - *old))
			*old = now
		}
	}
	change(&t.watchers, &s.watchers, watchers)
	change(&t.slowWatchers, &s.behind, behind)
	change(&t.pendingEvents, &s.pending, pending)
}

// promptStream is a stream of rpcserver's.
type promptStream interface {
	// Soon has whoever writes to the client next run t. False: nobody could do that without waiting.
	Soon(t rpcserver.Task) bool
	// TrySend is SendMsg for such a task. False: the client does not take the message now.
	TrySend(m any) bool
}

// runSoon has Run called. False: nobody could do that.
func (s *watching) runSoon() bool {
	if outer, ok := s.stream.(*stream); ok {
		if prompt, ok := outer.ServerStream.(promptStream); ok {
			s.due.Store(true)
			if prompt.Soon(s) {
				return true
			}
			s.due.Store(false)
		}
	}
	return false
}

// try is send for Run.
func (s *watching) try(h wire.Header, r *watch.Response, _ int) (sent bool, err error) {
	outer := s.stream.(*stream)
	if !outer.ServerStream.(promptStream).TrySend(s.encoder.Encode(h, r)) {
		return false, nil
	}
	outer.method.sent.Add(1)
	return true, nil
}

// receive hands the client's requests over. A client that sends no more of them still hears of its watchers.
func (s *watching) receive() {
	ctx := s.stream.Context()
	for {
		r := new(pb.WatchRequest)
		if err := s.stream.RecvMsg(r); err != nil {
			if !errors.Is(err, io.EOF) {
				s.failed <- err
			}
			return
		}
		if r.GetProgressRequest() != nil {
			s.asked.add(s)
		} else if !s.hand(ctx, r) {
			return
		}
	}
}

// hand reports false when the stream has ended.
func (s *watching) hand(ctx context.Context, r *pb.WatchRequest) bool {
	select {
	case s.requests <- r:
		return true
	case <-ctx.Done():
		return false
	}
}

// progressRequests are the requests for progress of one stream that wait for a linearized read: so the answer's revision is at least that of every write that any
// member acknowledged before the request. Requests that come together have one answer. Requests for watchers do not wait.
type progressRequests struct {
	mu               sync.Mutex
	waiting, running bool
}

// add takes one in. It does not block.
func (p *progressRequests) add(s *watching) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting = true
	if !p.running {
		p.running = true
		go p.run(s)
	}
}

// take takes all that wait; without any the run is over.
func (p *progressRequests) take() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = p.waiting
	p.waiting = false
	return p.running
}

func (p *progressRequests) run(s *watching) {
	ctx := s.stream.Context()
	ask := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
	for p.take() {
		s.server.linearizeBriefly(ctx)
		if !s.hand(ctx, ask) {
			return
		}
	}
}

// head is the header of answers, but for the revision.
func (srv *Server) head() wire.Header {
	s := srv.backend.Status()
	return wire.Header{Cluster: s.ClusterID, Member: uint64(s.ID), Term: s.Term}
}

// linearizeBriefly waits until this member's view holds everything that was acknowledged so far. It waits only if there is a leader, or one is expected, and no longer than an election
// timeout. After that, what this member has is as good an answer as there is: etcd answers its watchers without a leader, too. It returns whether the view holds all that.
func (srv *Server) linearizeBriefly(ctx context.Context) bool {
	if s := srv.backend.Status(); s.Leader == 0 && !s.ExpectsLeader {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, srv.config.ElectionTimeout)
	defer cancel()
	got := srv.backend.Wait(ctx, call.Need{Kind: call.Linearize})
	if got.Err != nil {
		return false
	}
	got.View.Release()
	return true
}

// progressInterval is the time to a stream's next notifications. It is up to a tenth longer than configured: streams that began together are to be told at
// different times.
func (srv *Server) progressInterval() time.Duration {
	i := max(srv.config.WatchProgressInterval, progressIntervalMin)
	return i + rand.N(i/10)
}

// awaitValue has the member get a value from others that is damaged on its disk. If the member has ended,
// so do its streams.
func (srv *Server) awaitValue(v *statemachine.ValueError, done func()) {
	srv.backend.Turn(func(m call.Replica) { m.AwaitValue(v, done) })
}
