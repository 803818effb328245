package load

import (
	"context"
	"errors"
	"fmt"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

var errWatchCompacted = errors.New("a watch was canceled by a compaction")

// watch opens a stream with one watch.
func watch(ctx context.Context, conn grpc.ClientConnInterface,
	r *pb.WatchCreateRequest) (pb.Watch_WatchClient, error) {
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	err = stream.Send(createRequest(r))
	if err == io.EOF { // Recv returns the error
		err = nil
	}
	return stream, err
}

func createRequest(r *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}
}

func cancelError(m *pb.WatchResponse) error {
	if m.CompactRevision > 0 {
		return errWatchCompacted
	}
	return fmt.Errorf("a watch is canceled: %s", m.CancelReason)
}

// awaitEvents reads until n events have arrived.
func awaitEvents(stream pb.Watch_WatchClient, n int) error {
	for n > 0 {
		m, err := stream.Recv()
		switch {
		case err != nil:
			return err
		case m.Canceled:
			return cancelError(m)
		}
		n -= len(m.Events)
	}
	return nil
}
