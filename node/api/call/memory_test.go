package call_test

import (
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
)

// bounded is a call.Reserver that has so many bytes.
type bounded int64

func (bounded) Release() {}

func (b bounded) Reserve(bytes int64, _ bool) error {
	if bytes > int64(b) {
		return call.ErrMemory
	}
	return nil
}

// within makes a call at the first member, with bounded memory.
func within[Req, Resp any](c *fakeCluster, memory bounded, u *call.Unary[Req, Resp], r Req) error {
	var p call.Pending[Req, Resp]
	defer p.Release()
	p.ReserveFrom(memory)
	p.Begin(&call.Admitter{Limits: call.DefaultLimits()}, c.members[0], call.Caller{}, u, r)
	for need := p.Next(); need.Kind != call.Finished; need = p.Next() {
		var result call.Result
		if need.Kind != call.Work {
			call.NewSubmitter(func(r call.Result) { result = r }).Submit(c.members[0], need)
			c.settle()
		}
		p.Resume(result)
	}
	_, _, err := p.Response()
	return err
}

func TestMemory_LargeReadsAreRefusedWhereThereIsNone(t *testing.T) {
	c := newCluster(t, 1)
	c.append(putKey("a", string(make([]byte, 1000))))
	c.append(putKey("b", string(make([]byte, 1000))))
	c.settle()
	read := func(memory bounded, end string) error {
		r := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte(end), Serializable: true}
		return within(c, memory, &call.Range, r)
	}
	if err := read(3000, "z"); err != nil {
		t.Errorf("a large read where there is room: error %v", err)
	}
	if err := read(1500, "z"); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a large read where there is none: error %v", err)
	}
	if err := read(1500, ""); err != nil {
		t.Errorf("a small read where there is no room for a large one: error %v", err)
	}
}

// What would take more memory than there is, is refused before it has any effect.
func TestMemory_LargeAnswersOfTransactionsAndDeletesAreRefused(t *testing.T) {
	c := newCluster(t, 1)
	for _, key := range []string{"a", "b", "c"} {
		c.append(putKey(key, string(make([]byte, 1000))))
	}
	c.settle()
	left := bounded(5000) // a message counts twice, as it is also encoded
	get := func(r *pb.RangeRequest) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	}
	put := func(r *pb.PutRequest) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	}
	txn := func(ops ...*pb.RequestOp) error {
		return within(c, left, &call.Txn, &pb.TxnRequest{Success: ops})
	}
	remove := func(prev bool) error {
		r := &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("d"), PrevKv: prev}
		return within(c, left, &call.DeleteRange, r)
	}
	keep := func(key string) *pb.RequestOp { return put(&pb.PutRequest{Key: []byte(key), IgnoreValue: true}) }
	all, write := get(&pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("d")}), put(&pb.PutRequest{Key: []byte("x")})
	revision := func() int64 {
		v := c.members[0].AcquireView()
		defer v.Release()
		return v.Revision()
	}
	for i, err := range []error{remove(true), txn(all), txn(write, all), txn(keep("a"), keep("b"), keep("c"))} {
		if !errors.Is(err, call.ErrMemory) || revision() != 4 {
			t.Errorf("request %d: error %v", i, err)
		}
	}
	first := get(&pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("d"), Limit: 1,
		SortTarget: pb.RangeRequest_VALUE, SortOrder: pb.RangeRequest_DESCEND})
	keys := get(&pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("d"), KeysOnly: true})
	left = 3000
	one := func(key string) *pb.RequestOp { return get(&pb.RangeRequest{Key: []byte(key)}) }
	if err := txn(write, one("a"), one("b")); !errors.Is(err, call.ErrMemory) || revision() != 4 {
		t.Errorf("a write with two single keys: error %v", err)
	}
	if err := errors.Join(txn(first), txn(write, keys), txn(keep("a")), remove(false)); err != nil {
		t.Errorf("small answers: error %v", err)
	}
}

func TestRoom_WhereThereIsNoneOnlyPutsAreRefused(t *testing.T) {
	c := newCluster(t, 1)
	c.append(putKey("a", "1"))
	c.settle()
	m, g := c.members[0], &call.Admitter{Limits: call.DefaultLimits()}
	m.short = true
	before := len(c.log)
	put := unaryAt(&call.Put, &pb.PutRequest{Key: []byte("b")})
	for what, err := range map[string]error{
		"a put":   put(g, m, call.Caller{}),
		"a lease": unaryAt(&call.LeaseGrant, &pb.LeaseGrantRequest{TTL: 60})(g, m, call.Caller{}),
	} {
		if err != rpctypes.ErrGRPCNoSpace {
			t.Errorf("%s: error %v", what, err)
		}
	}
	if len(c.log) != before {
		t.Errorf("what is refused takes room in the log: %v", c.log[before:])
	}
	for what, err := range map[string]error{
		"a deletion":   unaryAt(&call.DeleteRange, &pb.DeleteRangeRequest{Key: []byte("a")})(g, m, call.Caller{}),
		"a compaction": unaryAt(&call.Compact, &pb.CompactionRequest{Revision: 2})(g, m, call.Caller{}),
		"a read":       unaryAt(&call.Range, &pb.RangeRequest{Key: []byte("a")})(g, m, call.Caller{}),
		"an alarm's end": unaryAt(&call.Alarm, &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, Alarm: pb.AlarmType_NOSPACE,
			MemberID: uint64(m.id)})(g, m, call.Caller{}),
	} {
		if err != nil {
			t.Errorf("%s: error %v", what, err)
		}
	}
	m.short = false
	if err := put(g, m, call.Caller{}); err != nil {
		t.Errorf("a put where there is room again: error %v", err)
	}
}

// A write waits for a read before it is weighed. Whatever ends that wait, the write has had no
// effect, and its client is to know that.
func TestMemory_AWriteThatWasNotWeighedCanBeMadeAgain(t *testing.T) {
	c, g := newCluster(t, 1), &call.Admitter{Limits: call.DefaultLimits()}
	for read, want := range map[error]error{core.ErrStopped: core.ErrNotProposable, rpctypes.ErrGRPCTimeout: core.ErrNotProposed} {
		var p call.Pending[*pb.DeleteRangeRequest, *pb.DeleteRangeResponse]
		r := &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("z"), PrevKv: true}
		p.ReserveFrom(bounded(1000))
		if p.Begin(g, c.members[0], call.Caller{}, &call.DeleteRange, r); p.Next().Kind != call.Linearize {
			t.Fatalf("it needs %v", p.Next().Kind)
		}
		p.Resume(call.Result{Err: read})
		if _, _, err := p.Response(); err != want {
			t.Errorf("after %v: %v, want %v", read, err, want)
		}
	}
}
