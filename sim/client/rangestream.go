package client

import (
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/workload"
)

// readInChunks reads a KV.RangeStream chunk by chunk, while other clients write and compact. It
// merges the chunks into a, which must equal a Range of the state at the stream's start.
func (c *Client) readInChunks(rpc *Call, r workload.Streamed, a *Answer) {
	run, l, merged := c.Run, rpc.Link, &pb.RangeResponse{}
	// pinned is the request with the revision that is read. The history records it if the stream
	// fails, as no header has then carried the revision.
	var pinned *pb.RangeRequest
	onDecided, finished := l.onDecided, l.Finished
	l.onDecided = func(o *call.Outcome, err error) {
		onDecided(o, err)
		if err != nil {
			return
		}
		if pinned = proto.CloneOf(r.RangeRequest); pinned.Revision <= 0 {
			pinned.Revision = o.View.Revision()
		}
	}
	l.onResponse = func(m proto.Message) {
		run.status.checkResponse(rpc.To, m.(*pb.RangeStreamResponse).GetRangeResponse(), 0, callStart{term: currentTerm})
	}
	l.Sent = func(m proto.Message) {
		chunk := m.(*pb.RangeStreamResponse).GetRangeResponse()
		if limit := 2*cmp.Or(run.Admitter.Limits.StreamBytes, run.Admitter.Limits.MaxRequestBytes) + 128; len(chunk.GetKvs()) > 1 && proto.Size(chunk) > limit {
			run.Failf("chunks of one range", "a chunk has %d bytes, more than %d", proto.Size(chunk), limit)
		}
		if merged.GetHeader() != nil || merged.GetCount() != 0 || merged.GetMore() {
			run.Fail(&cluster.Failure{Invariant: "chunks of one range", Message: "a chunk that is not the last has a header or a count"})
		}
		rpc.sendMessage(m)
		proto.Merge(merged, chunk)
		if chunk.GetHeader() == nil {
			run.Counts.Chunks++
			l.StallFor(c.Rand.Duration(0, 2*c.Delay()))
		}
	}
	l.Finished = func(err error) {
		a.Response = merged
		if err != nil && pinned != nil {
			*a = Answer{Certain: true, index: appliedIndex(rpc.To.Process.Member), request: pinned}
			// Permissions were checked at the stream's start, and may have changed since.
			if on, revision := authState(rpc.To.Process); on {
				a.caller = &model.Caller{User: RootUser, Revision: revision}
			}
			if run.checkValueError(rpc.To, err) || isMemoryError(err) {
				a.index = 0 // independent of the state
			}
		}
		finished(err)
	}
}

func authState(p *cluster.Process) (enabled bool, revision uint64) {
	v := p.Member.AcquireView()
	defer v.Release()
	return v.Auth()
}
