package serve

import (
	"errors"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine/store"
)

// Watch serves the watchers of one stream. While the client does not read, the stream takes no
// requests, and pins a view only briefly for a large revision. It is ended only if other calls need
// its memory, as the client may be paused, for example by a debugger.
var Watch = &Method{Path: call.WatchStream.Method, allocJob: func() job { return new(watchJob) }}

type watchJob struct {
	streamBase
	stream *watch.Stream
	// notified is set when the stream has work to do.
	notified  atomic.Bool
	scheduler stepScheduler
	backlog   Reservation // callMemory.backlog

	// out has the last step's responses, and sent counts those passed to the transport.
	// nextFragment splits the large response that is being sent.
	out             []watch.Response
	sent            int
	uncountedEvents int // events passed to the transport, but not yet in WatchCounts.Sent
	sendEffort      call.Effort
	nextFragment    func() (*watch.Response, error)
	stopUnpin       func()
	// endErr ends the call once out is sent.
	endErr error

	// request is received, but waits for authentication or a permit.
	request  *pb.WatchRequest
	authWait catchUp
	recvDone bool // the client sends no more requests
	// burst counts recent requests, and lastRequest is when the latest was handled.
	burst       int
	lastRequest port.Instant
	progressState
	counted struct{ watchers, behind, pending int }
}

// progressState tracks a stream's progress notifications. A progress request waits for a linearized
// view, so its response covers every write acknowledged before it.
type progressState struct {
	// Counts of requests that wait for the next read, wait for the current one, or can be answered.
	queued, inFlight, ready int
	catchUp                 catchUp
	// periodicDue is set when periodic notifications are due.
	periodicDue atomic.Bool
	stopTimer   func()
}

func (w *watchJob) step(c *Call) (stepResult, error) {
	if w.stream == nil {
		if err := w.open(c, &call.WatchStream); err != nil {
			return stepDone, err
		}
		w.begin(c)
	}
	if w.sent < len(w.out) {
		return w.sendNext(c)
	}
	w.releaseSent(c)
	if w.endErr != nil {
		return stepDone, w.endErr
	}
	if err := c.Draining(); err != nil {
		w.endErr = err
		w.setOutput(c, &watch.Step{Out: w.stream.End()}, call.Inline)
		return stepContinue, nil
	}
	wasOffloaded := c.offloaded
	handled, err := w.handleRequests(c)
	if err != nil || c.offloaded != wasOffloaded {
		return stepPause, err
	}
	hasProgress := w.handleProgress(c)
	if hasProgress || handled || w.notified.Swap(false) {
		w.scheduler.hasNew = true
	}
	if !w.advance(c) {
		return stepPause, nil
	}
	return stepContinue, nil
}

func (w *watchJob) begin(c *Call) {
	runtime := c.runtime
	opts := runtime.Watch
	opts.Authorize = w.authorizer(c)
	c.memory.backlog = &w.backlog
	opts.Buffered = c.caller.Copies > 0
	opts.CrossGaps = c.caller.CrossesGaps
	opts.Whole = c.fitsInOneMessage
	opts.Await = func(v *store.ValueError, done func()) {
		runtime.Member.Turn(func(m call.Replica) { m.AwaitValue(v, done) })
	}
	opts.Later = func(fn func()) { runtime.Member.Turn(func(call.Replica) { fn() }) }
	opts.Wake = func() {
		if !w.notified.Swap(true) {
			c.Wake()
		}
	}
	w.stream = watch.NewStream(runtime.Member, opts)
	runtime.Watches.Streams.Add(1)
	w.startProgressTimer(c)
}

// setOutput stores the responses of a step for sending.
func (w *watchJob) setOutput(c *Call, step *watch.Step, effort call.Effort) {
	w.out = step.Out
	w.sendEffort = effort
	if hook := c.runtime.WatchStepped; hook != nil {
		hook(w.stream, step.Out, step.More)
	}
	w.failInsteadOfCancel(c)
	events := 0
	for i := range w.out {
		events += w.out[i].EventCount
		if w.out[i].Large != nil && w.stopUnpin == nil {
			w.sendEffort = call.Long
			w.stopUnpin = c.runtime.Host.After(c.runtime.LargePinned, w.stream.Unpin)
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
		taken, err = c.link.SendWatchResponses(remaining)
	}
	c.sending = true
	w.sent = w.sent + taken
	events, n := 0, &w.counted
	for i := range taken {
		events += remaining[i].EventCount
	}
	w.updateCounts(c, n.watchers, n.behind, n.pending-w.uncountedEvents)
	w.uncountedEvents = events
	return stepContinue, err
}

// sendFragment sends the next fragment of a large response. taken is 1 after the last.
func (w *watchJob) sendFragment(c *Call, r *watch.Response) (taken int, err error) {
	if w.nextFragment == nil {
		w.nextFragment = r.Parts()
	}
	fragment, err := w.nextFragment()
	if err != nil {
		return 0, err
	}
	if !fragment.Fragment {
		w.nextFragment = nil
		taken = 1
	}
	_, err = c.link.SendWatchResponses([]watch.Response{*fragment})
	return taken, err
}

// releaseSent releases a step whose responses are sent.
func (w *watchJob) releaseSent(c *Call) {
	if w.sent == 0 {
		return
	}
	w.updateCounts(c, w.counted.watchers, w.counted.behind, 0)
	if c.offloaded && !c.inBurst {
		c.link.Flush()
	}
	clear(w.out)
	w.out = nil
	w.sent = 0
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

// updateCounts updates the runtime's WatchCounts.
func (w *watchJob) updateCounts(c *Call, watchers, behind, pending int) {
	update := func(total *atomic.Int64, old *int, value int) {
		if value != *old {
			total.Add(int64(value - *old))
			*old = value
		}
	}
	totals, n := &c.runtime.Watches, &w.counted
	update(&totals.Watchers, &n.watchers, watchers)
	update(&totals.Behind, &n.behind, behind)
	update(&totals.Pending, &n.pending, pending)
	if w.uncountedEvents > 0 {
		totals.Sent.Add(int64(w.uncountedEvents))
		w.uncountedEvents = 0
	}
}

// A stream may make maxRequestBurst requests at once, and one per requestInterval. Further ones
// need a permit, so a client that creates watches in a loop delays only itself.
const maxRequestBurst, requestInterval = 4, 25 * time.Millisecond

// maxRequestsPerStep is how many requests of a burst share one step, and one buffer for their
// responses. It bounds the delay of the stream's events.
var maxRequestsPerStep = mark.NewThreshold("serve.maxRequestsPerStep", 1, 64)

// handleRequests passes the client's next requests to the stream, and reports whether there were
// any. It stops at a progress request, which a later cancel must not overtake.
func (w *watchJob) handleRequests(c *Call) (handled bool, _ error) {
	queued := w.queued
	for range maxRequestsPerStep.Get() {
		ok, err := w.handleNextRequest(c)
		handled = handled || ok
		if !ok || !c.inBurst || w.queued > queued {
			return handled, err
		}
	}
	return handled, nil
}

// handleNextRequest passes the client's next request to the stream, and reports whether it did.
func (w *watchJob) handleNextRequest(c *Call) (handled bool, _ error) {
	c.inBurst = false
	if w.recvDone {
		return false, nil
	}
	if w.request == nil {
		r := new(pb.WatchRequest)
		received, err := c.link.Receive(r)
		w.recvDone = err == io.EOF
		if w.recvDone {
			return false, nil
		}
		if !received {
			return false, err
		}
		w.request = r
		c.memory.releaseDecoded()
		refill := c.runtime.Host.Now().Sub(w.lastRequest) / requestInterval
		w.burst = min(w.burst-int(min(refill, time.Duration(w.burst))), maxRequestBurst) + 1
	}
	if w.burst > maxRequestBurst {
		c.inBurst = c.tryStartWith(call.Long, &c.runtime.watching)
		if !c.inBurst {
			return false, nil
		}
	}
	w.lastRequest = c.runtime.Host.Now()
	if w.request.GetCreateRequest() != nil {
		if _, ok := w.authWait.authenticate(c, c.caller); !ok { // catch up if the token is newer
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
	if hook := c.runtime.WatchHandled; hook != nil {
		hook(w.stream, r)
	}
}

var progressRequest = &pb.WatchRequest{
	RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
}

// handleProgress triggers a progress notification if one is due, and reports whether it did.
func (w *watchJob) handleProgress(c *Call) bool {
	for w.inFlight+w.queued > 0 {
		if w.inFlight == 0 {
			w.inFlight = w.queued
			w.queued = 0
		}
		// The read is exempt from load limits: a progress request cannot be refused, only answered
		// with an old revision. A stream has one such read at a time.
		if done, _ := w.catchUp.step(c, core.Priority{FollowUp: true}); !done {
			break
		}
		w.ready = w.ready + w.inFlight
		w.inFlight = 0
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
	w.stopTimer = c.runtime.Host.After(c.runtime.ProgressInterval(), func() {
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
	c.runtime.Watches.Streams.Add(-1)
}
