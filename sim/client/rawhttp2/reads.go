package rawhttp2

import (
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/sim/check"
)

// This file compares responses with the member's state.

// readMessage describes a response message.
func (c *conversation) readMessage(s *stream, b []byte) {
	decode := func(m proto.Message) {
		if err := proto.Unmarshal(b, m); err != nil {
			c.note(nil, "%v", err)
		}
	}
	switch {
	case s.want != nil:
		var r pb.RangeResponse
		decode(&r)
		r.Header = s.want.Header
		if proto.Equal(&r, s.want) {
			c.note(s, "keys")
		} else {
			c.note(s, "%d of %d keys that differ from the member's", len(r.Kvs), r.Count)
		}
	case s.watchers != nil:
		var r pb.WatchResponse
		decode(&r)
		c.readWatch(s, &r)
	case s.path == healthpb.Health_List_FullMethodName:
		var r healthpb.HealthListResponse
		decode(&r)
		c.note(s, "%v %v", r.Statuses[""].GetStatus(), r.Statuses["detcd.readiness"].GetStatus())
	case strings.Contains(s.path, "Health/"):
		var r healthpb.HealthCheckResponse
		decode(&r)
		c.note(s, "%v", r.Status)
	default:
		c.note(s, "message")
	}
}

// drawRange returns a request for the current stream, and records its response. It reads no value,
// so a damaged disk cannot fail it.
func (c *conversation) drawRange() []byte {
	r := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: true, Serializable: true,
		Limit:      c.rng.Between(0, 30),
		SortOrder:  pb.RangeRequest_SortOrder(c.rng.Intn(3)),
		SortTarget: pb.RangeRequest_SortTarget(c.rng.Intn(int(pb.RangeRequest_VALUE)))}
	v := c.AcquireView()
	defer v.Release()
	c.current.want = must(v.Range(r)).Response()
	return must(proto.Marshal(r))
}

// lists sends ranges of several clients that compute for so long that they take turns. Each must
// return the member's keys, unless its client cancels it or memory is scarce.
func (c *conversation) lists() {
	clients := 1 + c.rng.Intn(6)
	for i := range 2 + c.rng.Intn(16) {
		c.execute("call", []string{"KV/Range", "client=" + strconv.Itoa(i%clients)})
		c.current.quiet = true
	}
	c.workTime = c.rng.Duration(time.Millisecond, 6*time.Millisecond)
	c.settle()
	c.workTime = 0
	if c.api.Budget.Refused.Load() > 0 {
		c.received = slices.DeleteFunc(c.received, func(item string) bool {
			return strings.HasPrefix(item, "Unavailable")
		})
	}
	for _, s := range c.streams {
		if s.quiet && !s.ended {
			c.note(s, "no response on stream %d", s.id)
		}
	}
}

// maybeCancelList sometimes cancels one of the ranges of lists.
func (c *conversation) maybeCancelList() {
	if c.workTime > 0 && c.rng.Permille(30) {
		c.cancel(c.streams[1+c.rng.Intn(len(c.streams)-1)])
	}
}

// watcher is one watch on all keys. Every revision has an event for it.
type watcher struct {
	revision  int64 // up to which it has all events
	cancelled bool
}

// watch creates several watches on one stream, whose responses the server encodes together.
func (c *conversation) watch() {
	c.open(serve.Watch.Path, nil)
	c.current.watchers = make([]watcher, 2+c.rng.Intn(5))
	for range c.current.watchers {
		c.send(must(proto.Marshal(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}}}})), nil)
	}
}

func (c *conversation) readWatch(s *stream, r *pb.WatchResponse) {
	if r.WatchId < 0 || int(r.WatchId) >= len(s.watchers) {
		c.note(s, "a response for watch %d: %s", r.WatchId, r.CancelReason)
		return
	}
	w := &s.watchers[r.WatchId]
	if r.Created {
		w.revision = r.Header.GetRevision()
	}
	w.cancelled = r.Canceled
	if r.Canceled && r.CompactRevision == 0 && !c.run.Setup.Users && !c.valuesDamaged() {
		c.note(s, "a cancelled watch: %s", r.CancelReason)
	}
	var previous *mvccpb.Event
	for _, e := range r.Events {
		revision := e.Kv.GetModRevision()
		if revision != w.revision+1 && (previous == nil || revision != w.revision) {
			c.note(s, "revision %d after %d", revision, w.revision)
		}
		w.revision = revision
		previous = e
	}
}

// checkEvents checks that the current stream's watches have all revisions of the member.
func (c *conversation) checkEvents() {
	c.settle()
	v := c.AcquireView()
	defer v.Release()
	for _, w := range c.current.watchers {
		if w.revision != v.Revision() && !w.cancelled && !c.valuesDamaged() {
			c.note(c.current, "events up to revision %d of %d", w.revision, v.Revision())
		}
	}
}

func (c *conversation) valuesDamaged() bool {
	return c.replica.ValuesDamaged || c.replica.Host.Disk("snap").ReadFailed(check.ValuePrefix)
}
