package shadowsource

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/port"
)

// fake is a member of a source, whose streams a test writes.
type fake struct {
	pb.UnimplementedKVServer
	pb.UnimplementedAuthServer
	pb.UnimplementedWatchServer
	pb.UnimplementedMaintenanceServer
	url      string
	watch    func(*pb.WatchCreateRequest, pb.Watch_WatchServer) error
	snapshot func(pb.Maintenance_SnapshotServer) error
	// voter makes this a learner, which accepts that member's tokens.
	voter *fake

	mu       sync.Mutex
	password string // empty: authentication is off
	token    string
	logins   int
	leader   bool // the last call has required one
}

func (f *fake) serve(t *testing.T) *fake {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f.url = "http://" + l.Addr().String()
	s := grpc.NewServer()
	pb.RegisterKVServer(s, f)
	pb.RegisterAuthServer(s, f)
	pb.RegisterWatchServer(s, f)
	pb.RegisterMaintenanceServer(s, f)
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return f
}

// setPassword makes all tokens void. It returns how many logins there were.
func (f *fake) setPassword(word string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.password, f.token = word, ""
	return f.logins
}

func (f *fake) admit(ctx context.Context) error {
	if f.voter != nil {
		return f.voter.admit(ctx)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leader = len(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey)) > 0
	switch token := metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC); {
	case len(token) == 0 && f.password != "":
		return rpctypes.ErrGRPCUserEmpty
	case len(token) > 0 && token[0] != f.token:
		return rpctypes.ErrGRPCInvalidAuthToken
	}
	return nil
}

func (f *fake) Authenticate(_ context.Context, r *pb.AuthenticateRequest) (
	*pb.AuthenticateResponse, error) {
	if f.voter != nil {
		return nil, rpctypes.ErrGRPCNotSupportedForLearner
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch f.logins++; f.password {
	case "":
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	case r.GetPassword():
		f.token = fmt.Sprint("token", f.logins)
		return &pb.AuthenticateResponse{Token: f.token}, nil
	}
	return nil, rpctypes.ErrGRPCAuthFailed
}

func (f *fake) Range(ctx context.Context, _ *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Count: 7}, f.admit(ctx)
}

func (f *fake) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{}, f.admit(ctx)
}

func (f *fake) Watch(stream pb.Watch_WatchServer) error {
	r, err := stream.Recv()
	if err != nil {
		return err
	}
	if err := f.admit(stream.Context()); err != nil {
		return stream.Send(&pb.WatchResponse{Created: true, Canceled: true, CancelReason: err.Error()})
	}
	if err := stream.Send(&pb.WatchResponse{Created: true}); err != nil {
		return err
	}
	return f.watch(r.GetCreateRequest(), stream)
}

func (f *fake) Snapshot(_ *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	if err := f.admit(stream.Context()); err != nil {
		return err
	}
	return f.snapshot(stream)
}

// files makes temporary files, and counts those that are open.
type files struct {
	dir  string
	open atomic.Int32
}

type counted struct {
	port.File
	of *files
}

func (c counted) Close() error {
	c.of.open.Add(-1)
	return c.File.Close()
}

func (f *files) scratch() (port.File, error) {
	file, err := disk.Scratch(f.dir)
	if err != nil {
		return nil, err
	}
	f.open.Add(1)
	return counted{file, f}, nil
}

func (f *files) await(t *testing.T, n int32) {
	t.Helper()
	if !processtest.Poll(suite.Timeout(), time.Millisecond, func() bool { return f.open.Load() == n }) {
		t.Fatalf("%d files are open; want %d", f.open.Load(), n)
	}
}

// open returns a source without turns, and its files.
func open(t *testing.T, c Config) (*Source, *files) {
	t.Helper()
	f := &files{dir: t.TempDir()}
	c.Scratch, c.InTurn = f.scratch, func(do func()) { do() }
	s, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s, f
}

func writePassword(t *testing.T, dir, word string) string {
	t.Helper()
	file := filepath.Join(dir, "password")
	if err := os.WriteFile(file, []byte(word+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// wait begins something, and waits for what comes of it.
func wait[T any](begin func(done func(T, error))) (answer T, err error) {
	over := make(chan struct{})
	begin(func(a T, e error) {
		answer, err = a, e
		close(over)
	})
	<-over
	return answer, err
}

func ask(s *Source, url string, request proto.Message) (proto.Message, error) {
	return wait(func(done func(proto.Message, error)) { s.Ask(url, request, done) })
}

func snapshot(s *Source, url string) (port.SourceFile, error) {
	return wait(func(done func(port.SourceFile, error)) { s.Snapshot(url, done) })
}
