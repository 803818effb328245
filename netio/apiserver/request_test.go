package apiserver

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/serve"
)

// No client in this file retries.

// withSmallPool is withLeastBudget with the usual stall timeout, and no memory beyond the pool.
func withSmallPool(t *testing.T, b Backend) (*Server, string) {
	srv, address := openedServer(t, b, func(c *Config) {
		c.MemoryLimit = func() int64 { return 1 }
		c.MemoryFits = func(int64) bool { return false }
	})
	t.Cleanup(func() { _ = closed(srv, context.Background()) })
	return srv, address
}

func awaitUnused(t *testing.T, srv *Server, share serve.Share) {
	t.Helper()
	apitest.Until(t, apitest.TimeoutContext(t), "the memory is released", func() bool {
		used, _ := srv.budget.Usage(share)
		return used == 0
	})
}

// nestedCompares returns a valid transaction with n times 1,600 compares.
func nestedCompares(n int) *pb.TxnRequest {
	inner := &pb.TxnRequest{Compare: slices.Repeat([]*pb.Compare{{Key: []byte("k")}}, 40)}
	return nest(nest(inner, 40), n)
}

// twoMembers writes a gzip stream whose trailer understates its size.
type twoMembers struct{}

func (twoMembers) Type() string { return "gzip" }

func (twoMembers) Do(w io.Writer, p []byte) error {
	for _, part := range [][]byte{p[:len(p)-1], p[len(p)-1:]} {
		member := gzip.NewWriter(w)
		_, _ = member.Write(part) // Close repeats the error
		if err := member.Close(); err != nil {
			return err
		}
	}
	return nil
}

// Decoded, each burst is larger than the pool.
func TestBudget_RequestsWaitBeforeTheyGrow(t *testing.T) {
	suite.Long(t, suite.RealTime)
	const burst = 40
	put := &pb.PutRequest{Key: []byte("p"), Value: make([]byte, 1200<<10)}
	large := &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestPut{RequestPut: put}},
	}}
	compressed := grpc.WithDefaultCallOptions(grpc.UseCompressor("gzip"))
	for name, c := range map[string]struct {
		request *pb.TxnRequest
		option  grpc.DialOption
	}{
		"nested":      {nestedCompares(6), grpc.EmptyDialOption{}},
		"gzip":        {large, compressed},
		"nested gzip": {nestedCompares(6), compressed},
		//lint:ignore SA1019 a registered compressor would replace the server's too
		"two gzip members": {large, grpc.WithCompressor(twoMembers{})},
	} {
		t.Run(name, func(t *testing.T) {
			// Under the race detector, gzip alone takes over ten CPU-seconds.
			ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
			defer cancel()
			srv, address := withSmallPool(t, apitest.NewSingle())
			plain := grpc.WithTransportCredentials(insecure.NewCredentials())
			conn, err := grpc.NewClient(address, plain, c.option)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			var huge serve.Reservation
			_, _ = srv.budget.ReserveDecoded(&huge, serve.Writes, minPoolBytes/2, "another", nil)
			var all sync.WaitGroup
			for range burst {
				all.Go(func() {
					if r, err := pb.NewKVClient(conn).Txn(ctx, c.request); !r.GetSucceeded() {
						t.Errorf("error %v", err)
					}
				})
			}
			apitest.Until(t, ctx, "all wait", func() bool {
				waiting := srv.budget.Waiting()
				return len(waiting) == 1 && waiting[0].Requests == burst ||
					srv.frontend.Codec.Received.Load() > 0
			})
			if n := srv.frontend.Codec.Received.Load(); n > 0 {
				t.Errorf("%d bytes were decoded without memory", n)
			}
			_, err = pb.NewKVClient(bare(t, address)).Txn(ctx, nest(new(pb.TxnRequest), 128))
			if err != nil {
				t.Errorf("an ordinary transaction beside them: %v", err)
			}
			huge.Release()
			all.Wait()
			awaitUnused(t, srv, serve.Writes)
			awaitUnused(t, srv, serve.LargeReads)
		})
	}
}

func TestBudget_OnlyARequestThatCannotFitIsRefused(t *testing.T) {
	srv, address := withSmallPool(t, apitest.NewSingle())
	kv := pb.NewKVClient(bare(t, address))
	// Under the race detector, these transactions take nine CPU-seconds.
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	_, err := kv.Txn(ctx, nest(nestedCompares(40), 4))
	if status.Code(err) != codes.ResourceExhausted || srv.frontend.Codec.Received.Load() > 0 {
		t.Errorf("a transaction above the pool's size: %v", err)
	}
	var all sync.WaitGroup
	for range 3 {
		all.Go(func() {
			if _, err := kv.Txn(ctx, nest(nestedCompares(40), 2)); err != nil {
				t.Errorf("a transaction that fits alone: %v", err)
			}
		})
	}
	all.Wait()
}

// keepAlives opens up to n streams, and returns the first error.
func keepAlives(ctx context.Context, conn *grpc.ClientConn, n int) error {
	for range n {
		s, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
		if err != nil {
			return err
		}
		_ = s.Send(&pb.LeaseKeepAliveRequest{ID: 1}) // Recv has the cause
		if _, err := s.Recv(); err != nil {
			return err
		}
	}
	return nil
}

func TestBudget_HeadersAreDroppedOrCharged(t *testing.T) {
	srv, address := withSmallPool(t, apitest.NewSingle())
	ctx, cancel := context.WithCancel(apitest.TimeoutContext(t))
	defer cancel()
	conn := bare(t, address)
	with := func(name string, fields, size int) context.Context {
		values := slices.Repeat([]string{strings.Repeat("~", size)}, fields)
		return metadata.NewOutgoingContext(ctx, metadata.MD{name: values})
	}
	if err := keepAlives(with("baggage", 1, 60_000), conn, 200); err != nil {
		t.Errorf("large metadata: %v", err)
	}
	awaitUnused(t, srv, serve.Calls)
	if err := keepAlives(with("token", 1, 8000), conn, 300); err != nil {
		t.Errorf("large tokens: %v", err)
	}
	if err := keepAlives(with("x", 100, 600), conn, 200); status.Code(err) != codes.Unavailable {
		t.Errorf("headers beyond a quarter of the pool: %v", err)
	}
	if err := keepAlives(ctx, conn, 1); err != nil {
		t.Errorf("an ordinary header beside them: %v", err)
	}
	cancel()
	awaitUnused(t, srv, serve.Calls)
}

// The member is so full that it admits no watch.
func TestBudget_KeepAlivesHaveABoundedAllowance(t *testing.T) {
	_, address := withSmallPool(t, apitest.NewSingle())
	conn, ctx := bare(t, address), apitest.TimeoutContext(t)
	if err := keepAlives(ctx, conn, 1000); err != nil {
		t.Error(err)
	}
	if err := keepAlives(ctx, conn, 100); status.Code(err) != codes.Unavailable {
		t.Errorf("beyond the allowance: %v", err)
	}
}

func TestBudget_LargeMessagesOfAStreamAreCharged(t *testing.T) {
	srv, address := withLeastBudget(t, apitest.NewSingle())
	s, err := pb.NewWatchClient(bare(t, address)).Watch(apitest.TimeoutContext(t))
	if err != nil {
		t.Fatal(err)
	}
	create := &pb.WatchCreateRequest{Key: bytes.Repeat([]byte("k"), 1<<20),
		Filters: make([]pb.WatchCreateRequest_FilterType, 1000)}
	for range 12 { // more than may be held at once
		watcher{s, t}.create(create)
	}
	awaitUnused(t, srv, serve.Calls)
	awaitUnused(t, srv, serve.Writes)
	for srv.budget.ReserveInput(new(serve.Reservation), 1<<20, here) {
	}
	watcher{s, t}.create(&pb.WatchCreateRequest{Key: []byte("small")})
	request := &pb.WatchRequest_CreateRequest{CreateRequest: create}
	_ = s.Send(&pb.WatchRequest{RequestUnion: request})
	if _, err := s.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("without memory: %v", err)
	}
}

func TestBudget_ObserversWaitForMemory(t *testing.T) {
	b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
	value := strings.Repeat("v", 500_000)
	b.Put("e/1", value)
	srv, address := openedServer(t, b, func(c *Config) {
		c.MemoryLimit = func() int64 { return 1 }
	})
	defer closed(srv, ctx)
	release := exhaust(t, srv, serve.LargeReads)
	elections := v3electionpb.NewElectionClient(bare(t, address))
	var all sync.WaitGroup
	for range 80 {
		s, err := elections.Observe(ctx, &v3electionpb.LeaderRequest{Name: []byte("e")})
		if err != nil {
			t.Fatal(err)
		}
		all.Go(func() {
			if r, err := s.Recv(); string(r.GetKv().GetValue()) != value {
				t.Errorf("error %v", err)
			}
		})
	}
	awaitWaiter(t, srv)
	release()
	all.Wait()
	awaitUnused(t, srv, serve.LargeReads)
}

// Slow readers fill the pool. The reads that wait behind them are already decoded.
func TestBudget_WaitingReadsKeepNoWriteFromDecoding(t *testing.T) {
	const reads = 60
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{
		RequestRange: &pb.RangeRequest{Key: []byte("k")},
	}}
	gets, puts := new(pb.TxnRequest), new(pb.TxnRequest)
	for i := range 128 {
		gets.Success = append(gets.Success, get)
		puts.Success = append(puts.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.PutRequest{Key: []byte{'p', byte(i)}},
		}})
	}
	for _, encoding := range []string{"identity", "gzip"} {
		t.Run(encoding, func(t *testing.T) {
			b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
			b.Put("k", strings.Repeat("v", 1000))
			srv, address := withSmallPool(t, b)
			var all sync.WaitGroup
			defer all.Wait()
			for _, n := range []int64{7, 4} {
				var slow serve.Reservation
				srv.budget.Reserve(&slow, serve.Claim{
					Share: serve.LargeReads, Bytes: minPoolBytes / 16 * n, Mode: serve.Wait,
				})
				defer slow.Release()
			}
			kv, option := pb.NewKVClient(bare(t, address)), grpc.UseCompressor(encoding)
			for range reads {
				all.Go(func() { _, _ = kv.Txn(ctx, gets, option) })
			}
			apitest.Until(t, ctx, "all reads wait", func() bool {
				waiting := srv.budget.Waiting()
				return len(waiting) == 1 && waiting[0].Requests == reads
			})
			if _, err := kv.Txn(ctx, puts, option); err != nil {
				t.Errorf("a write beside them: %v", err)
			}
		})
	}
}

// A client whose renewals are refused loses its lease.
func TestBudget_NewWatchesAreRefusedAndRenewalsAreNot(t *testing.T) {
	b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
	_, address := withSmallPool(t, b)
	conn := bare(t, address)
	watch, err := pb.NewWatchClient(conn).Watch(ctx)
	if err == nil {
		_, err = watch.Recv()
	}
	if !errors.Is(err, call.ErrStreamMemory) {
		t.Errorf("a watch: error %v", err)
	}
	renewals, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
	if err == nil {
		err = renewals.Send(&pb.LeaseKeepAliveRequest{ID: b.Grant(1)})
	}
	if err == nil {
		_, err = renewals.Recv()
	}
	if err != nil {
		t.Errorf("a renewal: error %v", err)
	}
}
