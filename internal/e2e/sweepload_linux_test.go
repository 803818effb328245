package e2e

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// mixedLoad is a fixed amount of work by a client that does not retry.
type mixedLoad struct {
	extreme
	conn *grpc.ClientConn
	kv   pb.KVClient
}

// runMixedLoad returns the errors of the steps that have failed. One follower is down for a while.
func runMixedLoad(t *testing.T, c *cluster, e extreme) (failed map[string]error) {
	leader := c.leader()
	followers := c.others(leader)
	served := append(followers, leader)[0]
	conn, err := grpc.NewClient(served.client, grpc.WithDisableRetry(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	l := &mixedLoad{extreme: e, conn: conn, kv: pb.NewKVClient(conn)}
	if e.auth {
		enableRoot(t, c)
	}
	failed = map[string]error{}
	step := func(name string, work func(context.Context) error) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), min(suite.Timeout(), 3*time.Minute))
		defer cancel()
		ctx, err := l.logIn(ctx)
		if err == nil {
			err = work(ctx)
		}
		if err != nil {
			failed[name] = err
		}
		t.Logf("%s: %v", name, time.Since(began).Round(time.Millisecond))
	}
	step("fill", l.fill)
	if e.smallStore {
		step("lone puts", l.lonePuts)
		return failed
	}
	if len(followers) > 0 {
		followers[1].kill()
	}
	step("lone puts", l.lonePuts)
	step("mix", l.mix)
	if len(followers) > 0 {
		followers[1].start()
		step("catch up", func(context.Context) error { followers[1].awaitServing(); return nil })
	}
	step("streams", l.manyStreams)
	step("large value", l.largeValue)
	step("large transaction", l.largeTxn)
	step("lease expiry", l.leaseExpiry)
	step("compaction", l.compact)
	return failed
}

func enableRoot(t *testing.T, c *cluster) {
	client := newClient(t, c.members...)
	_, addErr := client.UserAdd(t.Context(), "root", "secret")
	_, grantErr := client.UserGrantRole(t.Context(), "root", "root")
	_, err := client.AuthEnable(t.Context())
	if err := cmp.Or(addErr, grantErr, err); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.members {
		m.login = login{"root", "secret"}
		m.connection.Close()
		m.connection = nil
	}
}

func (l *mixedLoad) logIn(ctx context.Context) (context.Context, error) {
	if !l.auth {
		return ctx, nil
	}
	r, err := pb.NewAuthClient(l.conn).Authenticate(ctx,
		&pb.AuthenticateRequest{Name: "root", Password: "secret"})
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, r.GetToken()), err
}

func randomPut(key string, bytes int) *pb.PutRequest {
	value := make([]byte, bytes)
	rand.Read(value)
	return &pb.PutRequest{Key: []byte(key), Value: value}
}

func (l *mixedLoad) putAll(ctx context.Context, prefix string, keys, bytes int) error {
	txn := &pb.TxnRequest{}
	for i := range keys {
		put := &pb.RequestOp_RequestPut{RequestPut: randomPut(fmt.Sprint(prefix, i), bytes)}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: put})
	}
	_, err := l.kv.Txn(ctx, txn)
	return err
}

// repeat runs work n times, so many at once, and returns the first error.
func repeat(n, atOnce int, work func(i int) error) error {
	var group errgroup.Group
	group.SetLimit(atOnce)
	for i := range n {
		group.Go(func() error { return work(i) })
	}
	return group.Wait()
}

// fill stores 20 MB in values that stay in detcd's memory.
func (l *mixedLoad) fill(ctx context.Context) error {
	txns := 200
	if l.smallStore {
		txns = 2
	}
	return repeat(txns, 2, func(i int) error {
		return l.putAll(ctx, fmt.Sprint("fill/", i, "/"), 100, 900)
	})
}

func (l *mixedLoad) lonePuts(ctx context.Context) error {
	return repeat(500, 1, func(int) error {
		_, err := l.kv.Put(ctx, randomPut("lone", 100))
		return err
	})
}

// mix puts, gets and lists, and expects a watch to get every put.
func (l *mixedLoad) mix(ctx context.Context) error {
	const puts = 2000
	watch, err := l.watch(ctx, "mix/", "mix0")
	if err != nil {
		return err
	}
	err = repeat(puts, 16, func(i int) error {
		put := randomPut(fmt.Sprint("mix/", i%500), 100+i%3*1000)
		get := &pb.RangeRequest{Key: put.Key}
		if i%100 == 0 {
			get = &pb.RangeRequest{Key: []byte("fill/"), RangeEnd: []byte("fill0"), Limit: 500}
		}
		_, putErr := l.kv.Put(ctx, put)
		_, getErr := l.kv.Range(ctx, get)
		return cmp.Or(putErr, getErr)
	})
	return awaitEvents(watch, puts, err)
}

func (l *mixedLoad) watch(ctx context.Context, key, end string) (pb.Watch_WatchClient, error) {
	watch, err := pb.NewWatchClient(l.conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	create := &pb.WatchCreateRequest{Key: []byte(key), RangeEnd: []byte(end), ProgressNotify: true}
	sendErr := watch.Send(&pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	_, err = watch.Recv()
	return watch, cmp.Or(err, sendErr)
}

// awaitEvents reads n events, unless their writes have failed.
func awaitEvents(watch pb.Watch_WatchClient, n int, writeErr error) error {
	for n > 0 && writeErr == nil {
		r, err := watch.Recv()
		if err != nil {
			return err
		}
		if r.Canceled {
			return fmt.Errorf("the watch was canceled: %v", r)
		}
		n -= len(r.Events)
	}
	return writeErr
}

// manyStreams makes many reads at once. gRPC queues those beyond the server's limit.
func (l *mixedLoad) manyStreams(ctx context.Context) error {
	n := cmp.Or(l.streams, 1000)
	return repeat(n, n, func(int) error {
		_, err := l.kv.Range(ctx, &pb.RangeRequest{Key: []byte("lone")})
		return err
	})
}

func (l *mixedLoad) largeValue(ctx context.Context) error {
	put := randomPut("large", cmp.Or(l.valueBytes, 1_500_000))
	if _, err := l.kv.Put(ctx, put); err != nil {
		return err
	}
	r, err := l.kv.Range(ctx, &pb.RangeRequest{Key: put.Key})
	if err == nil && (len(r.Kvs) != 1 || string(r.Kvs[0].Value) != string(put.Value)) {
		return fmt.Errorf("the value of %d bytes has changed", len(put.Value))
	}
	return err
}

func (l *mixedLoad) largeTxn(ctx context.Context) error {
	return l.putAll(ctx, "txn/", cmp.Or(l.txnOps, 128), 10)
}

// leaseExpiry leaves the cluster idle, so that its timers' costs count too.
func (l *mixedLoad) leaseExpiry(ctx context.Context) error {
	watch, err := l.watch(ctx, "leased", "")
	if err != nil {
		return err
	}
	lease, err := pb.NewLeaseClient(l.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 2})
	if err == nil {
		_, err = l.kv.Put(ctx, &pb.PutRequest{Key: []byte("leased"), Lease: lease.ID})
	}
	return awaitEvents(watch, 2, err)
}

func (l *mixedLoad) compact(ctx context.Context) error {
	r, err := l.kv.DeleteRange(ctx,
		&pb.DeleteRangeRequest{Key: []byte("fill/"), RangeEnd: []byte("fill0")})
	if err == nil {
		_, err = l.kv.Compact(ctx, &pb.CompactionRequest{Revision: r.Header.Revision, Physical: true})
	}
	return err
}
