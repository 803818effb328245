package call

import (
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/statemachine"
)

// defaultSnapshotBytes is how much of a backup an answer holds: with what is around it, as much as gRPC's buffers of 32 KiB hold. For a byte more, it takes one of 1 MiB.
const defaultSnapshotBytes = 32<<10 - 256

// OpenSnapshot begins a backup of all that is stored, as this member knows it (Maintenance.Snapshot). Its answer reads on, and must be closed. A learner serves it, and so does a member without a
// leader. Finish visits all that is stored: run it off the member.
var OpenSnapshot = Unary[*pb.SnapshotRequest, *Snapshot]{
	Method:   pb.Maintenance_Snapshot_FullMethodName,
	Learners: func(*pb.SnapshotRequest) bool { return true },
	Begin: func(Limits, *pb.SnapshotRequest) (Step, error) {
		return Step{Need: Need{Kind: Work, Effort: Backup}}, nil
	},
	May: requireAdmin[*pb.SnapshotRequest],
	Finish: func(_ *pb.SnapshotRequest, o Outcome) (*Snapshot, error) {
		file, err := backup.NewWriter(o.View)
		if err != nil {
			return nil, status.Error(codes.FailedPrecondition, "etcdserver: cannot create a snapshot: "+err.Error())
		}
		if !o.View.Acquire() {
			panic("call: a view that is in use can't be pinned")
		}
		return &Snapshot{view: o.View, version: backup.StorageVersion(o.View), writer: file, chunkBytes: cmp.Or(o.Limits.SnapshotBytes, defaultSnapshotBytes)}, nil
	},
}

// Snapshot is a backup that is on its way to a client. It is made as the client takes it, from one view, which stays pinned until the end. So a client that is slow keeps history in memory that is
// compacted meanwhile, and delays nobody.
type Snapshot struct {
	view       *statemachine.View // nil: given back
	version    string
	writer     *backup.Writer
	chunkBytes int // bytes of a piece
	repairWait repairWait
}

// Err says why a backup has ended too early: a value can't be read.
func (s *Snapshot) Err() error { return s.writer.Err() }

// Await is called when Next has returned nil. It says whether a damaged value is to be waited for.
// After that wait Next goes on. If not, the backup has ended, and Err says how.
func (s *Snapshot) Await() (Need, bool) {
	need, wait := s.repairWait.needFor(s.Err())
	if wait {
		s.writer.Resume()
	} else {
		s.Close()
	}
	return need, wait
}

// Next returns the next piece, which is valid until the following call; nil after the last, and at
// a damaged value: see Await. The last one is the SHA-256 of all others. It may wait for the disk.
func (s *Snapshot) Next() *pb.SnapshotResponse {
	if s.view == nil {
		return nil
	}
	blob := s.writer.Next(s.chunkBytes)
	if blob == nil {
		if s.Err() == nil {
			s.Close()
		}
		return nil
	}
	return &pb.SnapshotResponse{RemainingBytes: uint64(s.writer.Remaining()), Blob: blob, Version: s.version}
}

// Revision is that of the state that the backup is of.
func (s *Snapshot) Revision() int64 { return s.view.Revision() }

// Close gives the view back. It may be called again.
func (s *Snapshot) Close() {
	if s.view != nil {
		s.view.Release()
		s.view = nil
	}
}
