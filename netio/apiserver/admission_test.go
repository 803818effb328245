package apiserver

import (
	"context"
	"slices"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/node/api/call"
)

// passage records which calls passed the admitter.
type passage struct {
	mu   sync.Mutex
	seen map[string]bool
}

// record is call.Admitter.OnCall.
func (p *passage) record(_ call.Caller, method string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen[method] = true
}

func (p *passage) passed(method string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.seen[method]
}

func (p *passage) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.seen)
}

// roundTheAdmitter calls every method that is registered and is not apart, and returns those that
// did not pass the admitter.
func roundTheAdmitter(t *testing.T) (round []string, asked int) {
	t.Helper()
	seen := &passage{seen: map[string]bool{}}
	d, conn, ctx := situated(t, "well", func(c *Config) { c.Admitter.OnCall = seen.record })
	for _, m := range apiMethods(d.conns) {
		asked++
		seen.forget()
		_ = m.ask(ctx, conn, sampleRequests[m.name])
		if !seen.passed(m.full()) {
			round = append(round, m.full())
		}
	}
	return round, asked
}

// Every method of every registered service passes the admitter. Only the services that apart names
// do not.
func TestAdmitter_EveryMethodPassesIt(t *testing.T) {
	round, asked := roundTheAdmitter(t)
	for _, m := range round {
		t.Errorf("%s does not pass the admitter: make it an entry in node/api/serve/methods.go, of a call in node/api/call", m)
	}
	if asked < 45 {
		t.Errorf("only %d methods were called", asked)
	}
}

// A test that can't fail is none: a service that goes round the admitter is found.
func TestAdmitter_WhatGoesRoundItIsFound(t *testing.T) {
	defer func(was []*grpc.ServiceDesc) { serviceDescs = was }(serviceDescs)
	serviceDescs = append(slices.Clip(serviceDescs), &grpc.ServiceDesc{
		ServiceName: "test.Rogue", HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{{MethodName: "Unary", Handler: func(any, context.Context, func(any) error, grpc.UnaryServerInterceptor) (any, error) {
			return &pb.AuthStatusResponse{}, nil
		}}},
		Streams: []grpc.StreamDesc{{StreamName: "Stream", ServerStreams: true, Handler: func(_ any, s grpc.ServerStream) error {
			return s.SendMsg(&pb.AuthStatusResponse{})
		}}},
	})
	if round, _ := roundTheAdmitter(t); !slices.Equal(round, []string{"/test.Rogue/Stream", "/test.Rogue/Unary"}) {
		t.Errorf("found %v", round)
	}
}
