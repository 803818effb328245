package etcddir

import (
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// For each /health, etcd 3.4 logs a QGET of the API v2. Its empty value has the number of a put.
func TestOpen_AHealthCheckIsNoPut(t *testing.T) {
	dir := written(t)
	_, before := read(t, dir)
	w := openedByEtcd(t, dir)
	e := &raftpb.Entry{Index: new(uint64(4)), Term: new(uint64(2)),
		Data: []byte("\x08\x01\x12\x04QGET\x1a\x00\x22\x00\x28\x00\x32\x00\x38\x00")}
	if err := errors.Join(w.Save(&raftpb.HardState{}, []*raftpb.Entry{e}), w.Close()); err != nil {
		t.Fatal(err)
	}
	if _, after := read(t, dir); after.Revision() != before.Revision() {
		t.Errorf("the revision is %d, and was %d", after.Revision(), before.Revision())
	}
}

func TestTail_RefusesWhatOnlyEtcdCanTell(t *testing.T) {
	encoded := func(r *pb.InternalRaftRequest) []byte {
		data, err := proto.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	txn := func(ops ...*pb.RequestOp) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: ops}}
	}
	plain := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put("k", "v").Put}}
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn(plain).Txn}}
	full := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE}
	log := newReplayer(begun(t), 7)
	for i, step := range []struct {
		entry   []byte
		refusal string
	}{
		{encoded(put("k", "v"))[:4], "can't be read"},
		{encoded(put("", "v")), "without a key"},
		{encoded(txn(nested)), ""},
		{encoded(&pb.InternalRaftRequest{Alarm: full}), ""},
		{encoded(txn(plain, nested)), ""}, // no version takes it
		{encoded(txn(nested)), "some etcd versions"},
	} {
		err := log.apply(&raftpb.Entry{Data: step.entry})
		if (err == nil) != (step.refusal == "") ||
			err != nil && !strings.Contains(err.Error(), step.refusal) {
			t.Errorf("step %d: error %v, want %q", i, err, step.refusal)
		}
	}
}

// Only puts cost space, in all versions.
func TestTail_TakesANestedDeletionWithoutSpace(t *testing.T) {
	inner := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{
		RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte("k")}}}}}
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: inner}}
	log := newReplayer(begun(t), 7)
	for _, r := range []*pb.InternalRaftRequest{
		{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE}},
		{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{nested}}},
	} {
		data, err := proto.Marshal(r)
		if err = errors.Join(err, log.apply(&raftpb.Entry{Data: data})); err != nil {
			t.Error(err)
		}
	}
}
