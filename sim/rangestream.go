package sim

import (
	"cmp"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/workload"
)

// readInChunks has the client read a KV.RangeStream chunk by chunk, while others write and compact.
// The history has the range, and in a the chunks put together. They have to be what Range answers
// of the state at the beginning.
func (c *client) readInChunks(e *errand, r workload.Streamed, a *answer) {
	run, l, all := c.run, e.link, &pb.RangeResponse{}
	// pinned is the request with the revision that is read. Where the stream ends with an error, the
	// history has this request: no header has told the client the revision.
	var pinned *pb.RangeRequest
	decided, finished := l.decided, l.finished
	l.decided = func(o *call.Outcome, err error) {
		if decided(o, err); err != nil {
			return
		}
		if pinned = proto.CloneOf(r.RangeRequest); pinned.Revision <= 0 {
			pinned.Revision = o.View.Revision()
		}
	}
	l.made = func(m proto.Message) {
		run.figures.said(e.to, m.(*pb.RangeStreamResponse).GetRangeResponse(), 0, outset{term: termOfAnswer})
	}
	l.sent = func(m proto.Message) {
		part := m.(*pb.RangeStreamResponse).GetRangeResponse()
		if most := 2*cmp.Or(run.gate.Limits.StreamBytes, run.gate.Limits.MaxRequestBytes) + 128; len(part.GetKvs()) > 1 && proto.Size(part) > most {
			run.fail(&Failure{Promise: "chunks of one range", Story: fmt.Sprintf("a chunk has %d bytes, more than %d", proto.Size(part), most)})
		}
		if all.GetHeader() != nil || all.GetCount() != 0 || all.GetMore() {
			run.fail(&Failure{Promise: "chunks of one range", Story: "a chunk that is not the last has a header or a count"})
		}
		e.part(m)
		if proto.Merge(all, part); part.GetHeader() == nil {
			run.counts.Chunks++
			l.stallFor(c.chance.Duration(0, 2*c.delay()))
		}
	}
	l.finished = func(err error) {
		if a.response = all; err != nil && pinned != nil {
			*a = answer{certain: true, index: appliedBy(e.to.now.member), asked: pinned}
			if run.isUnread(e.to, err) {
				a.index = 0 // the answer says nothing of the state
			}
		}
		finished(err)
	}
}
