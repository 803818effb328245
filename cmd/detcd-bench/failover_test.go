package main

import (
	"context"
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// memberAfter is a member whose puts are lost until a time, and acknowledged after it. Those that were lost are never answered.
type memberAfter struct {
	pb.KVClient
	serves time.Time
}

func (m memberAfter) Put(ctx context.Context, _ *pb.PutRequest, _ ...grpc.CallOption) (*pb.PutResponse, error) {
	if time.Now().Before(m.serves) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return &pb.PutResponse{}, nil
}

func TestFirstPut_IsThatOfTheFirstMemberToServe(t *testing.T) {
	now := time.Now()
	took, err := timeToFirstPut(t.Context(), []pb.KVClient{memberAfter{serves: now.Add(time.Hour)}, memberAfter{serves: now.Add(50 * time.Millisecond)}}, now)
	if err != nil || took < 50*time.Millisecond || took > 10*time.Second {
		t.Errorf("%v, %v", took, err)
	}
}

func TestFirstPut_FailsWhereNobodyServes(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("enough"))
	if took, err := timeToFirstPut(ctx, []pb.KVClient{memberAfter{serves: time.Now().Add(time.Hour)}}, time.Now()); err == nil {
		t.Errorf("acknowledged after %v", took)
	}
}
