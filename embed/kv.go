package embed

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/netio/apiserver"
)

// kvClient makes the first attempt of a call by itself, as clientv3's retry interceptor takes a
// quarter of a small read's CPU time. clientv3 still decides what follows a failure.
type kvClient struct {
	pb.KVClient // clientv3's, which retries
	direct      *apiserver.DirectClient
}

func (c *kvClient) Range(
	ctx context.Context, r *pb.RangeRequest, options ...grpc.CallOption,
) (*pb.RangeResponse, error) {
	return invoke(ctx, c, pb.KV_Range_FullMethodName, pb.KVClient.Range, r, options)
}

func (c *kvClient) Put(
	ctx context.Context, r *pb.PutRequest, options ...grpc.CallOption,
) (*pb.PutResponse, error) {
	return invoke(ctx, c, pb.KV_Put_FullMethodName, pb.KVClient.Put, r, options)
}

func (c *kvClient) DeleteRange(
	ctx context.Context, r *pb.DeleteRangeRequest, options ...grpc.CallOption,
) (*pb.DeleteRangeResponse, error) {
	return invoke(ctx, c, pb.KV_DeleteRange_FullMethodName, pb.KVClient.DeleteRange, r, options)
}

func (c *kvClient) Txn(
	ctx context.Context, r *pb.TxnRequest, options ...grpc.CallOption,
) (*pb.TxnResponse, error) {
	return invoke(ctx, c, pb.KV_Txn_FullMethodName, pb.KVClient.Txn, r, options)
}

func invoke[Request, Response any](
	ctx context.Context, c *kvClient, path string,
	method func(pb.KVClient, context.Context, *Request, ...grpc.CallOption) (*Response, error),
	request *Request, options []grpc.CallOption,
) (*Response, error) {
	resp := new(Response)
	tried, err := c.direct.Try(ctx, path, request, resp, options)
	if tried && err == nil {
		return resp, nil
	}
	if tried {
		options = append(slices.Clip(options), &failedAttempt{err: err})
	}
	return method(c.KVClient, ctx, request, options...)
}

// failedAttempt is a call option with the result of the first attempt.
type failedAttempt struct {
	grpc.EmptyCallOption
	err error
}

// replayFailure is an interceptor below clientv3's. It reports a failedAttempt as that one's first,
// so that a write is not repeated unless that is safe.
func replayFailure(
	ctx context.Context, path string, request, resp any, conn *grpc.ClientConn,
	next grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	for i, o := range options {
		first, ok := o.(*failedAttempt)
		if !ok {
			continue
		}
		if err := first.err; err != nil {
			first.err = nil
			return err
		}
		return next(ctx, path, request, resp, conn, slices.Concat(options[:i], options[i+1:])...)
	}
	return next(ctx, path, request, resp, conn, options...)
}
