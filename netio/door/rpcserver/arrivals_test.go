package rpcserver

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"

	ours "github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/rpc"
)

// scarce has a member's windows, and leaves largeLeast bytes to large requests.
var scarce = Config{HTTP2: ours.Config{StreamWindow: 1 << 20}, MemoryLimit: func() int64 { return 1 }}

const largeLeast = largeTimes * unreadLeast

// metered counts what a client writes.
type metered struct {
	net.Conn
	written *atomic.Int64
}

func (m metered) Write(b []byte) (int, error) {
	m.written.Add(int64(len(b)))
	return m.Conn.Write(b)
}

// askAll makes n calls of a size at once, and waits for their answers.
func askAll(t *testing.T, c *grpc.ClientConn, n, size int) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	question := strings.Repeat("x", size)
	var all sync.WaitGroup
	for range n {
		all.Go(func() {
			if _, err := ask(ctx, c, question); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

// The gRPC library sends its messages side by side, so none is whole until nearly all are.
func TestArrivals_ABurstTakesBoundedMemory(t *testing.T) {
	const n, size = 200, 1_000_000
	var underWay atomic.Int64
	var exceeded atomic.Bool
	d := divertedWithin(t, ways[0], scarce, func(c *Call) {
		if got := underWay.Add(-size); got > 2*largeLeast && !exceeded.Swap(true) {
			t.Errorf("%d bytes are under way", got)
		}
		answerWith(c, nil)
	})
	counting := dialer{dial: func(ctx context.Context) (net.Conn, error) {
		c, err := d.dial(ctx)
		return metered{c, &underWay}, err
	}}
	askAll(t, counting.connect(t), n, size)
}

func TestArrivals_ConnectionsShareABoundAndStalledOnesLeaveIt(t *testing.T) {
	t.Parallel()
	server, d := listens(t, ways[0], scarce, &script{ask: repeat})
	taken := func() int {
		server.arrivals.mu.Lock()
		defer server.arrivals.mu.Unlock()
		return server.arrivals.taken
	}
	began, prefix := time.Now(), rpc.Prefix(maxMessage, false)
	for i := range 8 {
		p := d.byHand(t)
		// small makes a small call, and returns the window that requests begin with by then.
		small := func(id uint32) uint32 {
			p.request(id, false)
			p.WriteData(id, true, framed("small"))
			if got := p.ended(id); !strings.Contains(got, "grpc-status=0") {
				t.Fatal(got)
			}
			return p.Settings[http2.SettingInitialWindowSize]
		}
		for id := uint32(1); id < 50; id += 2 {
			p.request(id, false)
			p.WriteData(id, false, prefix[:])
		}
		if window := small(51); window > 2*rpc.SmallBytes {
			t.Errorf("each message that waits may take %d bytes", window)
		}
		most := min((i+1)*comingMost, largeLeast+int(time.Since(began)/overdue)*maxMessage)
		if n := taken(); n > most {
			t.Errorf("%d connections may send %d bytes", i+1, n)
		}
		switch i {
		case 0: // it gives up
			for id := uint32(1); id < 50; id += 2 {
				p.WriteRSTStream(id, http2.ErrCodeCancel)
			}
			if window := small(53); window != 1<<16-1 || taken() != 0 {
				t.Errorf("nothing waits: the window has %d bytes, and %d are taken", window, taken())
			}
		case 1: // it hangs up
			p.Conn.Close()
			eventually(t, func() bool { return taken() == 0 })
		}
	}
	askAll(t, d.connect(t), 400, 70_000) // too many to get in by being overdue
	eventually(t, func() bool { return taken() == 0 })
}

// The calls that have all the room wait for a later one, as those for a lock may.
func TestArrivals_CallsThatHaveTheRoomMayWaitForOthers(t *testing.T) {
	t.Parallel()
	const n = largeLeast/1_000_000 + 3
	var come atomic.Int32
	_, d := listens(t, ways[0], scarce, &script{ask: func(ctx context.Context, question string) (any, error) {
		if question != "" {
			for come.Add(1); come.Load() < n && ctx.Err() == nil; {
				time.Sleep(time.Millisecond)
			}
		}
		return &text{}, nil
	}})
	c := d.connect(t)
	go func() { // the connection is never silent
		for ; t.Context().Err() == nil; time.Sleep(10 * time.Millisecond) {
			_, _ = ask(t.Context(), c, "")
		}
	}()
	askAll(t, c, n, 1_000_000)
}
