package protocol

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/embed"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// eachKind gives a test a connection of each kind, which has made no call yet.
func eachKind(t *testing.T, test func(*testing.T, *Conn)) {
	m := must(embed.Start(t.Context(),
		embed.Config{Temporary: true, ClientURLs: []string{"http://127.0.0.1:0"}}))
	defer m.Close()
	for kind := range WebSocket + 1 {
		t.Run(kind.String(), func(t *testing.T) {
			conn := must(Dial(kind, Target{Address: m.Endpoints()[0]}))
			defer conn.Close()
			test(t, conn)
		})
	}
}

// watch returns once the member has created the watch.
func watch(t *testing.T, conn *Conn, key []byte) pb.Watch_WatchClient {
	stream := must(pb.NewWatchClient(conn).Watch(t.Context()))
	err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: key}}})
	if err != nil {
		t.Fatal(err)
	}
	if m, err := stream.Recv(); !m.GetCreated() {
		t.Fatalf("the watch is not created: %v, %v", m, err)
	}
	return stream
}

// A way that only fails would look like a storm to the judges, and nobody would miss it.
func TestConn_CarriesCallsStreamsAndErrors(t *testing.T) {
	eachKind(t, func(t *testing.T, conn *Conn) {
		const value = "no text: \x00\xff\n"
		ctx, kv, key := t.Context(), pb.NewKVClient(conn), []byte(t.Name())
		stream := watch(t, conn, key)
		if _, err := kv.Put(ctx, &pb.PutRequest{Key: key, Value: []byte(value)}); err != nil {
			t.Fatal(err)
		}
		got, err := kv.Range(ctx, &pb.RangeRequest{Key: key})
		if len(got.GetKvs()) != 1 || string(got.Kvs[0].Value) != value {
			t.Errorf("a get gives %v, %v", got, err)
		}
		m, err := stream.Recv()
		if len(m.GetEvents()) != 1 || string(m.Events[0].Kv.Value) != value {
			t.Errorf("the watch gives %v, %v", m, err)
		}
		_, err = kv.Put(ctx, &pb.PutRequest{Key: key, Lease: 1})
		if s := status.Convert(err); s.Code() != codes.NotFound ||
			s.Message() != "etcdserver: requested lease not found" {
			t.Errorf("a put with an unknown lease gives %v", err)
		}
	})
}

// A slow machine can only make the answer later, so it can't fail this.
func TestConn_StallReadsNothingForAWhile(t *testing.T) {
	eachKind(t, func(t *testing.T, conn *Conn) {
		const stall = 100 * time.Millisecond
		began := time.Now()
		conn.Stall(stall)
		// etcd's client connects at once, and a read that has begun is not held back.
		for range 3 {
			must(pb.NewKVClient(conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("k")}))
		}
		if time.Since(began) < stall {
			t.Error("answers were read during the stall")
		}
	})
}

// Close must not wait for a stall: a client that is gone never reads what waits for it.
func TestConn_CloseEndsStreams(t *testing.T) {
	eachKind(t, func(t *testing.T, conn *Conn) {
		stream := watch(t, conn, []byte("k"))
		conn.Stall(time.Hour)
		conn.Close()
		if m, err := stream.Recv(); err == nil {
			t.Errorf("after Close the watch gives %v", m)
		}
	})
}

func TestStream_DoesNotEndWellWithoutAnAnswer(t *testing.T) {
	dies := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler)
	}))
	defer dies.Close()
	conn := must(Dial(JSON, Target{Address: dies.Listener.Addr().String()}))
	defer conn.Close()
	stream := must(pb.NewMaintenanceClient(conn).Snapshot(t.Context(), &pb.SnapshotRequest{}))
	if _, err := stream.Recv(); err == nil || err == io.EOF {
		t.Errorf("the stream gives %v", err)
	}
}

// The member asks for a login here, so a call that passes has carried its token.
func TestLogin_WorksWithEveryProtocol(t *testing.T) {
	root, enabled := NewLogin("root", "secret"), false
	eachKind(t, func(t *testing.T, conn *Conn) {
		ctx := t.Context()
		if auth := pb.NewAuthClient(conn); !enabled {
			must(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "root", Password: "secret"}))
			must(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))
			must(auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
			enabled = true
		}
		put := &pb.PutRequest{Key: []byte("k")}
		if _, err := pb.NewKVClient(conn).Put(ctx, put); err == nil {
			t.Fatal("a put without a login is taken")
		}
		conn = must(Dial(conn.Kind, Target{Address: conn.Address, Login: root}))
		defer conn.Close()
		must(pb.NewKVClient(conn).Put(ctx, put))
		stream := watch(t, conn, put.Key)
		must(pb.NewKVClient(conn).Put(ctx, put))
		if m, err := stream.Recv(); len(m.GetEvents()) != 1 {
			t.Errorf("the watch gives %v, %v", m, err)
		}
	})
}
