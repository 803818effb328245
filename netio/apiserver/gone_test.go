package apiserver

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
)

// Clients may make requests and reset them at once. What nobody waits for any more must not take the time of others.

// Nor is such a request a reason to say that an alarm is raised: none is.
func TestAPIServer_ARequestOfAStreamThatIsGoneIsNotBegun(t *testing.T) {
	b := apitest.NewSingle()
	b.Put("k", "v")
	core, logged := observer.New(zap.InfoLevel)
	all := linesTo(t, b, func(c *Config) { c.Limits.QuotaBytes, c.Logger = 1, zap.New(core) })
	b.OnLinearize = func() { t.Error("a read was begun") }
	before := b.Status().Applied
	for _, path := range []string{pb.KV_Range_FullMethodName, pb.KV_Put_FullMethodName} {
		err := all.call(&line{ended: call.ErrClientGone}, path, said(t, &pb.PutRequest{Key: []byte("a")}))
		if status.Code(err) != codes.Canceled {
			t.Errorf("%s: error %v", path, err)
		}
	}
	if b.Status().Applied != before || logged.Len() > 0 {
		t.Errorf("applied %d after %d, logged %v", b.Status().Applied, before, logged.All())
	}
}

func TestAPIServer_AViewIsNotReadForAStreamThatIsGone(t *testing.T) {
	b := apitest.NewSingle()
	all, l := linesTo(t, b, nil), new(line)
	b.OnLinearize = func() { l.ended = call.ErrClientGone }
	err := all.call(l, pb.KV_Range_FullMethodName, said(t, &pb.RangeRequest{Key: []byte("a")}))
	if status.Code(err) != codes.Canceled || all.answers > 0 {
		t.Errorf("error %v, %d answers", err, all.answers)
	}
	b.InTurn(func() {
		if n, _ := b.Machine.PinnedViews(); n != 0 {
			t.Errorf("%d views are still held", n)
		}
	})
}
