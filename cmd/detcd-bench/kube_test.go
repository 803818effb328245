package main

import (
	"context"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Txn is that of an API server: a put on the revision that was read.
func (f *fakeServer) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	put := r.Success[0].GetRequestPut()
	f.mu.Lock()
	at, header := f.written[string(put.Key)], f.header()
	f.mu.Unlock()
	if r.Compare[0].GetModRevision() != at {
		return &pb.TxnResponse{Header: header}, nil
	}
	answer, err := f.Put(ctx, put)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.written == nil {
		f.written = map[string]int64{}
	}
	f.written[string(put.Key)] = answer.Header.Revision
	return &pb.TxnResponse{Header: answer.Header, Succeeded: true}, nil
}

func fakeKube(t *testing.T) (*fakeServer, *kubeClient) {
	f := &fakeServer{}
	c := &cluster{addrs: []string{serveFake(t, f)}}
	k, err := dialKube(t.Context(), c, &kubeStore{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.close)
	return f, k
}

func TestKubeClient_WritesWhatNodesWrite(t *testing.T) {
	f, k := fakeKube(t)
	for kind, n := range [...]int{kubeLease: 1200, kubeNode: 30, kubePod: 60} {
		if err := k.create(t.Context(), kubeKind(kind), 0, n); err != nil {
			t.Fatal(err)
		}
	}
	const total = 3 * writesPerSecond
	before := len(f.written)
	var took histogram
	if n, err := k.sendHeartbeats(t.Context(), 3000, time.Second, false, &took); err != nil || n != total {
		t.Fatal(n, err)
	}
	kinds := map[string]int{}
	for key, at := range f.written {
		for kind := range kubeKinds {
			if strings.HasPrefix(key, kind.prefix()) && at > int64(before)+1 {
				kinds[kind.prefix()]++
			}
		}
	}
	if kinds[kubeLease.prefix()] < total*8/10 || kinds[kubeEvent.prefix()] != 3 {
		t.Errorf("%v", kinds)
	}
}

func TestKubeClient_NoticesThatSomebodyElseWrote(t *testing.T) {
	f, k := fakeKube(t)
	if err := k.create(t.Context(), kubeLease, 0, 1); err != nil {
		t.Fatal(err)
	}
	f.mu.Lock()
	f.written[string(kubeLease.key(0))]++
	f.mu.Unlock()
	if err := k.write(t.Context(), 0, kubeLease, 0); err == nil || !strings.Contains(err.Error(), "modified by another client") {
		t.Error(err)
	}
}
