//go:build detcd_interleave

package serve

import (
	"strconv"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/interleave"
	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/interleave/explore"
	"github.com/detcd/detcd/internal/interleave/sync"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// scene is the host and the member of a schedule. All that they do later has a goroutine.
type scene struct {
	Member
	sync.Mutex
	s       *explore.Schedule
	machine *statemachine.Machine
	now     port.Instant
	// working and sending count the calls that do long work of either kind.
	working, sending int
}

func (h *scene) Now() port.Instant                        { h.now += port.Instant(timeSlice / 2); return h.now }
func (h *scene) After(time.Duration, func()) func()       { return func() {} }
func (h *scene) Offload(c *Call)                          { h.s.Go("offloaded", c.Run) }
func (h *scene) Yield()                                   {}
func (h *scene) Panicked(value any)                       { panic(value) }
func (h *scene) Status() node.Status                      { return node.Status{ID: 1} }
func (h *scene) TryLinearize() (*statemachine.View, bool) { return nil, false }

func (h *scene) AcquireView() *statemachine.View {
	v := h.machine.Published()
	v.Acquire()
	return v
}

func (h *scene) Ask(waits []call.Wait) {
	for _, w := range waits {
		h.s.Go("turn", func() { w.For.Resumed(call.Result{View: h.AcquireView()}) })
	}
}

// workAt is a piece of long work, for which there is one permit.
func (h *scene) workAt(working *int) {
	if *working++; *working > 1 {
		h.s.Errorf("two calls work with one permit")
	}
	interleave.Point()
	*working--
}

// client takes an answer in some pieces, and stalls between them.
type client struct {
	h        *scene
	call     Call
	gone     atomic.Bool
	pieces   int
	finished int
	err      error
}

func (c *client) Ended() error {
	if c.gone.Load() {
		return call.ErrClientGone
	}
	return nil
}

func (c *client) Receive(m proto.Message) (bool, error) {
	m.(*pb.RangeRequest).Key = []byte("k")
	return true, nil
}

func (c *client) Push() (port.Progress, error) {
	c.h.workAt(&c.h.sending)
	switch c.pieces--; {
	case c.finished > 0:
		c.h.s.Errorf("a piece is sent after the end")
	case c.pieces > 0 && c.pieces%2 == 0:
		c.h.s.Go("window", c.call.Wake)
		return port.Stalled, nil
	case c.pieces > 0:
		return port.Moving, nil
	}
	return port.Sent, nil
}

func (c *client) TimeLeft() time.Duration                          { return 0 }
func (c *client) Authenticated(string)                             {}
func (c *client) Request() (_ int64, _ Reservation)                { return }
func (c *client) Progress() (sent int64, blocked bool)             { return 0, true }
func (c *client) Send(any) error                                   { return nil }
func (c *client) SendWatchResponses([]watch.Response) (int, error) { panic("no watch") }
func (c *client) Flush()                                           {}
func (c *client) Finish(err error) {
	c.finished, c.err = c.finished+1, err
}
func (c *client) Schedule(call *Call)          { c.h.s.Go("writer", call.Run) }
func (c *client) Awaits(call.Need)             {}
func (c *client) Resumed(uint64)               {}
func (c *client) Decided(*call.Outcome, error) {}

// Long reads wait for their member, their turn, memory and their client, and one client leaves at any time.
// No wake-up is lost, each call ends once, and nothing stays held.
func TestInterleave_CallsEndAndHoldNothing(t *testing.T) {
	explore.Run(t, 3000, func(s *explore.Schedule) {
		h := &scene{s: s, machine: statemachine.New()}
		put := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 40)}}
		origin := logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: 1}
		h.machine.Apply(1, 2, logentry.NewBatch(origin, []*pb.InternalRaftRequest{put}), true)
		h.machine.Publish()
		list := call.Range
		list.EstimateCost = func(*pb.RangeRequest, *statemachine.View) int64 { return 1 << 30 }
		list.Finish = func(r *pb.RangeRequest, o call.Outcome) (call.RangeResponse, error) {
			h.workAt(&h.working)
			return call.Range.Finish(r, o)
		}
		// It holds one response at a time.
		budget := NewBudget(BudgetConfig{Host: h, Bytes: 160, SmallBytes: 16})
		k := New(Config{Admitter: &call.Admitter{Limits: call.DefaultLimits()}, Member: h, Host: h,
			Permits: 1, Budget: budget})
		var clients [3]client
		var calls []*Call
		for i := range clients {
			c := &clients[i]
			c.h, c.pieces = h, 1+s.Draw(4)
			k.Open(&c.call, Unary(&list), call.Caller{Address: strconv.Itoa(i % 2)}, c)
			calls = append(calls, &c.call)
		}
		s.Explore()
		leaver := &clients[s.Draw(len(clients))]
		s.Go("leaver", func() {
			leaver.gone.Store(true)
			leaver.call.Wake()
		})
		k.Begin(calls, nil)
		s.Wait()
		for i := range clients {
			if c := &clients[i]; c.finished != 1 || c != leaver && (c.err != nil || c.pieces > 0) {
				s.Errorf("call %d has ended %d times, with %v and %d pieces left", i, c.finished, c.err, c.pieces)
			}
		}
		if views, _ := h.machine.PinnedViews(); views != 0 || k.PermitsInUse() != 0 {
			s.Errorf("%d views and %d permits are held", views, k.PermitsInUse())
		}
		for share := Calls; share <= Buffers; share++ {
			if used, _ := budget.Usage(share); used != 0 {
				s.Errorf("%d bytes of share %d are held", used, share)
			}
		}
	})
}
