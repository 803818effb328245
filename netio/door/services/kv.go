package services

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/netio/door/wire"
	"github.com/detcd/detcd/node/call"
)

// serveRange answers a range. The answer is never a message: what the state machine stores is written out as it is.
func serveRange(ctx context.Context, srv *Server, r *pb.RangeRequest) (any, waitLog, error) {
	work, err := srv.longRead(ctx, r)
	if err != nil {
		return nil, waitLog{}, err
	}
	ranging := &srv.timedRange
	if work != nil {
		takeTurns(ctx, work)
		ranging = &call.Unary[*pb.RangeRequest, call.RangeAnswer]{}
		*ranging = srv.timedRange
		ranging.Finish = func(r *pb.RangeRequest, o call.Outcome) (call.RangeAnswer, error) {
			if !work.Step(ctx.Done()) {
				return call.RangeAnswer{}, call.Impatient(patience(ctx.Err()), call.Work)
			}
			a, err := srv.timedRange.Finish(r, o)
			if err != nil {
				work.Pause() // it may wait for a value now
			}
			return a, err
		}
	}
	a, way, err := carryTimed(ctx, srv, ranging, r)
	if err != nil {
		return nil, way, err
	}
	srv.traffic.operations.ranges.Add(1)
	return wire.EncodeRange(wire.HeaderOf(a.Header), a.Result), way, nil
}

// newTimedRange is call.Range with its reading timed.
func newTimedRange(t *traffic) call.Unary[*pb.RangeRequest, call.RangeAnswer] {
	u := call.Range
	u.Finish = func(r *pb.RangeRequest, o call.Outcome) (call.RangeAnswer, error) {
		start := time.Now()
		a, err := call.Range.Finish(r, o)
		took := time.Since(start).Seconds()
		if err != nil {
			t.rangeFailed.Observe(took)
		} else {
			t.ranged.Observe(took)
		}
		return a, err
	}
	return u
}

// serveRangeStream answers a range in pieces of bounded size. The next one is made when the client has taken the last, and no view is held
// while it does.
func serveRangeStream(self any, stream grpc.ServerStream) error {
	srv := self.(*Server)
	r := new(pb.RangeRequest)
	if err := stream.RecvMsg(r); err != nil {
		return err
	}
	chunks, err := carry(stream.Context(), srv, &call.OpenRangeStream, r)
	if err != nil {
		return unlessEnded(stream.Context(), err)
	}
	srv.traffic.operations.ranges.Add(1)
	work, err := srv.longRead(stream.Context(), r)
	if err != nil {
		return err
	}
	takeTurns(stream.Context(), work)
	for !chunks.Done() {
		if !work.Step(stream.Context().Done()) || stream.Context().Err() != nil {
			return ended(stream.Context())
		}
		chunk, err := chunks.Read(srv.backend)
		if err != nil {
			if need, waits := chunks.Await(err); waits {
				work.Pause()
				err = srv.backend.Wait(stream.Context(), need).Err
			}
			if err == nil {
				continue
			}
			return unlessEnded(stream.Context(), err)
		}
		if err := stream.SendMsg(wire.EncodeChunk(&chunk, srv.backend.Status())); err != nil {
			return err
		}
	}
	return nil
}
