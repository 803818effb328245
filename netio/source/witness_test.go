package source

import (
	"net"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

type renewer struct{ pb.UnimplementedLeaseServer }

func (renewer) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	_, err := stream.Recv()
	return err
}

func TestProbe_AMemberThatDrainsItsStreamsHasNotStopped(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, url := grpc.NewServer(), "http://"+l.Addr().String()
	pb.RegisterLeaseServer(server, renewer{})
	go server.Serve(l)
	defer server.Stop()
	s, _ := open(t, Config{Endpoints: []string{url}})
	await := func(what string, holds func() bool) {
		for begin := time.Now(); !holds(); time.Sleep(time.Millisecond) {
			if time.Since(begin) > time.Minute {
				t.Fatal("it never comes about that", what)
			}
		}
	}
	refuses := func() bool {
		refused := make(chan bool)
		s.Probe(url, func(is bool) { refused <- is })
		return <-refused
	}
	s.Ask(url, &pb.StatusRequest{}, func(proto.Message, error) {})
	await("a stream is open", s.endpoints[url].witness.open.Load)
	_ = l.Close() // as a graceful stop does first
	if refuses() {
		t.Error("a member that may still renew leases counts as stopped")
	}
	server.Stop()
	await("it counts as stopped", refuses)
}
