package rpcserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/door/listen"
	"github.com/detcd/detcd/netio/shares"
)

func TestInvoke_MeansWhatACallOnAConnectionDoes(t *testing.T) {
	s := newServer(t, Config{})
	s.RegisterService(&scriptService, &script{ask: func(ctx context.Context, q string) (any, error) {
		switch q {
		case "refuse":
			return nil, status.Error(codes.NotFound, "no")
		case "fail":
			return nil, errors.New("no status")
		case "late":
			return nil, context.DeadlineExceeded
		case "say":
			_ = grpc.SetHeader(ctx, metadata.Pairs("before", "1"))
			_ = grpc.SetTrailer(ctx, metadata.Pairs("after", "2"))
		}
		return &text{Value: fmt.Sprint(q, metadata.ValueFromIncomingContext(ctx, "token"))}, nil
	}})
	pipe := listen.NewPipe()
	defer pipe.Close()
	go func() { _ = s.Serve(pipe) }()
	conn, err := grpc.NewClient("passthrough:///pipe",
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(
			func(ctx context.Context, _ string) (net.Conn, error) { return pipe.Dial(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const ask = "/test.Script/Ask"
	for _, c := range []struct{ path, question, token string }{
		{ask, "", ""}, {ask, "say", "abc"}, {ask, "refuse", ""}, {ask, "fail", ""}, {ask, "late", ""},
		{ask, strings.Repeat("x", maxMessage), ""}, {ask, "\xff", ""}, {ask, "", "\n"},
		{"/test.Script/Other", "", ""}, {"/test.Other/Ask", "", ""},
	} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "token", c.token)
		var outcomes []string
		for _, invoke := range []invoker{conn.Invoke, s.Invoke} {
			var header, trailer metadata.MD
			var got text
			err := invoke(ctx, c.path, &text{Value: c.question}, &got,
				grpc.Header(&header), grpc.Trailer(&trailer))
			if err != nil {
				header, trailer = nil, nil
			}
			outcomes = append(outcomes, fmt.Sprint(got.Value, header, trailer, err))
		}
		if outcomes[0] != outcomes[1] {
			t.Errorf("%s %.9q: on a connection and without one: %q", c.path, c.question, outcomes)
		}
	}
}

type invoker = func(context.Context, string, any, any, ...grpc.CallOption) error

func TestInvoke_EndsWithTheServerAndGivesItsPlaceBack(t *testing.T) {
	s, places, begun := newServer(t, Config{}), shares.New(1), make(chan struct{})
	s.RegisterService(&scriptService, &script{ask: func(ctx context.Context, _ string) (any, error) {
		work := places.Work("somebody")
		grpc.ServerTransportStreamFromContext(ctx).(interface{ TakeTurns(*shares.Work) }).TakeTurns(work)
		work.Step(nil)
		close(begun)
		<-ctx.Done()
		return nil, ctx.Err()
	}})
	ask := func() error { return s.Invoke(t.Context(), "/test.Script/Ask", &text{}, &text{}) }
	ended := make(chan error)
	go func() { ended <- ask() }()
	<-begun
	s.Close()
	if err := <-ended; status.Code(err) != codes.Canceled {
		t.Errorf("the call under way: %v", err)
	}
	if err := ask(); status.Code(err) != codes.Unavailable {
		t.Errorf("a later call: %v", err)
	}
	patience, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if !places.Enter("another", patience.Done()) {
		t.Error("the call has kept its place")
	}
}
