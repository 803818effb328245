package apiserver

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
)

func TestErrors_OfCanceledCalls(t *testing.T) {
	b := apitest.NewSingle()
	b.Stuck = make(chan struct{})
	defer close(b.Stuck)
	// The server's own answer is not seen by a client whose deadline has passed.
	all := linesTo(t, b, nil)
	impatient := func(path string, why error) error {
		l := new(line)
		all.begin(l, path, said(t, &pb.PutRequest{Key: []byte("k")}))
		return l.end(why)
	}
	put := func(why error) error { return impatient(pb.KV_Put_FullMethodName, why) }
	read := func(why error) error { return impatient(pb.KV_Range_FullMethodName, why) }
	ended, late := call.ErrClientGone, call.ErrClientDeadline
	for _, c := range []struct {
		name      string
		got, want error
	}{
		{"put, cancelled", put(ended), rpctypes.ErrGRPCCanceled},
		{"put, too late", put(late), rpctypes.ErrGRPCTimeout},
		{"range, cancelled", read(ended), status.Error(codes.Canceled, "context canceled")},
		{"range, too late", read(late), status.Error(codes.DeadlineExceeded, "context deadline exceeded")},
	} {
		if c.got == nil || c.got.Error() != c.want.Error() {
			t.Errorf("%s: %v, want %v", c.name, c.got, c.want)
		}
	}
}
