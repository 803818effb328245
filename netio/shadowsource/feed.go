package shadowsource

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/detcd/detcd/node/port"
)

// minBatchInterval is the minimum time between two small batches from Next. Each costs the shadow a
// Raft entry, and an fsync on all its members.
const minBatchInterval = 5 * time.Millisecond

// feed implements port.Feed. One goroutine receives undecoded responses into the spool, and a
// goroutine per Next call takes them out.
type feed struct {
	runInLoop    func(func())
	cancel       context.CancelFunc
	spool        *spool
	nextRevision int64     // owned by the receiving goroutine
	lastBatchAt  time.Time // owned by the running Next call
}

var (
	errFeedClosed = errors.New("the shadow closed the watch")
	errFeedEnded  = errors.New("the source closed the watch")
)

// maxUnfragmentedBytes is the response size above which fragments are requested. etcd recomputes a
// fragment's size for each added event, so a delete of 100,000 keys costs it minutes of CPU time.
const maxUnfragmentedBytes = 256 << 20

// Watch implements port.Source.
func (s *Source) Watch(url string, startRevision int64) port.Feed {
	ctx, cancel := context.WithCancel(s.ctx)
	f := &feed{runInLoop: s.config.InTurn, cancel: cancel, spool: newSpool(s.spoolLimits, s.config.Scratch),
		nextRevision: startRevision}
	context.AfterFunc(ctx, func() { f.spool.discard(errFeedClosed) })
	watch := func(fragment bool, maxBytes int) error {
		return s.call(ctx, url, func(ctx context.Context, conn *grpc.ClientConn) error {
			return f.receive(ctx, conn, fragment, maxBytes)
		})
	}
	go func() {
		err := watch(false, s.maxUnfragmentedBytes)
		if status.Code(err) == codes.ResourceExhausted {
			err = watch(true, math.MaxInt32)
		}
		f.spool.finish(err)
	}()
	return f
}

// receive fills the spool until the stream ends, and returns the cause. Another stream can resume
// from there, unless this one left a revision incomplete.
func (f *feed) receive(ctx context.Context, conn *grpc.ClientConn, fragment bool, maxBytes int) error {
	ctx, cancel := context.WithCancel(requireLeader(ctx))
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(ctx, grpc.MaxCallRecvMsgSize(maxBytes))
	if err != nil {
		return err
	}
	// If this fails, the stream has ended, and RecvMsg returns the cause.
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{
			Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: f.nextRevision, Fragment: fragment}}})
	for receivedEvents := false; ; {
		var message emptypb.Empty // it keeps all fields as unknown ones
		if err := stream.RecvMsg(&message); errors.Is(err, io.EOF) {
			return errFeedEnded
		} else if err != nil && receivedEvents && fragment {
			return partialRevisionError{err}
		} else if err != nil {
			return err
		}
		raw := message.ProtoReflect().GetUnknown()
		if event := lastEvent(raw); event != nil {
			revision, err := revisionOf(event)
			if err != nil {
				return err
			}
			receivedEvents = true
			f.nextRevision = revision + 1
			splitIntoFragments(raw, f.spool.limits.batch, f.spool.add)
			continue
		}
		r := &pb.WatchResponse{}
		switch err := proto.Unmarshal(raw, r); {
		case err != nil:
			return err
		case r.GetCanceled() && !receivedEvents && isAuthError(errors.New(r.GetCancelReason())):
			return errors.New(r.GetCancelReason())
		case r.GetCanceled() || r.GetCompactRevision() > 0:
			f.spool.add(raw)
			return errFeedEnded
		}
	}
}

// partialRevisionError wraps the error of a stream that may have left a revision incomplete. It is
// not retried with a new token.
type partialRevisionError struct{ error }

func (e partialRevisionError) Unwrap() error { return e.error }

// Next implements port.Feed.
func (f *feed) Next(done func([]*pb.WatchResponse, error)) {
	go func() {
		responses, err := f.next()
		f.runInLoop(func() { done(responses, err) })
	}()
}

func (f *feed) next() (responses []*pb.WatchResponse, err error) {
	if !f.spool.hasFullBatch() {
		time.Sleep(minBatchInterval - time.Since(f.lastBatchAt))
	}
	batch, err := f.spool.take()
	f.lastBatchAt = time.Now()
	for len(batch) > 0 && err == nil {
		raw, n := protowire.ConsumeBytes(batch)
		if n < 0 {
			err = errSpoolDamaged
			break
		}
		r := &pb.WatchResponse{}
		err = proto.Unmarshal(raw, r)
		responses = append(responses, r)
		batch = batch[n:]
	}
	if err != nil {
		f.spool.discard(err) // events after a gap are useless
		f.cancel()
		return nil, err
	}
	return responses, nil
}

// Close implements port.Feed.
func (f *feed) Close() { f.cancel() }
