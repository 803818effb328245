package main

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
)

// grayClient is a client library, with its own way to choose members and to retry.
type grayClient interface {
	get(ctx context.Context, key string) error
	put(ctx context.Context, key, value string) (revision int64, _ error)
	// watch requires a leader, as etcdctl and kube-apiserver do. It returns once the library gives
	// the application an error.
	watch(ctx context.Context, prefix string, from int64, receive func(*pb.WatchResponse)) error
	// keepAlive returns once the application must assume that the lease has expired.
	keepAlive(ctx context.Context, lease int64, renewed func())
}

// grayDialer returns a client that uses only the first endpoint until unpin is called. Otherwise
// chance would decide whether a fault affects its connection and its streams.
type grayDialer func(endpoints []string) (_ grayClient, unpin func(), _ error)

// grayClients are the values of -gray-clients.
var grayClients = map[string]grayDialer{
	nameClientV3:   dialStock,
	"clientv3-one": firstOnly(dialStock),
	"clientv3-lb":  dialBalanced,
	"grpc":         dialPlain("round_robin"),
	"grpc-first":   dialPlain("pick_first"),
	"grpc-one":     firstOnly(dialPlain("round_robin")),
	"json":         dialJSON,
}

const defaultGrayClients = "clientv3,clientv3-one,clientv3-lb,grpc,grpc-first,json"

var errWatchCanceled = errors.New("the watch was canceled")

// firstOnly leaves a client one endpoint, as kubeadm does.
func firstOnly(dial grayDialer) grayDialer {
	return func(endpoints []string) (grayClient, func(), error) { return dial(endpoints[:1]) }
}

// stockClient is clientv3, which retries requests and resumes streams by itself.
type stockClient struct{ *clientv3.Client }

// dialStock uses kube-apiserver's keepalive settings.
func dialStock(endpoints []string) (grayClient, func(), error) {
	client, err := clientv3.New(clientv3.Config{
		Endpoints:            endpoints[:1],
		Logger:               zap.NewNop(),
		DialKeepAliveTime:    30 * time.Second,
		DialKeepAliveTimeout: 10 * time.Second,
	})
	return stockClient{client}, func() { client.SetEndpoints(endpoints...) }, err
}

func (c stockClient) get(ctx context.Context, key string) error {
	_, err := c.Get(ctx, key)
	return err
}

func (c stockClient) put(ctx context.Context, key, value string) (int64, error) {
	r, err := c.Put(ctx, key, value)
	return (*pb.PutResponse)(r).GetHeader().GetRevision(), err
}

func (c stockClient) watch(
	ctx context.Context, prefix string, from int64, receive func(*pb.WatchResponse),
) error {
	responses := c.Watch(clientv3.WithRequireLeader(ctx), prefix, clientv3.WithPrefix(),
		clientv3.WithRev(from), clientv3.WithCreatedNotify())
	for r := range responses {
		receive(&pb.WatchResponse{Header: r.Header, Events: r.Events, Created: r.Created,
			Canceled: r.Err() != nil, CompactRevision: r.CompactRevision})
		if r.Err() != nil {
			return r.Err()
		}
	}
	return errWatchCanceled
}

func (c stockClient) keepAlive(ctx context.Context, lease int64, renewed func()) {
	renewals, err := c.KeepAlive(ctx, clientv3.LeaseID(lease))
	if err != nil {
		return
	}
	for range renewals {
		renewed()
	}
}

// plainClient is gRPC without retries, like the generated clients of other languages.
type plainClient struct{ conn *grpc.ClientConn }

func dialPlain(policy string) grayDialer {
	return func(endpoints []string) (grayClient, func(), error) {
		var addrs []resolver.Address
		for _, endpoint := range endpoints {
			addrs = append(addrs, resolver.Address{Addr: endpoint})
		}
		members := manual.NewBuilderWithScheme("members")
		members.InitialState(resolver.State{Addresses: addrs[:1]})
		conn, err := grpc.NewClient("members:///", grpc.WithResolvers(members),
			grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy": "`+policy+`"}`),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		unpin := func() { members.UpdateState(resolver.State{Addresses: addrs}) }
		return plainClient{conn}, unpin, err
	}
}

func (c plainClient) get(ctx context.Context, key string) error {
	_, err := pb.NewKVClient(c.conn).Range(ctx, &pb.RangeRequest{Key: []byte(key)})
	return err
}

func (c plainClient) put(ctx context.Context, key, value string) (int64, error) {
	request := &pb.PutRequest{Key: []byte(key), Value: []byte(value)}
	r, err := pb.NewKVClient(c.conn).Put(ctx, request)
	return r.GetHeader().GetRevision(), err
}

func (c plainClient) watch(
	ctx context.Context, prefix string, from int64, receive func(*pb.WatchResponse),
) error {
	stream, err := pb.NewWatchClient(c.conn).Watch(clientv3.WithRequireLeader(ctx))
	if err != nil {
		return err
	}
	_ = stream.Send(prefixWatch(prefix, from)) // Recv returns the stream's error
	for {
		r, err := stream.Recv()
		if err != nil {
			return err
		}
		receive(r)
		if r.Canceled {
			return errWatchCanceled
		}
	}
}

func (c plainClient) keepAlive(ctx context.Context, lease int64, renewed func()) {
	renewUntilLost(ctx, renewed, func(ctx context.Context) (int64, error) {
		stream, err := pb.NewLeaseClient(c.conn).LeaseKeepAlive(ctx)
		if err != nil {
			return 0, err
		}
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: lease}) // Recv returns the stream's error
		r, err := stream.Recv()
		return r.GetTTL(), err
	})
}

func prefixWatch(prefix string, from int64) *pb.WatchRequest {
	create := &pb.WatchCreateRequest{Key: []byte(prefix), StartRevision: from,
		RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix))}
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
}

// renewUntilLost gives clientv3's renewal schedule to a library that has none.
func renewUntilLost(
	ctx context.Context, renewed func(), renew func(context.Context) (ttl int64, _ error),
) {
	const lifetime = grayLeaseTTL * time.Second
	ctx, expire := context.WithCancel(ctx)
	defer expire()
	expiry := time.AfterFunc(lifetime, expire)
	defer expiry.Stop()
	for ctx.Err() == nil {
		callCtx, cancel := context.WithTimeout(ctx, grayRequestTimeout)
		ttl, err := renew(callCtx)
		cancel()
		switch {
		case err != nil:
			sleep(ctx, 500*time.Millisecond)
		case ttl <= 0:
			return
		default:
			expiry.Reset(lifetime)
			renewed()
			sleep(ctx, lifetime/3)
		}
	}
}
