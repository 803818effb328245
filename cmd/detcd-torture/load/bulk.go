package load

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// startBulk starts clients that send all kinds of requests over many large values.
func startBulk(p *Phase) {
	for range 3 {
		p.spawn(p.App, 60*time.Millisecond, func(ctx context.Context, c *client) error {
			switch c.rand.IntN(12) {
			case 0:
				return c.streamBulk(ctx)
			case 1:
				return c.watchBulk(ctx)
			}
			request, keysOnly := c.randomBulkRequest()
			resp, err := sendKV(ctx, c.conn, request)
			if keysOnly {
				return err
			}
			return c.checkResponse(resp, err)
		})
	}
}

func bulkKey(n int) []byte { return numberedKey("bulk/", n) }

// randomBulkRange usually returns a narrow range. Only in a storm may it cover all keys.
func (c *client) randomBulkRange() (key, end []byte) {
	width := int(c.logUniform(1, 40))
	switch {
	case c.FaultFree:
	case c.oneIn(20):
		return bulkKey(0), bulkKey(c.BulkKeys)
	case c.oneIn(10):
		width = int(c.logUniform(1, int64(c.BulkKeys)))
	}
	first := c.rand.IntN(c.BulkKeys)
	return bulkKey(first), bulkKey(first + width)
}

func (c *client) bulkPut() *pb.PutRequest {
	key := bulkKey(c.rand.IntN(c.BulkKeys))
	if c.oneIn(4) {
		key = bulkKey(c.rand.IntN(2)) // hot
	}
	return &pb.PutRequest{Key: key, PrevKv: c.oneIn(4),
		Value: newValue(c.rand, key, int(c.logUniform(minValueBytes, maxValueBytes)))}
}

func (c *client) randomBulkRequest() (_ proto.Message, keysOnly bool) {
	key, end := c.randomBulkRange()
	list := c.randomRangeOptions(&pb.RangeRequest{Key: key, RangeEnd: end})
	switch n := c.rand.IntN(40); {
	case n < 14:
		return c.bulkPut(), false
	case n < 28:
		return list, list.KeysOnly
	case n < 30:
		return &pb.TxnRequest{Success: ops(list)}, list.KeysOnly
	case n < 32:
		return &pb.TxnRequest{Success: ops(c.bulkPut(), list)}, list.KeysOnly
	case n < 37:
		return &pb.TxnRequest{Compare: c.randomCompare(key, end), Success: ops(c.bulkPut())}, false
	case n < 38:
		return &pb.PutRequest{Key: key, IgnoreValue: true, PrevKv: true}, false
	}
	if !c.oneIn(20) { // or the store would soon be empty
		end = nil
	}
	return &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: c.oneIn(2)}, false
}

func (c *client) streamBulk(ctx context.Context) error {
	r := &pb.RangeRequest{Serializable: c.serializable(), KeysOnly: c.oneIn(5)}
	r.Key, r.RangeEnd = c.randomBulkRange()
	stream, err := c.kv().RangeStream(ctx, r)
	if err != nil {
		return err
	}
	return drain(stream, func(m *pb.RangeStreamResponse) error {
		if r.KeysOnly {
			return nil
		}
		return c.checkResponse(m, nil)
	})
}

// watchBulk briefly watches from an old revision, and cancels while events are arriving.
func (c *client) watchBulk(ctx context.Context) error {
	r := &pb.WatchCreateRequest{PrevKv: c.oneIn(2), Fragment: c.oneIn(2),
		StartRevision: max(0, c.journal.head.Load()-c.logUniform(10, 3000))}
	prefix := pick(c, "bulk/", "steady/")
	r.Key, r.RangeEnd = []byte(prefix), prefixEnd(prefix)
	watchCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := watch(watchCtx, c.conn, r)
	if err != nil {
		return err
	}
	defer time.AfterFunc(time.Duration(c.logUniform(1e7, 1e9)), cancel).Stop()
	err = drain(stream, func(m *pb.WatchResponse) error {
		if m.Canceled {
			return cancelError(m)
		}
		return c.checkResponse(m, nil)
	})
	if watchCtx.Err() != nil && ctx.Err() == nil || errors.Is(err, errWatchCompacted) {
		return nil
	}
	return err
}

// startSteady updates a few keys continuously, as a busy Kubernetes cluster does.
func startSteady(p *Phase) {
	const clients, keys, size = 4, 20, 100_000
	for range clients {
		interval := clients * size * time.Second / time.Duration(p.SteadyBytes*max(1, p.RateFactor))
		p.spawn(p.App, interval, func(ctx context.Context, c *client) error {
			key := numberedKey("steady/", c.rand.IntN(keys))
			_, err := c.kv().Put(ctx, &pb.PutRequest{Key: key, Value: newValue(c.rand, key, size)})
			if err == nil {
				p.Updated.Add(size)
			}
			return err
		})
	}
}

// startCompactor compacts periodically, to the revision of its previous step or to the current one.
func startCompactor(p *Phase) {
	var previous int64
	p.spawn(p.Root, 2*time.Second, func(ctx context.Context, c *client) error {
		// On a slow server, an informer's lists may take longer than the compaction interval.
		if _, informerServed := p.served.Load(servedInformer); p.FaultFree && p.Kube &&
			!informerServed {
			return nil
		}
		current, err := Revision(ctx, c.conn)
		if err != nil {
			return err
		}
		r := &pb.CompactionRequest{Revision: previous, Physical: c.oneIn(2)}
		if previous = current; r.Revision == 0 || c.oneIn(4) {
			r.Revision = previous
		}
		return c.Compact(ctx, c.conn, r)
	})
}
