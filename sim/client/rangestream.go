package client

import (
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/workload"
)

// readInChunks has the client read a KV.RangeStream chunk by chunk, while others write and compact.
// The history has the range, and in a the chunks put together. They have to be what Range answers
// of the state at the beginning.
func (c *Client) readInChunks(e *Call, r workload.Streamed, a *Answer) {
	run, l, all := c.Run, e.Link, &pb.RangeResponse{}
	// pinned is the request with the revision that is read. Where the stream ends with an error, the
	// history has this request: no header has told the client the revision.
	var pinned *pb.RangeRequest
	decided, finished := l.decided, l.Finished
	l.decided = func(o *call.Outcome, err error) {
		if decided(o, err); err != nil {
			return
		}
		if pinned = proto.CloneOf(r.RangeRequest); pinned.Revision <= 0 {
			pinned.Revision = o.View.Revision()
		}
	}
	l.made = func(m proto.Message) {
		run.figures.said(e.To, m.(*pb.RangeStreamResponse).GetRangeResponse(), 0, outset{term: termOfAnswer})
	}
	l.Sent = func(m proto.Message) {
		part := m.(*pb.RangeStreamResponse).GetRangeResponse()
		if most := 2*cmp.Or(run.Gate.Limits.StreamBytes, run.Gate.Limits.MaxRequestBytes) + 128; len(part.GetKvs()) > 1 && proto.Size(part) > most {
			run.Failf("chunks of one range", "a chunk has %d bytes, more than %d", proto.Size(part), most)
		}
		if all.GetHeader() != nil || all.GetCount() != 0 || all.GetMore() {
			run.Fail(&cluster.Failure{Promise: "chunks of one range", Story: "a chunk that is not the last has a header or a count"})
		}
		e.part(m)
		if proto.Merge(all, part); part.GetHeader() == nil {
			run.Counts.Chunks++
			l.StallFor(c.Chance.Duration(0, 2*c.Delay()))
		}
	}
	l.Finished = func(err error) {
		if a.Response = all; err != nil && pinned != nil {
			*a = Answer{Certain: true, index: appliedBy(e.To.Process.Member), asked: pinned}
			// Permissions were checked at the stream's start, and may have changed since.
			if on, revision := authOf(e.To.Process); on {
				a.by = &model.Caller{User: RootUser, Revision: revision}
			}
			if run.isUnread(e.To, err) || lacksMemory(err) {
				a.index = 0 // the answer says nothing of the state
			}
		}
		finished(err)
	}
}

func authOf(p *cluster.Process) (enabled bool, revision uint64) {
	v := p.Member.AcquireView()
	defer v.Release()
	return v.Auth()
}
