package services

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/node/call"
)

// serveSnapshot sends a backup in pieces, as the client takes them. It is long work. Several pieces
// leave in one write.
func serveSnapshot(self any, stream grpc.ServerStream) error {
	srv := self.(*Server)
	r := new(pb.SnapshotRequest)
	if err := stream.RecvMsg(r); err != nil {
		return err
	}
	s, err := carry(stream.Context(), srv, &call.OpenSnapshot, r)
	if err != nil {
		return unlessEnded(stream.Context(), err)
	}
	defer s.Close()
	who := srv.callerOf(stream.Context())
	work := srv.long.Work(who.Client())
	takeTurns(stream.Context(), work)
	for {
		if piece := s.Next(); piece != nil {
			err = sendMore(stream, piece)
		} else if need, waits := s.Await(); waits {
			work.Pause()
			err = srv.backend.Wait(stream.Context(), need).Err
		} else {
			break
		}
		if err != nil {
			return unlessEnded(stream.Context(), err)
		}
	}
	if err := s.Err(); err != nil {
		return err
	}
	srv.traffic.backup.Store(time.Now().Unix())
	return nil
}
