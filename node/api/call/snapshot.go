package call

import (
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/statemachine"
)

// defaultSnapshotBytes makes an encoded response just fit gRPC's 32 KiB buffers. A larger one would
// take a 1 MiB buffer.
const defaultSnapshotBytes = 32<<10 - 256

// errNotCurrent replaces a timeout, which clientv3 would retry for over ten minutes.
var errNotCurrent = status.Error(codes.FailedPrecondition, "detcd: this member cannot confirm "+
	"that it has all acknowledged writes. Use another member, or save its state anyway with "+
	"`detcdctl snapshot save FILE --consistency=s`")

// OpenSnapshot starts a backup of this member's whole state (Maintenance.Snapshot). The returned
// Snapshot must be closed. It has all acknowledged writes, unless the caller AcceptsStale, or the
// member has no leader: a backup is needed most after quorum loss. Learners serve it too. Finish
// scans the whole store, so run it outside the event loop.
var OpenSnapshot = Unary[*pb.SnapshotRequest, *Snapshot]{
	Method:           pb.Maintenance_Snapshot_FullMethodName,
	ServedByLearners: func(*pb.SnapshotRequest) bool { return true },
	Begin: func(Limits, *pb.SnapshotRequest) (Step, error) {
		return Step{Need: Need{Kind: Work, Effort: Backup}, prefersCurrent: true}, nil
	},
	Authorize: requireAdmin[*pb.SnapshotRequest], HasPriority: alwaysPriority[*pb.SnapshotRequest],
	Finish: func(_ *pb.SnapshotRequest, o Outcome) (*Snapshot, error) {
		file, err := etcddb.NewWriter(o.View)
		if err != nil {
			return nil, status.Error(codes.FailedPrecondition, "etcdserver: cannot create a snapshot: "+err.Error())
		}
		if !o.View.Acquire() {
			panic("call: cannot pin a view that is in use")
		}
		return &Snapshot{view: o.View, version: etcddb.StorageVersion(o.View), writer: file, chunkBytes: cmp.Or(o.Limits.SnapshotBytes, defaultSnapshotBytes)}, nil
	},
}

// Snapshot is a backup being streamed to a client. It is generated on demand from one view, which
// stays pinned until the end. A slow client thus keeps compacted revisions in memory, until package
// serve ends the call. It delays no other call.
type Snapshot struct {
	view       *statemachine.View // nil once released
	version    string
	writer     *etcddb.Writer
	chunkBytes int
	repairWait repairWait
}

// Err returns the error that ended the backup early: an unreadable value.
func (s *Snapshot) Err() error { return s.writer.Err() }

// Await is called after Next returns nil. If a damaged value was the cause, it returns the wait for
// the repair, after which Next continues. Otherwise the backup has ended: see Err.
func (s *Snapshot) Await() (Need, bool) {
	need, wait := s.repairWait.needFor(s.Err())
	if wait {
		s.writer.Resume()
	} else {
		s.Close()
	}
	return need, wait
}

// Next returns the next chunk, which is valid until the following call. It returns nil at the end,
// or at a damaged value: see Await. The last chunk is the SHA-256 of all others. Next may wait for
// the disk.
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

// Revision returns the revision of the backup.
func (s *Snapshot) Revision() int64 { return s.view.Revision() }

// Precedes reports whether the backup still has its view, and that is older than a compaction. None
// precedes 0.
func (s *Snapshot) Precedes(compaction int64) bool {
	return s.view != nil && max(s.view.CompactRevision(), 0) < compaction
}

// Close releases the view. It is idempotent.
func (s *Snapshot) Close() {
	if s.view != nil {
		s.view.Release()
		s.view = nil
	}
}
