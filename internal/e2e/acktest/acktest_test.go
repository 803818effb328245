package acktest

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

func TestCheck_ADocumentedLossExcusesOnlyAMissingKey(t *testing.T) {
	stored := []*mvccpb.KeyValue{{Key: []byte("k"), Value: []byte("v"), ModRevision: 2, Lease: 7}}
	for w, lost := range map[Write]bool{
		{Key: "k", Value: "v"}:                        false,
		{Key: "k", Value: "v", Revision: 2, Lease: 7}: false,
		{Key: "k", Value: "v", Revision: 3, Lease: 7}: true,
		{Key: "k", Value: "v", Revision: 2}:           true,
		{Key: "k", Value: "other"}:                    true,
		{Key: "missing"}:                              true,
	} {
		var l Ledger
		l.Add(w)
		if err := Check(l.Writes(), stored); errors.Is(err, ErrLost) != lost {
			t.Errorf("%+v: %v", w, err)
		}
		l.MayLose(func(Write) bool { return true })
		if err := Check(l.Writes(), stored); errors.Is(err, ErrLost) != (lost && w.Key == "k") {
			t.Errorf("%+v, which may be lost: %v", w, err)
		}
	}
}
