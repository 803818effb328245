package server

import (
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/logentry"
)

// The transaction is as deep as protobuf reads it from a client. In the log it is one level deeper.
func TestServer_OutlivesTheDeepestTransaction(t *testing.T) {
	txn := &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("k")}}}
	for range logentry.MaxTxnDepth {
		inner := &pb.RequestOp_RequestTxn{RequestTxn: txn}
		txn = &pb.TxnRequest{Success: []*pb.RequestOp{{Request: inner}}}
	}
	put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("k")}}
	txn.Success = append(txn.Success, &pb.RequestOp{Request: put})

	c := loopback(t)
	c.MaxTxnOps = 10000
	s := start(t, c)
	_, err := pb.NewKVClient(dial(t, s).ActiveConnection()).Txn(bounded(t), txn)
	if !errors.Is(err, logentry.ErrTxnTooDeep) {
		t.Errorf("a client is told: %v", err)
	}

	// The admitter of an older build lets it into the log.
	if _, err := s.instance().driver.Propose(bounded(t),
		&pb.InternalRaftRequest{Txn: txn}); err != nil {
		t.Fatal(err)
	}
	stop(t, s)
	got, err := dial(t, start(t, c)).Get(bounded(t), "k")
	if err != nil || len(got.Kvs) != 1 || got.Kvs[0].Version != 1 {
		t.Errorf("after a restart: %v, error %v", got, err)
	}
}
