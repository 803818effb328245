package serve

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/call"
)

// RangeStream answers a range in chunks. The next one is made when the client has taken the last.
var RangeStream = &Method{Path: call.OpenRangeStream.Method, job: func() job {
	j := new(rangeStream)
	j.method = &call.OpenRangeStream
	return j
}}

// Snapshot sends a backup in pieces, as the client takes them.
var Snapshot = &Method{Path: call.OpenSnapshot.Method, job: func() job {
	j := new(snapshot)
	j.method = &call.OpenSnapshot
	return j
}}

// reading is a call that reads on after its request is through the gate.
type reading[M any, Req message[M], From any] struct {
	opening[M, Req, *From]
	from   *From
	effort call.Effort
	// damaged is the wait for a value that is damaged on this member's disk, if there is one.
	damaged call.Need
}

// ready says whether the next piece can be read now. If not, the step is to pause.
func (r *reading[M, Req, From]) ready(c *Call) (ready bool, err error) {
	if r.from == nil {
		if r.from, _, err = r.open(c); r.from == nil || err != nil {
			return false, err
		}
		r.effort = max(c.effort, call.Aside)
	}
	if r.damaged.Kind != call.Nothing {
		got, there := r.wait.await(c, r.damaged)
		if !there || got.Err != nil {
			return false, got.Err
		}
		r.damaged = call.Need{}
	}
	return !c.memory.response.Waits() && c.may(r.effort), nil
}

type rangeStream struct {
	reading[pb.RangeRequest, *pb.RangeRequest, call.RangeStream]
	sent bool // the last step has sent a chunk
}

func (s *rangeStream) step(c *Call) (next, error) {
	if s.sent {
		s.sent = false
		s.from.Sent()
	}
	if ready, err := s.ready(c); !ready {
		return pause, err
	}
	chunk, err := s.from.Read(c.carrier.Member)
	switch {
	case err == nil && s.from.Done():
		return c.send(&chunk, done)
	case err == nil:
		s.sent = true
		return c.send(&chunk, goOn)
	case err == call.ErrMemoryWait:
		return goOn, nil
	}
	var waits bool
	if s.damaged, waits = s.from.Await(err); waits {
		err = nil
	}
	return goOn, err
}

type snapshot struct {
	reading[pb.SnapshotRequest, *pb.SnapshotRequest, call.Snapshot]
}

func (s *snapshot) step(c *Call) (next, error) {
	if ready, err := s.ready(c); !ready {
		return pause, err
	}
	if piece := s.from.Next(); piece != nil {
		return c.send(piece, goOn)
	}
	var waits bool
	if s.damaged, waits = s.from.Await(); waits {
		return goOn, nil
	}
	return done, s.from.Err()
}

func (s *snapshot) release(c *Call) {
	if s.reading.release(c); s.from != nil {
		s.from.Close()
	}
}
