package serve

import (
	"errors"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// Watch serves the watchers of one stream. A stream that nobody reads takes no requests and pins no
// view, but for a while for a large revision. It is ended only if other calls need its memory: its
// client may be stopped, as by a debugger, and go on later.
var Watch = &Method{Path: call.WatchStream.Method, allocJob: func() job { return new(watchJob) }}

type watchJob struct {
	streamBase
	stream *watch.Stream
	// notified says that the stream has something to do.
	notified  atomic.Bool
	scheduler stepScheduler
	backlog   Reservation // memory.backlog

	// out is what the last step has brought, of which sent responses are with the link. rest makes
	// the messages of a large one that is being sent.
	out             []watch.Response
	sent            int
	uncountedEvents int // events that are with the link, and not counted yet
	sendEffort      call.Effort
	nextFragment    func() (*watch.Response, error)
	stopUnpin       func()

	// request has come, and waits until its token can be judged.
	request  *pb.WatchRequest
	authWait catchUp
	recvDone bool // the client sends no more requests
	// burst counts the requests of a burst, and last is when the latest was handled.
	burst       int
	lastRequest port.Instant
	progressState
	counted struct{ watchers, behind, pending int }
}

// progressState is how a stream's watchers hear how far they are. A request for that waits for a
// linearized view: so its answer is not behind any write that was acknowledged before it.
type progressState struct {
	// Requests wait for the next view, wait for the one that was asked for, or can be answered.
	queued, inFlight, ready int
	catchUp                 catchUp
	// periodicDue says that it is time for the notifications that come by themselves.
	periodicDue atomic.Bool
	stopTimer   func()
}

func (w *watchJob) step(c *Call) (stepResult, error) {
	if w.stream == nil {
		if err := w.open(c, &call.WatchStream); err != nil {
			return stepDone, err
		}
		if err := c.admitStream(); err != nil {
			return stepDone, err
		}
		w.begin(c)
	}
	if w.sent < len(w.out) {
		return w.sendNext(c)
	}
	w.releaseSent(c)
	wasOffloaded := c.offloaded
	handled, err := w.handleNextRequest(c)
	if err != nil || c.offloaded != wasOffloaded {
		return stepPause, err
	}
	if w.handleProgress(c) || handled || w.notified.Swap(false) {
		w.scheduler.hasNew = true
	}
	if !w.advance(c) {
		return stepPause, nil
	}
	return stepContinue, nil
}

func (w *watchJob) begin(c *Call) {
	carrier := c.carrier
	opts := carrier.Watch
	opts.May = carrier.Gate.MayWatch(c.caller)
	c.memory.backlog = &w.backlog
	opts.Buffered = c.caller.Copies > 0
	opts.Whole = func(bytes int) bool {
		return c.fitsInOneMessage(bytes) && carrier.Gate.RoomForRevision(&c.caller, bytes)
	}
	opts.Await = func(v *statemachine.ValueError, done func()) {
		carrier.Member.Turn(func(m call.Replica) { m.AwaitValue(v, done) })
	}
	opts.Later = func(fn func()) { carrier.Member.Turn(func(call.Replica) { fn() }) }
	opts.Wake = func() {
		if !w.notified.Swap(true) {
			c.Wake()
		}
	}
	w.stream = watch.NewStream(carrier.Member, opts)
	carrier.Watches.Streams.Add(1)
	w.startProgressTimer(c)
}

// setOutput takes over the responses of a step.
func (w *watchJob) setOutput(c *Call, step *watch.Step, effort call.Effort) {
	w.out = step.Out
	w.sendEffort = effort
	if hook := c.carrier.WatchStepped; hook != nil {
		hook(w.stream, step.Out, step.More)
	}
	events := 0
	for i := range w.out {
		events += w.out[i].EventCount
		if w.out[i].Large != nil && w.stopUnpin == nil {
			w.sendEffort = call.Long
			w.stopUnpin = c.carrier.Host.After(c.carrier.LargePinned, w.stream.Unpin)
		}
	}
	w.updateCounts(c, w.stream.Watchers(), w.stream.Behind(), events)
}

// sendNext sends the next messages of the last step.
func (w *watchJob) sendNext(c *Call) (_ stepResult, err error) {
	if !c.tryStartSend(w.sendEffort) {
		return stepPause, nil
	}
	remaining, taken := w.out[w.sent:], 0
	if r := &remaining[0]; r.Large != nil && (r.Fragment || c.caller.Copies > 0) {
		taken, err = w.sendFragment(c, r)
	} else {
		taken, err = c.link.Tell(remaining)
	}
	c.sending, w.sent = true, w.sent+taken
	events, n := 0, &w.counted
	for i := range taken {
		events += remaining[i].EventCount
	}
	w.updateCounts(c, n.watchers, n.behind, n.pending-w.uncountedEvents)
	w.uncountedEvents = events
	return stepContinue, err
}

// sendFragment sends the next message of a large response. With its last one, that is taken.
func (w *watchJob) sendFragment(c *Call, r *watch.Response) (taken int, err error) {
	if w.nextFragment == nil {
		w.nextFragment = r.Parts()
	}
	fragment, err := w.nextFragment()
	if err != nil {
		return 0, err
	}
	if !fragment.Fragment {
		w.nextFragment, taken = nil, 1
	}
	_, err = c.link.Tell([]watch.Response{*fragment})
	return taken, err
}

// releaseSent lets go of a step whose responses are sent.
func (w *watchJob) releaseSent(c *Call) {
	if w.sent == 0 {
		return
	}
	if w.updateCounts(c, w.counted.watchers, w.counted.behind, 0); c.offloaded && !c.inBurst {
		c.link.Flush()
	}
	clear(w.out)
	w.out, w.sent = nil, 0
	c.memory.response.Release()
	w.unpin()
}

func (w *watchJob) unpin() {
	if w.stopUnpin != nil {
		w.stopUnpin()
		w.stopUnpin = nil
		w.stream.Unpin()
	}
}

// updateCounts brings the carrier's counts up to date.
func (w *watchJob) updateCounts(c *Call, watchers, behind, pending int) {
	update := func(total *atomic.Int64, old *int, value int) {
		if value != *old {
			total.Add(int64(value - *old))
			*old = value
		}
	}
	totals, n := &c.carrier.Watches, &w.counted
	update(&totals.Watchers, &n.watchers, watchers)
	update(&totals.Behind, &n.behind, behind)
	update(&totals.Pending, &n.pending, pending)
	if w.uncountedEvents > 0 {
		totals.Sent.Add(int64(w.uncountedEvents))
		w.uncountedEvents = 0
	}
}

// A stream may make maxRequestBurst requests at once, and one per requestInterval. More are long work.
// Clients take turns at that, so one that creates watches in a loop delays only itself.
const maxRequestBurst, requestInterval = 4, 25 * time.Millisecond

// handleNextRequest hands the client's next request to the stream. False: there is none.
func (w *watchJob) handleNextRequest(c *Call) (taken bool, _ error) {
	if c.inBurst = false; w.recvDone {
		return false, nil
	}
	if w.request == nil {
		r := new(pb.WatchRequest)
		received, err := c.link.Receive(r)
		if w.recvDone = err == io.EOF; w.recvDone {
			return false, nil
		}
		if !received {
			return false, err
		}
		w.request = r
		refill := c.carrier.Host.Now().Sub(w.lastRequest) / requestInterval
		w.burst = min(w.burst-int(min(refill, time.Duration(w.burst))), maxRequestBurst) + 1
	}
	if w.burst > maxRequestBurst {
		if c.inBurst = c.tryStart(call.Long); !c.inBurst {
			return false, nil
		}
	}
	w.lastRequest = c.carrier.Host.Now()
	if w.request.GetCreateRequest() != nil {
		if _, ok := w.authWait.authenticate(c, c.caller); !ok { // what the token rests on
			return false, nil
		}
	}
	if w.request.GetProgressRequest() != nil {
		w.queued++
	} else {
		w.handle(c, w.request)
	}
	w.request = nil
	return true, nil
}

func (w *watchJob) handle(c *Call, r *pb.WatchRequest) {
	w.stream.Handle(r)
	if hook := c.carrier.WatchHandled; hook != nil {
		hook(w.stream, r)
	}
}

var progressRequest = &pb.WatchRequest{
	RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
}

// handleProgress has the stream tell its progress. False: nobody is to hear of it now.
func (w *watchJob) handleProgress(c *Call) bool {
	for w.inFlight+w.queued > 0 {
		if w.inFlight == 0 {
			w.inFlight, w.queued = w.queued, 0
		}
		// The read is owed: a request for progress can't be refused, only answered with an old
		// revision. A stream waits for one such read at a time.
		if done, _ := w.catchUp.step(c, node.Rank{Owed: true}); !done {
			break
		}
		w.ready, w.inFlight = w.ready+w.inFlight, 0
	}
	switch {
	case w.ready > 0:
		w.ready--
		w.handle(c, progressRequest)
	case w.periodicDue.Swap(false):
		w.stream.NotifyProgress()
		w.startProgressTimer(c)
	default:
		return false
	}
	return true
}

func (w *watchJob) startProgressTimer(c *Call) {
	w.stopTimer = c.carrier.Host.After(c.carrier.ProgressInterval(), func() {
		w.periodicDue.Store(true)
		c.Wake()
	})
}

func (w *watchJob) interruptError(c *Call, cause error) error {
	if errors.Is(cause, call.ErrClientGone) {
		return rpctypes.ErrGRPCWatchCanceled
	}
	return w.streamBase.interruptError(c, cause)
}

func (w *watchJob) release(c *Call) {
	if w.stream == nil {
		return
	}
	w.authWait.release()
	w.catchUp.release()
	w.stopTimer()
	w.unpin()
	w.stream.Close()
	w.updateCounts(c, 0, 0, 0)
	c.carrier.Watches.Streams.Add(-1)
}
