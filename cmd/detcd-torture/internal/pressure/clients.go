package pressure

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// allKeys selects the keys that fill writes.
var allKeys = &pb.RangeRequest{Key: []byte("/"), RangeEnd: []byte("0")}

func key(i int) string { return fmt.Sprintf("/%07d", i) }

func randomValue(size int) string {
	b := make([]byte, size)
	_, _ = rand.Read(b) // it never fails
	return string(b)
}

// fill writes incompressible values.
func (m *member) fill(keys, size int) error {
	perTxn := min(100, max(1, 1<<20/size))
	for i := 0; i < keys; {
		var puts []clientv3.Op
		for ; i < keys && len(puts) < perTxn; i++ {
			puts = append(puts, clientv3.OpPut(key(i), randomValue(size)))
		}
		if _, err := m.client.Txn(m.ctx).Then(puts...).Commit(); err != nil {
			return fmt.Errorf("fill: %w", err)
		}
	}
	return nil
}

// dial returns n plain grpc-go connections, which do not retry.
func (m *member) dial(n int, options ...grpc.DialOption) (conns []*grpc.ClientConn) {
	options = append(options, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	for range n {
		c, err := grpc.NewClient("passthrough:///"+m.address, options...)
		if err != nil {
			panic(err) // the target and the options are constant
		}
		conns = append(conns, c)
		m.closers = append(m.closers, c)
	}
	return conns
}

// parallel calls f n times concurrently, and summarizes the failures.
func parallel(n int, f func(i int) error) error {
	var wg sync.WaitGroup
	var failed atomic.Int64
	var firstErr atomic.Pointer[error]
	for i := range n {
		wg.Go(func() {
			if err := f(i); err != nil {
				failed.Add(1)
				firstErr.CompareAndSwap(nil, &err)
			}
		})
	}
	wg.Wait()
	if err := firstErr.Load(); err != nil {
		return fmt.Errorf("%d of %d clients failed, the first with: %w", failed.Load(), n, *err)
	}
	return nil
}

// sizeCodec is a codec that measures a response instead of decoding it, to spare the client.
type sizeCodec struct{}

func (sizeCodec) Name() string { return "proto" }

func (sizeCodec) Marshal(v any) (mem.BufferSlice, error) {
	b, err := proto.Marshal(v.(proto.Message))
	return mem.BufferSlice{mem.SliceBuffer(b)}, err
}

func (sizeCodec) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*int) = data.Len()
	return nil
}

// list reads the given number of keys, and checks that the response is large enough for their
// values.
func list(ctx context.Context, c *grpc.ClientConn, keys, valueSize int) error {
	size, minSize := 0, keys*valueSize
	r := &pb.RangeRequest{Key: allKeys.Key, RangeEnd: allKeys.RangeEnd, Limit: int64(keys)}
	err := c.Invoke(ctx, pb.KV_Range_FullMethodName, r, &size, grpc.ForceCodecV2(sizeCodec{}))
	if err == nil && size < minSize {
		err = fmt.Errorf("a list has %d bytes, not %d", size, minSize)
	}
	return err
}

// stalledConn stops reading its socket after the handshake.
type stalledConn struct {
	net.Conn
	read int
	done <-chan struct{}
}

func (c *stalledConn) Read(b []byte) (int, error) {
	if c.read > 1<<10 {
		<-c.done
		return 0, errors.New("closed")
	}
	n, err := c.Conn.Read(b)
	c.read += n
	return n, err
}

// stalledDialOptions returns options for connections with open HTTP/2 windows, whose TCP buffers
// fill up.
func stalledDialOptions(ctx context.Context) []grpc.DialOption {
	dial := func(dialCtx context.Context, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(dialCtx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return &stalledConn{Conn: c, done: ctx.Done()}, nil
	}
	return []grpc.DialOption{grpc.WithContextDialer(dial),
		grpc.WithInitialWindowSize(1 << 30), grpc.WithInitialConnWindowSize(1 << 30)}
}
