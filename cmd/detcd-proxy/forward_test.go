package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// noMembers is a connection that reaches no member.
type noMembers struct{ grpc.ClientConnInterface }

func (noMembers) NewStream(
	context.Context, *grpc.StreamDesc, string, ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return nil, status.Error(codes.Unavailable, "connection refused")
}

type idleClient struct{ grpc.ServerStream }

func (idleClient) Context() context.Context { return context.Background() }

func TestStream_FailsAfterAPauseWithoutMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		err := (&forwarder{members: noMembers{}}).stream(&method{}, idleClient{})
		if took := time.Since(began); status.Code(err) != codes.Unavailable || took == 0 {
			t.Errorf("got error %v after %v", err, took)
		}
	})
}
