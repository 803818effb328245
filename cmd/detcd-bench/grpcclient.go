package main

import (
	"context"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
)

// connect opens a stock gRPC connection, without waiting for it.
func connect(addr string) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
}

// grpcCaller sends already encoded messages with the stock gRPC client.
type grpcCaller struct{ conn *grpc.ClientConn }

func dialGRPC(_ context.Context, addr string, _ int) (caller, error) {
	conn, err := connect(addr)
	if err != nil {
		return nil, err
	}
	return grpcCaller{conn}, nil
}

func (c grpcCaller) call(ctx context.Context, _ int, method string, request []byte) (int, error) {
	// gRPC may retain the request after the call returns, so it gets a copy.
	in, out := encoded(append([]byte(nil), request...)), responseLength(0)
	err := c.conn.Invoke(ctx, method, &in, &out, grpc.ForceCodecV2(encodedCodec{}), grpc.MaxCallRecvMsgSize(math.MaxInt32))
	return int(out), err
}

func (c grpcCaller) close() { c.conn.Close() }

type (
	encoded        []byte
	responseLength int
)

// encodedCodec passes encoded requests through, and reads only the length of responses.
type encodedCodec struct{}

var _ encoding.CodecV2 = encodedCodec{}

func (encodedCodec) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(*v.(*encoded))}, nil
}

func (encodedCodec) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*responseLength) = responseLength(data.Len())
	return nil
}

func (encodedCodec) Name() string { return "proto" }
