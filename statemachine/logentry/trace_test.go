package logentry

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
)

// A batch belongs to the trace of its first traced request. The requests keep no trace ID, and
// their callers are preserved.
func TestTrace_GoesFromTheRequestToTheProposal(t *testing.T) {
	who := Caller{User: "app", AuthRevision: 3}
	short := TraceID{15: 7} // as of systems whose ids have half the length
	requests := []*pb.InternalRaftRequest{
		{Put: &pb.PutRequest{Key: []byte("a")}},
		{Put: &pb.PutRequest{Key: []byte("b")}},
		{Put: &pb.PutRequest{Key: []byte("c")}},
	}
	who.Sign(requests[1])
	short.Attach(requests[1])
	TraceID{1, 2, 3}.Attach(requests[2])
	TraceID{}.Attach(requests[0])
	e := NewBatch(Origin{Proposer: 1, Incarnation: 300, Sequence: 1 << 40}, requests)
	if e.Trace != short || len(e.Callers) != 2 ||
		e.Callers[1] != (CallerRun{Requests: 1, Caller: who}) {
		t.Errorf("the proposal has trace %v, callers %v", e.Trace, e.Callers)
	}
	for i, r := range requests {
		if r.Header != nil || r.ID != 0 {
			t.Errorf("request %d: %v", i, r)
		}
	}
	data := e.Encode(format.Newest)
	if got := TraceOf(data); got != short {
		t.Errorf("read from the entry: %v", got)
	}
	if d, err := Decode(data, format.Newest); err != nil || d.Trace != short {
		t.Errorf("decoded: %v, error %v", d, err)
	}
	for _, other := range [][]byte{nil, {byte(format.Newest)}, data[:8], e.Encode(format.Batches),
		NewBatch(Origin{}, requests).Encode(format.Newest)} {
		if got := TraceOf(other); got != (TraceID{}) {
			t.Errorf("the trace of %x is %v", other, got)
		}
	}
}
