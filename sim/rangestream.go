package sim

import (
	"cmp"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/workload"
)

// chunked is one KV.RangeStream, as its client reads it: chunk by chunk, while others write and compact. The history has the range and the chunks put together. They have
// to be what Range answers of the state at the beginning.
type chunked struct {
	client *client
	errand *errand
	stream *call.RangeStream
	all    *pb.RangeResponse
	answer answer // as of the first chunk
	// pinned is the request with the revision that is read. Where the stream ends with an error, the history has this request: no header has told the client the revision.
	pinned *pb.RangeRequest
	done   func(answer)
}

// readStream has a member begin a stream, in a turn.
func (c *client) readStream(e *errand, m *node.Member, d door, r workload.Streamed, done func(answer)) {
	s := &chunked{client: c, errand: e, all: &pb.RangeResponse{}, pinned: proto.CloneOf(r.RangeRequest), done: done}
	serve(m, d, &call.OpenRangeStream, r.RangeRequest, func(stream *call.RangeStream) proto.Message {
		s.stream = stream
		return s.all
	}, true, func(a answer) {
		if s.answer = a; a.err != nil {
			done(a)
			return
		}
		s.read(m)
	})
}

// read takes the next chunk from the member, in a turn.
func (s *chunked) read(m *node.Member) {
	run := s.client.run
	v := m.AcquireView()
	index, _ := v.Applied()
	if s.pinned.Revision <= 0 {
		s.pinned.Revision = v.Revision()
	}
	v.Release()
	chunk, err := s.stream.Read(m)
	if err != nil {
		if need, waits := s.stream.Await(err); waits {
			m.AwaitValue(need.Value, func() { s.errand.goOn(0, func() { s.read(m) }) })
			return
		}
		if run.isUnread(m, err) {
			index = 0 // as in serve: the answer says nothing of the state
		}
		s.done(answer{err: err, certain: true, index: index, asked: s.pinned})
		return
	}
	var told pb.RangeStreamResponse
	if err := proto.Unmarshal(chunk.Append(nil, m.Status()), &told); err != nil {
		run.fail(&Failure{Promise: "chunks of one range", Story: "a chunk can't be read: " + err.Error()})
		return
	}
	part, last := told.GetRangeResponse(), s.stream.Done()
	if most := 2*cmp.Or(run.gate.Limits.StreamBytes, run.gate.Limits.MaxRequestBytes) + 128; len(part.GetKvs()) > 1 && proto.Size(part) > most {
		run.fail(&Failure{Promise: "chunks of one range", Story: fmt.Sprintf("a chunk has %d bytes, more than %d", proto.Size(part), most)})
	}
	if !last && (part.GetHeader() != nil || part.GetCount() != 0 || part.GetMore()) {
		run.fail(&Failure{Promise: "chunks of one range", Story: "a chunk that is not the last has a header or a count"})
	}
	s.errand.part(&told)
	proto.Merge(s.all, part)
	if last {
		s.done(s.answer)
		return
	}
	run.counts.Chunks++
	s.errand.goOn(s.client.chance.Duration(0, 2*s.client.delay()), func() { s.read(m) })
}
