package scenario

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/check/liveness"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

const invariantLatency = "without faults, a request takes only its round trips and fsyncs"

const (
	// hopDelay is every message's delay during Latency. A wait for a tick is far longer.
	hopDelay = 100 * time.Microsecond
	// requestHops covers the longest path of a request: from the client over a follower to the
	// leader and a quorum, and back. It is doubled for HTTP/2's handshake and acknowledgements.
	requestHops = 2 * 6
	// writeSyncs covers a WAL write in flight, a segment's rotation and the request's own write.
	writeSyncs = 4
)

// Latency sends each kind of request to each member of an idle cluster. A lost wake-up is hidden
// by the next tick, heartbeat or retry, so only a bound far below those shows it.
func Latency(r *Run) {
	if !r.begin(r.Setup.MaxDiskLatency <= 5*time.Millisecond) {
		return
	}
	defer liveness.Steady(r.Cluster)()
	r.Effects.SetBaseline(world.LinkConditions{MinDelay: hopDelay, MaxDelay: hopDelay,
		BulkBytesPerSecond: r.Setup.Fair.BulkBytesPerSecond})
	setTimed(r, true)
	defer setTimed(r, false)
	r.sleep(r.Setup.ElectionTimeout())
	if !awaitStableLeader(r) {
		return
	}
	leaders := r.Counts.Leaders
	for _, s := range r.Voters() {
		if r.Failure == nil && !s.Absent {
			t := &stopwatch{Run: r, client: r.Clients.Add()}
			t.client.At = s
			t.timeRequests()
		}
	}
	if r.Counts.Leaders != leaders {
		r.Failf("a healthy quorum keeps its leader", "there was an election without any fault")
	}
}

// setTimed turns off the delays that stand for a busy machine, or on again.
func setTimed(r *Run, timed bool) {
	r.Clients.Timed = timed
	for _, s := range r.Replicas {
		if timed {
			s.Host.JoinTurns(0)
		} else {
			s.Host.JoinTurns(r.Setup.Joined)
		}
	}
}

// stopwatch times the requests of one client.
type stopwatch struct {
	*Run
	client *client.Client
}

func (t *stopwatch) timeRequests() {
	c, key := t.client, []byte(client.AuditKey)
	put := func() *pb.PutRequest {
		c.Audits++
		return &pb.PutRequest{Key: key, Value: fmt.Appendf(nil, "timed %d.%d", c.ID, c.Audits)}
	}
	t.persist(c, &pb.RangeRequest{Key: key}) // it connects, and logs in
	var watched int64
	created, refused := false, false
	cancel, open := c.WatchKeyUntilEnd(key, func(w *pb.WatchResponse) {
		created = true
		refused = refused || w.GetCreated() && w.GetCanceled() // as before a login
		for _, e := range w.GetEvents() {
			watched = e.GetKv().GetModRevision()
		}
	})
	defer cancel()
	t.within("a watch's creation", 0, func() bool { return created || !open() })
	for range 2 {
		if t.timeCall("a put", writeSyncs, put()) && !refused {
			t.within("a watch event", 0, func() bool { return watched >= c.Seen || !open() })
		}
		t.timeCall("a linearizable read", 0, &pb.RangeRequest{Key: key})
	}
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}
	t.timeCall("a transaction", writeSyncs, &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestPut{RequestPut: put()}}, get}})
	t.timeCall("a streamed range", 0, workload.Streamed{RangeRequest: &pb.RangeRequest{Key: key}})
	if t.Setup.HTTP2Calls.Lines > 0 {
		t.Clients.SetWindows(0)
		c.Send(&pb.RangeRequest{Key: key})
		t.sleep(requestHops * hopDelay)
		t.within("a response after its window has opened", 0, func() bool { return c.Op < 0 })
	}
	t.timeStream("a lease renewal", &pb.LeaseKeepAliveRequest{ID: backgroundLease})
	t.timeStream("a lease's TTL", &pb.LeaseTimeToLiveRequest{ID: backgroundLease})
	// A tiny output buffer makes each chunk take many round trips.
	if c.At == t.Voters()[0] && t.Setup.HTTP2Calls.Server.MaxOutput == 0 {
		t.timeStream("a snapshot's next chunk", &pb.SnapshotRequest{})
	}
}

// timeCall reports whether a request of the history has succeeded.
func (t *stopwatch) timeCall(what string, syncs int, request proto.Message) (succeeded bool) {
	t.client.Done = func(ok bool) { succeeded = ok }
	t.client.Send(request)
	t.within(what, syncs, func() bool { return t.client.Op < 0 })
	return succeeded
}

// timeStream times each response message of a call.
func (t *stopwatch) timeStream(what string, request proto.Message) {
	messages, ended := 0, false
	call := t.client.Prepare(client.ServeWithin, request, func(client.Reply) { ended = true })
	call.Hears = func(proto.Message) { messages++ }
	call.Dispatch()
	for !ended && t.Failure == nil {
		before := messages
		t.within(what, 0, func() bool { return ended || messages > before })
	}
}

// within fails the run unless done holds after one request's hops, and some fsyncs.
func (t *stopwatch) within(what string, syncs int, done func() bool) {
	t.Clients.WidenWindows()
	began, next := t.World.Now(), t.Checks.Next
	writing := t.isWriting()
	if !t.await(what, done) {
		return
	}
	if writing || t.isWriting() || t.Checks.Next != next {
		syncs = writeSyncs // even a read may wait for a background entry, such as a lease's expiry
	}
	bound := requestHops*hopDelay + time.Duration(syncs)*t.Setup.MaxDiskLatency
	if others := int64(t.Checks.Next-next) - 1; others > 0 {
		// With a window of one batch, each of them takes its own turn.
		bound += time.Duration(others) * (2*hopDelay + t.Setup.MaxDiskLatency)
	}
	took := t.World.Now() - began
	if skips.Backpressure.If(&t.Counts, took > bound && t.Setup.Node.Limits.ValueBacklogBytes > 0) {
		bound += t.Setup.ElectionTimeout()
	}
	if took > bound {
		t.Failf(invariantLatency, "%s at %s took %v from %v on, and needs at most %v", what,
			t.client.At.Name, took, began, bound)
	}
}

// isWriting reports whether a member has entries that it has not fsynced.
func (t *stopwatch) isWriting() bool {
	return slices.ContainsFunc(t.Present(), func(s *cluster.Replica) bool {
		tail := s.Process.Member.LogTail()
		return tail.Durable < tail.Last
	})
}
