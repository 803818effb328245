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
var Watch = &Method{Path: call.WatchStream.Method, job: func() job { return new(watching) }}

type watching struct {
	endless
	stream *watch.Stream
	// news says that the stream has something to do.
	news    atomic.Bool
	pace    pace
	backlog Reservation // memory.backlog

	// out is what the last step has brought, of which sent responses are with the link. rest makes
	// the messages of a large one that is being sent.
	out        []watch.Response
	sent       int
	told       int // events that are with the link, and not counted yet
	sentEffort call.Effort
	rest       func() (*watch.Response, error)
	stopUnpin  func()

	// request has come, and waits until its token can be judged.
	request *pb.WatchRequest
	proof   catchUp
	silent  bool // the client sends no more requests
	// recent counts the requests of a burst, and last is when the latest was handled.
	recent int
	last   port.Instant
	progress
	counted struct{ watchers, behind, pending int }
}

// progress is how a stream's watchers hear how far they are. A request for that waits for a
// linearized view: so its answer is not behind any write that was acknowledged before it.
type progress struct {
	// Requests wait for the next view, wait for the one that was asked for, or can be answered.
	unasked, asked, due int
	level               catchUp
	// periodic says that it is time for the notifications that come by themselves.
	periodic  atomic.Bool
	stopTimer func()
}

func (w *watching) step(c *Call) (next, error) {
	if w.stream == nil {
		if err := w.open(c, &call.WatchStream); err != nil {
			return done, err
		}
		if err := c.admitStream(); err != nil {
			return done, err
		}
		w.begin(c)
	}
	if w.sent < len(w.out) {
		return w.tell(c)
	}
	w.forget(c)
	wasAside := c.aside
	handled, err := w.takeRequest(c)
	if err != nil || c.aside != wasAside {
		return pause, err
	}
	if w.takeProgress(c) || handled || w.news.Swap(false) {
		w.pace.fresh = true
	}
	if !w.advance(c) {
		return pause, nil
	}
	return goOn, nil
}

func (w *watching) begin(c *Call) {
	k := c.carrier
	o := k.Watch
	o.May = k.Gate.MayWatch(c.who)
	c.memory.backlog = &w.backlog
	o.Buffered = c.who.Copies > 0
	o.Whole = func(bytes int) bool {
		return c.allowsWhole(bytes) && k.Gate.RoomForRevision(&c.who, bytes)
	}
	o.Await = func(v *statemachine.ValueError, done func()) {
		k.Member.Turn(func(m call.Replica) { m.AwaitValue(v, done) })
	}
	o.Later = func(fn func()) { k.Member.Turn(func(call.Replica) { fn() }) }
	o.Wake = func() {
		if !w.news.Swap(true) {
			c.Wake()
		}
	}
	w.stream = watch.NewStream(k.Member, o)
	k.Watches.Streams.Add(1)
	w.setTimer(c)
}

// gathered takes over the responses of a step.
func (w *watching) gathered(c *Call, step *watch.Step, effort call.Effort) {
	w.out = step.Out
	w.sentEffort = effort
	if see := c.carrier.WatchStepped; see != nil {
		see(w.stream, step.Out, step.More)
	}
	events := 0
	for i := range w.out {
		events += w.out[i].EventCount
		if w.out[i].Large != nil && w.stopUnpin == nil {
			w.sentEffort = call.Long
			w.stopUnpin = c.carrier.Host.After(c.carrier.LargePinned, w.stream.Unpin)
		}
	}
	w.count(c, w.stream.Watchers(), w.stream.Behind(), events)
}

// tell sends the next messages of the last step.
func (w *watching) tell(c *Call) (_ next, err error) {
	if !c.maySend(w.sentEffort) {
		return pause, nil
	}
	left, taken := w.out[w.sent:], 0
	if r := &left[0]; r.Large != nil && (r.Fragment || c.who.Copies > 0) {
		taken, err = w.tellPart(c, r)
	} else {
		taken, err = c.link.Tell(left)
	}
	c.sending, w.sent = true, w.sent+taken
	events, n := 0, &w.counted
	for i := range taken {
		events += left[i].EventCount
	}
	w.count(c, n.watchers, n.behind, n.pending-w.told)
	w.told = events
	return goOn, err
}

// tellPart sends the next message of a large response. With its last one, that is taken.
func (w *watching) tellPart(c *Call, r *watch.Response) (taken int, err error) {
	if w.rest == nil {
		w.rest = r.Parts()
	}
	part, err := w.rest()
	if err != nil {
		return 0, err
	}
	if !part.Fragment {
		w.rest, taken = nil, 1
	}
	_, err = c.link.Tell([]watch.Response{*part})
	return taken, err
}

// forget lets go of a step whose responses are sent.
func (w *watching) forget(c *Call) {
	if w.sent == 0 {
		return
	}
	if w.count(c, w.counted.watchers, w.counted.behind, 0); c.aside && !c.inBurst {
		c.link.Flush()
	}
	clear(w.out)
	w.out, w.sent = nil, 0
	c.memory.response.Release()
	w.unpin()
}

func (w *watching) unpin() {
	if w.stopUnpin != nil {
		w.stopUnpin()
		w.stopUnpin = nil
		w.stream.Unpin()
	}
}

// count brings the carrier's counts up to date.
func (w *watching) count(c *Call, watchers, behind, pending int) {
	change := func(total *atomic.Int64, old *int, now int) {
		if now != *old {
			total.Add(int64(now - *old))
			*old = now
		}
	}
	all, n := &c.carrier.Watches, &w.counted
	change(&all.Watchers, &n.watchers, watchers)
	change(&all.Behind, &n.behind, behind)
	change(&all.Pending, &n.pending, pending)
	if w.told > 0 {
		all.Sent.Add(int64(w.told))
		w.told = 0
	}
}

// A stream may make burstFrom requests at once, and one per requestInterval. More are long work.
// Clients take turns at that, so one that creates watches in a loop delays only itself.
const burstFrom, requestInterval = 4, 25 * time.Millisecond

// takeRequest hands the client's next request to the stream. False: there is none.
func (w *watching) takeRequest(c *Call) (taken bool, _ error) {
	if c.inBurst = false; w.silent {
		return false, nil
	}
	if w.request == nil {
		r := new(pb.WatchRequest)
		came, err := c.link.Receive(r)
		if w.silent = err == io.EOF; w.silent {
			return false, nil
		}
		if !came {
			return false, err
		}
		w.request = r
		earned := c.carrier.Host.Now().Sub(w.last) / requestInterval
		w.recent = min(w.recent-int(min(earned, time.Duration(w.recent))), burstFrom) + 1
	}
	if w.recent > burstFrom {
		if c.inBurst = c.may(call.Long); !c.inBurst {
			return false, nil
		}
	}
	w.last = c.carrier.Host.Now()
	if w.request.GetCreateRequest() != nil {
		if _, known := w.proof.prove(c, c.who); !known { // what the token rests on
			return false, nil
		}
	}
	if w.request.GetProgressRequest() != nil {
		w.unasked++
	} else {
		w.handle(c, w.request)
	}
	w.request = nil
	return true, nil
}

func (w *watching) handle(c *Call, r *pb.WatchRequest) {
	w.stream.Handle(r)
	if see := c.carrier.WatchHandled; see != nil {
		see(w.stream, r)
	}
}

var progressRequest = &pb.WatchRequest{
	RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
}

// takeProgress has the stream tell its progress. False: nobody is to hear of it now.
func (w *watching) takeProgress(c *Call) bool {
	for w.asked+w.unasked > 0 {
		if w.asked == 0 {
			w.asked, w.unasked = w.unasked, 0
		}
		// The read is owed: a request for progress can't be refused, only answered with an old
		// revision. A stream waits for one such read at a time.
		if over, _ := w.level.step(c, node.Rank{Owed: true}); !over {
			break
		}
		w.due, w.asked = w.due+w.asked, 0
	}
	switch {
	case w.due > 0:
		w.due--
		w.handle(c, progressRequest)
	case w.periodic.Swap(false):
		w.stream.NotifyProgress()
		w.setTimer(c)
	default:
		return false
	}
	return true
}

func (w *watching) setTimer(c *Call) {
	w.stopTimer = c.carrier.Host.After(c.carrier.ProgressInterval(), func() {
		w.periodic.Store(true)
		c.Wake()
	})
}

func (w *watching) interrupted(c *Call, why error) error {
	if errors.Is(why, call.ErrClientGone) {
		return rpctypes.ErrGRPCWatchCanceled
	}
	return w.endless.interrupted(c, why)
}

func (w *watching) release(c *Call) {
	if w.stream == nil {
		return
	}
	w.proof.release()
	w.level.release()
	w.stopTimer()
	w.unpin()
	w.stream.Close()
	w.count(c, 0, 0, 0)
	c.carrier.Watches.Streams.Add(-1)
}
