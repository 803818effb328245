package load

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

// Fill writes these keys for bursts to read: a list of small values, and one larger value.
const (
	burstList, burstListKeys, burstListBytes = "burst/list/", 300, 1000
	burstKey, burstKeyBytes                  = "burst/value", 60_000
)

// startBursts makes thousands of concurrent calls: on one connection, like a starting program, or
// on many, like all nodes of a cluster.
func startBursts(p *Phase) {
	round := int(p.seeds.Uint32())
	p.spawn(p.App, 1500*time.Millisecond, func(ctx context.Context, c *client) error {
		defer c.disconnect() // the next step picks another protocol
		round++
		calls, call := c.burst(round)
		conns := []*protocol.Conn{c.conn}
		if c.conn.Kind >= protocol.Gzip { // the client itself would need all CPUs
			calls /= 20
		} else if c.oneIn(3) {
			target := protocol.Target{Address: c.conn.Address, TLS: c.TLS, Login: c.login}
			for len(conns) < 40 {
				conn, err := protocol.Dial(c.conn.Kind, target)
				if err != nil {
					return err
				}
				defer conn.Close()
				conns = append(conns, conn)
			}
		}
		start := time.Now()
		var wg sync.WaitGroup
		var failed atomic.Bool
		for i := range calls {
			wg.Go(func() {
				err := call(ctx, conns[i%len(conns)], i)
				c.recordResult(err)
				failed.CompareAndSwap(false, err != nil)
			})
		}
		wg.Wait()
		if !failed.Load() {
			c.markServed(servedBurst)
		}
		// Other clients share this user, and queue behind its bursts. The pause grows with the
		// burst, so that a slow server can still serve them between two compactions.
		sleep(p.stopCtx, time.Since(start))
		return nil
	})
}

// burstCall makes one numbered call of a burst.
type burstCall func(ctx context.Context, conn *protocol.Conn, number int) error

func (c *client) burst(round int) (calls int, _ burstCall) {
	repeat := func(request proto.Message) burstCall {
		return func(ctx context.Context, conn *protocol.Conn, _ int) error {
			return c.checkResponse(sendKV(ctx, conn, request))
		}
	}
	switch round % 4 {
	case 0:
		return 3000, repeat(&pb.RangeRequest{Key: []byte(burstKey)})
	case 1:
		key, size := []byte("burst/hot"), int(c.logUniform(minValueBytes, 4000))
		return 3000, repeat(&pb.PutRequest{Key: key, Value: newValue(c.rand, key, size)})
	case 2:
		list := listAll(burstList)
		list.Serializable = c.serializable()
		return 600, repeat(list)
	}
	return 1000, func(ctx context.Context, conn *protocol.Conn, i int) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := watch(ctx, conn, &pb.WatchCreateRequest{Key: numberedKey(burstList, i)})
		if err != nil {
			return err
		}
		m, err := stream.Recv()
		if err == nil && m.Canceled {
			return cancelError(m)
		}
		return err
	}
}
