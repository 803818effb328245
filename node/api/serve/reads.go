package serve

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
)

// RangeStream sends a range in chunks. Each is read once the client has taken the previous one.
var RangeStream = &Method{Path: call.OpenRangeStream.Method, allocJob: func() job {
	j := new(rangeStreamJob)
	j.method = &call.OpenRangeStream
	return j
}}

// Snapshot sends a backup in chunks, as the client takes them.
var Snapshot = &Method{Path: call.OpenSnapshot.Method, allocJob: func() job {
	j := new(snapshotJob)
	j.method = &call.OpenSnapshot
	return j
}}

// chunkedRead is a call that keeps reading from a source after admission.
type chunkedRead[M any, Req messagePtr[M], From any] struct {
	admission[M, Req, *From]
	source *From
	effort call.Effort
	// repairNeed is the wait, if any, for a value that is damaged on this member's disk.
	repairNeed call.Need
}

// ready reports whether the next chunk can be read now. If not, the step must pause.
func (r *chunkedRead[M, Req, From]) ready(c *Call) (ready bool, err error) {
	if r.source == nil {
		r.source, _, err = r.open(c)
		if r.source == nil || err != nil {
			return false, err
		}
		r.effort = max(c.effort, call.Offloaded)
	}
	if r.repairNeed.Kind != call.Finished {
		result, ok := r.wait.await(c, r.repairNeed)
		if !ok || result.Err != nil {
			return false, result.Err
		}
		r.repairNeed = call.Need{}
	}
	return !c.memory.response.Waits() && c.tryStart(r.effort), nil
}

type rangeStreamJob struct {
	chunkedRead[pb.RangeRequest, *pb.RangeRequest, call.RangeStream]
	chunkSent bool // by the last step
	// hasRead is set if chunk and readErr have a result that no step has handled.
	hasRead bool
	chunk   call.Chunk
	readErr error
}

// read reads the next chunk. Unless it is done, the step must pause.
func (s *rangeStreamJob) read(c *Call) (done bool, _ error) {
	if ready, err := s.ready(c); !ready {
		return false, err
	}
	read := func() {
		s.chunk, s.readErr = s.source.Read(c.runtime.Member)
		s.hasRead = true
	}
	if s.effort == call.Long { // a filter or the final count may scan the whole range
		return c.startRead(read)
	}
	read()
	return true, nil
}

func (s *rangeStreamJob) step(c *Call) (stepResult, error) {
	if s.chunkSent {
		s.chunkSent = false
		s.source.Sent()
	}
	if !s.hasRead {
		done, err := s.read(c)
		if !done {
			return stepPause, err
		}
	}
	chunk, err := s.chunk, s.readErr
	s.chunk = call.Chunk{}
	s.hasRead = false
	switch {
	case err == nil && s.source.Done():
		return c.send(&chunk, stepDone)
	case err == nil:
		s.chunkSent = true
		return c.send(&chunk, stepContinue)
	case err == call.ErrMemoryWait:
		return stepContinue, nil
	}
	var mustWait bool
	s.repairNeed, mustWait = s.source.Await(err)
	if mustWait {
		err = nil
	}
	return stepContinue, err
}

type snapshotJob struct {
	chunkedRead[pb.SnapshotRequest, *pb.SnapshotRequest, call.Snapshot]
}

func (s *snapshotJob) step(c *Call) (stepResult, error) {
	if ready, err := s.ready(c); !ready {
		return stepPause, err
	}
	if chunk := s.source.Next(); chunk != nil {
		return c.send(chunk, stepContinue)
	}
	var mustWait bool
	s.repairNeed, mustWait = s.source.Await()
	if mustWait {
		return stepContinue, nil
	}
	return stepDone, s.source.Err()
}

var errSnapshotPins = status.Error(codes.Aborted, "detcd: the snapshot was read too slowly: the "+
	"compacted revisions that it kept took too much of this member's space. Check the destination "+
	"and retry, or add memory, disk space or quota")

var markSnapshotEnded = mark.Staged("a client's snapshot ends, as it keeps too much compacted data")

// maybeAbort ends a snapshot that pins too much. It releases the view at once: the client may never
// take the current chunk, which does not need it.
func (s *snapshotJob) maybeAbort(c *Call) {
	if s.source != nil && s.source.Precedes(c.runtime.Member.Status().UnpinBelow) {
		markSnapshotEnded.Hit()
		s.source.Close()
		c.End(errSnapshotPins)
	}
}

func (s *snapshotJob) release(c *Call) {
	s.chunkedRead.release(c)
	if s.source != nil {
		s.source.Close()
	}
}
