package load

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcd-torture/way"
)

// What Fill puts for bursts to read: a list of small values, and one larger value.
const (
	burstList, burstListKeys, burstListBytes = "burst/list/", 300, 1000
	burstKey, burstKeyBytes                  = "burst/value", 60_000
)

// startBursts has a client make thousands of calls at once, as a program does that starts.
func startBursts(p *Phase) {
	turn := int(p.seeds.Uint32())
	p.spawn(p.App, 1500*time.Millisecond, func(ctx context.Context, c *client) error {
		turn++
		calls, call := c.burst(turn)
		if c.conn.Kind >= way.Gzip { // the client itself would need all processors
			calls /= 20
		}
		var all sync.WaitGroup
		for i := range calls {
			all.Go(func() { c.count(call(ctx, i)) })
		}
		all.Wait()
		return nil
	})
}

func (c *client) burst(turn int) (calls int, call func(ctx context.Context, i int) error) {
	switch turn % 4 {
	case 0:
		return 3000, func(ctx context.Context, _ int) error {
			return c.whole(c.kv().Range(ctx, &pb.RangeRequest{Key: []byte(burstKey)}))
		}
	case 1:
		key := []byte("burst/hot")
		put := &pb.PutRequest{
			Key:   key,
			Value: newValue(c.rand, key, int(c.spread(leastValue, 4000))),
		}
		return 3000, func(ctx context.Context, _ int) error { return c.whole(c.kv().Put(ctx, put)) }
	case 2:
		list := listAll(burstList)
		list.Serializable = c.serializable()
		return 600, func(ctx context.Context, _ int) error {
			return c.whole(c.kv().Range(ctx, list))
		}
	}
	return 1000, func(ctx context.Context, i int) error {
		ctx, leave := context.WithCancel(ctx)
		defer leave()
		stream, err := watch(ctx, c.conn, &pb.WatchCreateRequest{Key: numbered(burstList, i)})
		if err != nil {
			return err
		}
		m, err := stream.Recv()
		if err == nil && m.Canceled {
			return whyCanceled(m)
		}
		return err
	}
}
