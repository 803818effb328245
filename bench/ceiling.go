package main

import (
	"context"
	"fmt"
	"math"
	"net"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/door/rpcserver"
	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/port"
)

// ceiling answers Put and Range with fixed messages of the size a real server would send. It shows what calls cost without a database. It is served by detcd's own gRPC
// server, and once more by that of the gRPC library. (ceilingWatch is the same for watchers that catch up.)
type ceiling struct {
	pb.UnimplementedKVServer
	pb.UnimplementedMaintenanceServer
	put  *pb.PutResponse
	get  *pb.RangeResponse
	head *pb.ResponseHeader
}

// serveCeiling serves on addr until the process is ended, by the server with that name.
func serveCeiling(name, addr string, valueBytes int) error {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	value := make([]byte, valueBytes)
	fillValue(value)
	head := &pb.ResponseHeader{ClusterId: math.MaxUint64 / 3, MemberId: math.MaxUint64 / 5, Revision: 1 << 20, RaftTerm: 2}
	s := &ceiling{
		head: head,
		put:  &pb.PutResponse{Header: head},
		get: &pb.RangeResponse{Header: head, Count: 1, Kvs: []*mvccpb.KeyValue{
			{Key: keyAt(1), Value: value, CreateRevision: 1 << 10, ModRevision: 1 << 20, Version: 1 << 10},
		}},
	}
	// Answered once before serving, so that a mistake above shows as an error here and not as an odd figure.
	if proto.Size(s.get) < valueBytes {
		return fmt.Errorf("the fixed answer has %d bytes", proto.Size(s.get))
	}
	register := func(r grpc.ServiceRegistrar) {
		pb.RegisterKVServer(r, s)
		pb.RegisterMaintenanceServer(r, s)
		pb.RegisterWatchServer(r, &ceilingWatch{head: head, valueBytes: valueBytes})
	}
	if name == nameLibrary {
		server := grpc.NewServer(ceilingOptions()...)
		register(server)
		return server.Serve(listener)
	}
	server, err := s.ownServer()
	if err != nil {
		return err
	}
	register(server)
	server.Divert(pb.KV_Put_FullMethodName, pb.KV_Put_FullMethodName)
	server.Divert(pb.KV_Range_FullMethodName, pb.KV_Range_FullMethodName)
	return server.Serve(listener, rpcserver.Scope{GRPC: true})
}

// ownServer is made as detcd's doors make it (netio/door/services/server.go). As there, puts and ranges
// have no goroutine.
func (s *ceiling) ownServer() (*rpcserver.Server, error) {
	answers := map[any]mem.BufferSlice{}
	for path, m := range map[string]proto.Message{pb.KV_Put_FullMethodName: s.put, pb.KV_Range_FullMethodName: s.get} {
		b, err := proto.Marshal(m)
		if err != nil {
			return nil, err
		}
		answers[path] = mem.BufferSlice{mem.SliceBuffer(b)}
	}
	return rpcserver.New(rpcserver.Config{
		HTTP2:      http2.Config{MaxStreams: math.MaxUint32, StreamWindow: streamWindow, ConnWindow: connWindow},
		MaxMessage: maxMessage,
		Codec:      ceilingCodec{encoding.GetCodecV2("proto")},
		Begin: func(calls []*rpcserver.Call) {
			for _, c := range calls {
				a := &ceilingAnswer{call: c}
				_ = c.Send(rpcserver.Whole(answers[c.Method()])) // fails for compressed calls only
				c.Own(a)
				a.Run()
			}
		},
	}), nil
}

// ceilingAnswer sends a fixed answer as the client takes it.
type ceilingAnswer struct {
	mu   sync.Mutex
	call *rpcserver.Call
	over bool
}

// Wake implements rpcserver.Waker.
func (a *ceilingAnswer) Wake() { a.call.Soon(a) }

// Run implements rpcserver.Task.
func (a *ceilingAnswer) Run() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for progress := port.Moving; !a.over && progress == port.Moving; {
		progress, _ = a.call.Push() // a whole message can't fail
		if a.over = progress == port.Sent || a.call.Err() != nil; a.over {
			a.call.Finish(nil)
		}
	}
}

const (
	maxMessage               = 1.5*1024*1024 + 512<<10
	streamWindow, connWindow = 1 << 20, 4 << 20
)

// ceilingOptions are for the gRPC library's server: the same limits, and large buffers.
func ceilingOptions() []grpc.ServerOption {
	const buffer = 64 << 10
	return []grpc.ServerOption{
		ceilingCodecOption(),
		grpc.MaxRecvMsgSize(maxMessage),
		grpc.MaxSendMsgSize(math.MaxInt32),
		grpc.MaxConcurrentStreams(math.MaxUint32),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 2 * time.Hour, Timeout: 20 * time.Second}),
		grpc.ReadBufferSize(buffer),
		grpc.WriteBufferSize(buffer),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
	}
}

func (s *ceiling) Put(context.Context, *pb.PutRequest) (*pb.PutResponse, error) { return s.put, nil }

func (s *ceiling) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return s.get, nil
}

// Txn lets the keyspace be preloaded as on a real server; nothing is kept.
func (s *ceiling) Txn(context.Context, *pb.TxnRequest) (*pb.TxnResponse, error) {
	return &pb.TxnResponse{Header: s.head, Succeeded: true}, nil
}

// Status says that it leads, which is what bench waits for.
func (s *ceiling) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{Header: s.head, Leader: s.head.MemberId, Version: "0.0.0"}, nil
}
