package driver

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	calls "github.com/detcd/detcd/node/api/call"
)

func TestLoad_CountsKindsAndSizes(t *testing.T) {
	put := &pb.PutRequest{Key: []byte("key"), Value: []byte("value")}
	puts := []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}}
	inner := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: puts}}}
	txn := &pb.TxnRequest{Success: []*pb.RequestOp{inner}, Failure: puts}
	var together *call
	for _, need := range []calls.Need{
		{Kind: calls.Propose, Request: &pb.InternalRaftRequest{Put: put}},
		{Kind: calls.Propose, Request: &pb.InternalRaftRequest{Txn: txn}},
		{Kind: calls.Linearize}, {Kind: calls.Renew},
	} {
		together = &call{need: need, nextInGroup: together}
	}
	items := []item{
		{kind: itemCall, call: together}, {kind: itemMessage, payload: []byte("hello")}, {kind: itemFunc},
	}
	var got Load
	allocations := testing.AllocsPerRun(10, func() { got = loadOf(items) })
	want := Load{Writes: 2, WriteBytes: 24, Reads: 1, Messages: 1, MessageBytes: 5, Other: 2}
	if got != want || allocations != 0 {
		t.Errorf("%+v with %v allocations, want %+v with none", got, allocations, want)
	}
}

// messageTurns tells of the turns that begin with messages.
type messageTurns chan Load

func (m messageTurns) TurnBegins(_ time.Time, _ time.Duration, l Load) {
	if l.Messages > 0 {
		m <- l
	}
}

func (messageTurns) TurnEnded(time.Duration, int, *node.Status) {}

// So it is known what a turn has that never ends.
func TestObserver_IsToldBeforeTheMember(t *testing.T) {
	f, begun, told := newFake(t), make(messageTurns, 1), make(chan int)
	f.onReceive = func([]byte) { told <- len(begun) }
	d := f.start(Options{Observer: begun})
	go d.Receive(2, []byte("hello"))
	if n := <-told; n != 1 {
		t.Fatal("the member has a message that the observer was not told of")
	}
	if l := <-begun; l.MessageBytes != 5 {
		t.Errorf("the observer is told %+v", l)
	}
}
