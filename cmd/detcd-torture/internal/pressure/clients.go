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

// everything selects the keys that fill writes.
var everything = &pb.RangeRequest{Key: []byte("/"), RangeEnd: []byte("0")}

func key(i int) string { return fmt.Sprintf("/%07d", i) }

func random(size int) string {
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
			puts = append(puts, clientv3.OpPut(key(i), random(size)))
		}
		if _, err := m.client.Txn(m.ctx).Then(puts...).Commit(); err != nil {
			return fmt.Errorf("fill: %w", err)
		}
	}
	return nil
}

// dial returns connections of the gRPC library, which does not retry.
func (m *member) dial(n int, options ...grpc.DialOption) (all []*grpc.ClientConn) {
	options = append(options, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	for range n {
		c, err := grpc.NewClient("passthrough:///"+m.address, options...)
		if err != nil {
			panic(err) // the target and the options are constant
		}
		all = append(all, c)
		m.closers = append(m.closers, c)
	}
	return all
}

// parallel calls f n times at once, and sums up the failures.
func parallel(n int, f func(i int) error) error {
	var group sync.WaitGroup
	var failed atomic.Int64
	var first atomic.Pointer[error]
	for i := range n {
		group.Go(func() {
			if err := f(i); err != nil {
				failed.Add(1)
				first.CompareAndSwap(nil, &err)
			}
		})
	}
	group.Wait()
	if err := first.Load(); err != nil {
		return fmt.Errorf("%d of %d clients failed, the first with: %w", failed.Load(), n, *err)
	}
	return nil
}

// sizeOnly is a codec that measures a response instead of decoding it, to spare the client.
type sizeOnly struct{}

func (sizeOnly) Name() string { return "proto" }

func (sizeOnly) Marshal(v any) (mem.BufferSlice, error) {
	b, err := proto.Marshal(v.(proto.Message))
	return mem.BufferSlice{mem.SliceBuffer(b)}, err
}

func (sizeOnly) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*int) = data.Len()
	return nil
}

// list reads so many keys, each with a value of at least valueSize.
func list(ctx context.Context, c *grpc.ClientConn, keys, valueSize int) error {
	size, least := 0, keys*valueSize
	r := &pb.RangeRequest{Key: everything.Key, RangeEnd: everything.RangeEnd, Limit: int64(keys)}
	err := c.Invoke(ctx, pb.KV_Range_FullMethodName, r, &size, grpc.ForceCodecV2(sizeOnly{}))
	if err == nil && size < least {
		err = fmt.Errorf("a list has %d bytes, not %d", size, least)
	}
	return err
}

// deafConn stops reading its socket after the handshake.
type deafConn struct {
	net.Conn
	read int
	done <-chan struct{}
}

func (c *deafConn) Read(b []byte) (int, error) {
	if c.read > 1<<10 {
		<-c.done
		return 0, errors.New("closed")
	}
	n, err := c.Conn.Read(b)
	c.read += n
	return n, err
}

// deaf makes connections whose windows are open, and whose TCP buffers fill up.
func deaf(ctx context.Context) []grpc.DialOption {
	dial := func(dialing context.Context, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(dialing, "tcp", address)
		if err != nil {
			return nil, err
		}
		return &deafConn{Conn: c, done: ctx.Done()}, nil
	}
	return []grpc.DialOption{grpc.WithContextDialer(dial),
		grpc.WithInitialWindowSize(1 << 30), grpc.WithInitialConnWindowSize(1 << 30)}
}
