package load

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/watches"
)

const watchClients, watchesPerClient = 4, 4

// watchers watch the journal. When a client's stream ends, it reconnects to a random member, and
// usually resumes its watches where they stopped.
type watchers struct {
	*Phase
	watchCtx context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	mu           sync.Mutex
	records      []*watches.Record
	finalStreams int // streams that stay open until the end
}

func startWatchers(p *Phase) *watchers {
	w := &watchers{Phase: p}
	w.watchCtx, w.cancel = context.WithCancel(p.ctx)
	for number := range watchClients {
		c := p.newClient(p.App)
		w.wg.Go(func() {
			defer c.disconnect()
			var previous [watchesPerClient]*watches.Record
			for ; w.watchCtx.Err() == nil; sleep(w.watchCtx, time.Duration(c.logUniform(1e7, 5e8))) {
				s := &watchStream{watchers: w, clientID: number, records: previous}
				err := c.connect()
				if err == nil {
					err = s.run(c)
				}
				c.recordResult(err)
				c.disconnect()
				previous = s.records
				if err != nil && strings.Contains(err.Error(), revisionTooLarge) {
					clear(previous[:]) // they would fail again
				}
			}
		})
	}
	return w
}

func (w *watchers) close() {
	w.cancel()
	w.wg.Wait()
}

// revisionTooLarge is in the reason for which detcd ends a watch that it has no memory for.
const revisionTooLarge = "the events of revision"

// watchStream is one stream. Watch id n has record n-1.
type watchStream struct {
	*watchers
	clientID int
	stream   pb.Watch_WatchClient
	records  [watchesPerClient]*watches.Record
	created  int // create responses received
}

// run drives the stream until it ends. After the phase stops, an undisrupted stream stays open.
func (s *watchStream) run(c *client) (err error) {
	misbehavior := s.Misbehavior
	if s.stopCtx.Err() != nil {
		misbehavior = Misbehavior{}
	}
	ctx, _, cleanup := c.misbehave(s.watchCtx, misbehavior)
	defer cleanup()
	// Opening the stream must not hang on a paused member.
	openTimer := time.AfterFunc(OpTimeout, c.conn.Close)
	s.stream, err = pb.NewWatchClient(c.conn).Watch(ctx)
	openTimer.Stop()
	if err != nil {
		return err
	}
	s.create(c)
	recvErr := make(chan error, 1)
	go func() { recvErr <- s.receive() }()
	// The first client keeps its stream, so that a stuck watch is detected.
	deadline := time.Now().Add(time.Duration(c.logUniform(1e8, 3e9)))
	for s.stopCtx.Err() == nil && len(recvErr) == 0 && (s.clientID == 0 || time.Now().Before(deadline)) {
		s.maybeSendRequests(c)
		sleep(s.stopCtx, 20*time.Millisecond)
	}
	if s.stopCtx.Err() != nil && !c.disrupted {
		s.addFinalStreams(1)
		defer s.addFinalStreams(-1)
	} else if len(recvErr) == 0 {
		cleanup()
		<-recvErr
		return nil
	}
	if err = <-recvErr; s.watchCtx.Err() != nil {
		return nil
	}
	return err
}

func (s *watchStream) addFinalStreams(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.finalStreams += n
}

// create resumes the watches of the previous stream, or creates new ones.
func (s *watchStream) create(c *client) {
	stream := new(watches.Stream)
	for i, previous := range s.records {
		r := &watches.Record{Client: s.clientID, Stream: stream, Live: true,
			MissedUnknown: true} // the member may have installed a snapshot
		if previous != nil && !canceled(previous) && !c.oneIn(10) {
			r.Resumes, r.Request = previous, proto.CloneOf(previous.Request)
			r.Request.StartRevision = previous.NextRevision()
		} else {
			r.Request = s.randomWatch(c)
		}
		r.Request.WatchId = int64(i + 1)
		r.Call = s.timestamp()
		s.mu.Lock()
		if i == 0 {
			r.Incarnation = r.Call // a stream reaches only one process
		} else {
			r.Incarnation = s.records[0].Incarnation
		}
		s.records[i], s.watchers.records = r, append(s.watchers.records, r)
		s.mu.Unlock()
		s.send(createRequest(r.Request))
	}
}

func canceled(r *watches.Record) bool {
	return len(r.Responses) > 0 && r.Responses[len(r.Responses)-1].Response.Canceled
}

func (s *watchStream) randomWatch(c *client) *pb.WatchCreateRequest {
	r := &pb.WatchCreateRequest{
		PrevKv:         c.oneIn(2),
		Fragment:       c.oneIn(2),
		ProgressNotify: c.oneIn(2),
	}
	r.Key, r.RangeEnd = s.journal.randomRange(c)
	switch head := s.journal.head.Load(); c.rand.IntN(3) {
	case 0:
		r.StartRevision = max(0, head-c.logUniform(1, 3000))
	case 1:
		r.StartRevision = head + c.rand.Int64N(20)
	}
	if c.oneIn(4) {
		filter := pick(c, pb.WatchCreateRequest_NOPUT, pb.WatchCreateRequest_NODELETE)
		r.Filters = append(r.Filters, filter)
	}
	return r
}

// send ignores errors, as receive notices the end of the stream.
func (s *watchStream) send(r *pb.WatchRequest) { _ = s.stream.Send(r) }

func (s *watchStream) maybeSendRequests(c *client) {
	if c.oneIn(4) {
		s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
			ProgressRequest: &pb.WatchProgressRequest{}}})
	}
	if r := pick(c, s.records[:]...); c.oneIn(100) && s.clientID > 0 && r.CancelCall == 0 {
		s.mu.Lock()
		r.CancelCall = s.timestamp()
		r.Live = false
		s.mu.Unlock()
		s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
			CancelRequest: &pb.WatchCancelRequest{WatchId: r.Request.WatchId}}})
	}
}

// receive records responses until the stream ends.
func (s *watchStream) receive() error {
	for {
		m, err := s.stream.Recv()
		s.mu.Lock()
		if err == nil {
			s.record(watches.Received{Stamp: s.timestamp(), Response: abbreviateValues(m)})
		}
		for _, r := range s.records {
			r.Live = r.Live && err == nil
		}
		s.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

func (s *watchStream) record(received watches.Received) {
	m := received.Response
	for i, r := range s.records {
		matches := m.WatchId == r.Request.WatchId
		switch {
		case m.Created: // a rejected watch has no id
			matches = i == s.created
		case m.WatchId == -1:
			matches = len(r.Responses) > 0 && !canceled(r)
		case matches:
			matches = !r.RecordCancelResponse(received)
		}
		if matches {
			r.Responses = append(r.Responses, received)
			r.ReadFailed = s.Detcd && strings.Contains(m.CancelReason, revisionTooLarge)
		}
	}
	if m.Created {
		s.created++
	}
}

// check waits until all final streams are open and caught up. Then it checks every watch against
// the invariants of package watches.
func (w *watchers) check(log []observed.Applied) (events int, _ error) {
	head := w.journal.head.Load()
	// The revisions of other keys, and the times of all changes, are unknown.
	log = append(slices.Clip(log), observed.Applied{PrevRevision: math.MaxInt64})
	for _, revision := range w.compactions {
		log = append(log, observed.Applied{
			Request: &pb.InternalRaftRequest{
				Compaction: &pb.CompactionRequest{Revision: revision},
			}})
	}
	committed := observed.NewCommittedLog(log, func(uint64) (m observed.Timestamp) { return m })
	lagErr := Eventually(w.ctx, "all watches catch up", func(context.Context) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.finalStreams < watchClients {
			return fmt.Errorf("%d of %d streams are open", w.finalStreams, watchClients)
		}
		closed := func(r *watches.Record) bool { return !r.Live }
		live := slices.DeleteFunc(slices.Clone(w.records), closed)
		if v := watches.CheckCaughtUp(committed, live, head); v != nil {
			return v
		}
		return nil
	})
	w.close()
	for _, r := range w.records {
		if !w.Detcd {
			excuseMissingPrevKV(r)
		}
		for _, received := range r.Responses {
			events += len(received.Response.Events)
		}
	}
	if v := watches.Check(committed, w.records); v != nil {
		return events, v
	}
	return events, lagErr
}

// excuseMissingPrevKV treats a watch as not requesting prev_kv, if a response came without any.
// etcd starts reading a watch's events before it records that option.
func excuseMissingPrevKV(r *watches.Record) {
	needsPrev := func(e *mvccpb.Event) bool { return e.Kv.Version != 1 }
	hasPrev := func(e *mvccpb.Event) bool { return e.PrevKv != nil }
	lacksPrev := func(received watches.Received) bool {
		events := received.Response.Events
		return slices.ContainsFunc(events, needsPrev) && !slices.ContainsFunc(events, hasPrev)
	}
	if !r.Request.PrevKv || !slices.ContainsFunc(r.Responses, lacksPrev) {
		return
	}
	r.Request.PrevKv = false
	for _, received := range r.Responses {
		for _, e := range received.Response.Events {
			e.PrevKv = nil
		}
	}
}
