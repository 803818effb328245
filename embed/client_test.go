package embed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
)

func startClient(t *testing.T) *clientv3.Client {
	m := start(t, Config{Temporary: true, Adjust: func(c *config.Member) {
		c.UnsafeNoFsync = true
		c.BcryptCost = 4
	}})
	return m.Client()
}

func TestClient_NeedsNoConnection(t *testing.T) {
	c, ctx := startClient(t), t.Context()
	session, err := concurrency.NewSession(c)
	must(t, err)
	mutex := concurrency.NewMutex(session, "lock")
	must(t, mutex.Lock(ctx), mutex.Unlock(ctx))
	watch := c.Watch(ctx, "lock", clientv3.WithPrefix(), clientv3.WithRev(1))
	if r := <-watch; len(r.Events) == 0 {
		t.Error("the watch has no events")
	}
	_, errRenew := c.KeepAliveOnce(ctx, session.Lease())
	_, errMembers := c.MemberList(ctx)
	_, errAlarms := c.AlarmList(ctx)
	_, errUsers := c.UserList(ctx)
	snapshot, err := c.Snapshot(ctx)
	must(t, errRenew, errMembers, errAlarms, errUsers, err)
	_, err = io.Copy(io.Discard, snapshot)
	must(t, err, snapshot.Close(), session.Close())
	if state := c.ActiveConnection().GetState(); state != connectivity.Idle {
		t.Errorf("the connection is %v", state)
	}

	// These do need one.
	_, errStatus := c.Status(ctx, c.Endpoints()[0])
	reflection := reflectionpb.NewServerReflectionClient(c.ActiveConnection())
	services, err := reflection.ServerReflectionInfo(ctx)
	must(t, errStatus, err)
	must(t, services.Send(&reflectionpb.ServerReflectionRequest{
		MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{},
	}))
	_, err = services.Recv()
	must(t, err)
}

func TestClient_AnswersAsAConnection(t *testing.T) {
	c, ctx := startClient(t), t.Context()
	connection, err := c.Dial(c.Endpoints()[0])
	must(t, err)
	defer connection.Close()
	for i := range 300 { // a list in chunks, and values in files
		_, err := c.Put(ctx, fmt.Sprint("k", i), strings.Repeat("v", 20*i))
		must(t, err)
	}
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	expired, cancel := context.WithTimeout(ctx, -1)
	defer cancel()
	list := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	put := func(bytes int) *pb.PutRequest {
		return &pb.PutRequest{Key: []byte("big"), Value: make([]byte, bytes)}
	}
	const get, write = pb.KV_Range_FullMethodName, pb.KV_Put_FullMethodName
	none := grpc.WaitForReady(true)
	for name, call := range map[string]struct {
		ctx           context.Context
		path          string
		request, resp proto.Message
		option        grpc.CallOption
	}{
		"list": {ctx, get, list, &pb.RangeResponse{}, none},
		"health": {ctx, healthpb.Health_Check_FullMethodName,
			&healthpb.HealthCheckRequest{}, &healthpb.HealthCheckResponse{}, none},
		"no key":         {ctx, get, &pb.RangeRequest{}, &pb.RangeResponse{}, none},
		"no such method": {ctx, get + "s", list, &pb.RangeResponse{}, none},
		"canceled":       {canceled, get, list, &pb.RangeResponse{}, none},
		"expired":        {expired, get, list, &pb.RangeResponse{}, none},
		"bad metadata": {metadata.AppendToOutgoingContext(ctx, "a", "\n"), get,
			list, &pb.RangeResponse{}, none},
		"invalid UTF-8": {ctx, pb.Auth_RoleGet_FullMethodName,
			&pb.AuthRoleGetRequest{Role: "\xff"}, &pb.AuthRoleGetResponse{}, none},
		"request limit":   {ctx, write, put(1600 << 10), &pb.PutResponse{}, none},
		"server's limit":  {ctx, write, put(3 << 20), &pb.PutResponse{}, none},
		"sending limit":   {ctx, write, put(100), &pb.PutResponse{}, grpc.MaxCallSendMsgSize(50)},
		"receiving limit": {ctx, get, list, &pb.RangeResponse{}, grpc.MaxCallRecvMsgSize(50)},
	} {
		got, want := proto.Clone(call.resp), call.resp
		err := c.ActiveConnection().Invoke(call.ctx, call.path, call.request, got, call.option)
		wantErr := connection.Invoke(call.ctx, call.path, call.request, want, call.option)
		if fmt.Sprint(err) != fmt.Sprint(wantErr) || !proto.Equal(got, want) {
			t.Errorf("%s: got error %v, want %v, or the responses differ", name, err, wantErr)
		}
	}
}

func TestClient_SharesNoMemoryWithTheMember(t *testing.T) {
	c, ctx := startClient(t), t.Context()
	for _, size := range []int{10, 900, 100 << 10} {
		key, value := fmt.Sprint(size), strings.Repeat("v", size)
		watches := []clientv3.WatchChan{
			c.Watch(ctx, key, clientv3.WithRev(1)), c.Watch(ctx, key, clientv3.WithRev(1)),
		}
		request := &pb.PutRequest{Key: []byte(key), Value: []byte(value)}
		_, err := clientv3.RetryKVClient(c).Put(ctx, request)
		must(t, err)
		clear(request.Key)
		clear(request.Value)
		for _, events := range watches {
			got, err := c.Get(ctx, key)
			must(t, err)
			for _, data := range [][]byte{got.Kvs[0].Value, (<-events).Events[0].Kv.Value} {
				if string(data) != value {
					t.Errorf("a value of %d bytes has changed", size)
				}
				clear(data)
			}
		}
	}
}

func TestClient_NeedsATokenOnceAuthIsEnabled(t *testing.T) {
	c, ctx := startClient(t), t.Context()
	_, errUser := c.UserAdd(ctx, "root", "secret")
	_, errGrant := c.UserGrantRole(ctx, "root", "root")
	_, errEnable := c.AuthEnable(ctx)
	login, err := c.Authenticate(ctx, "root", "secret")
	must(t, errUser, errGrant, errEnable, err)
	if _, err := c.Put(ctx, "k", "v"); !errors.Is(err, rpctypes.ErrUserEmpty) {
		t.Errorf("a put without a token: %v", err)
	}
	if r := <-c.Watch(ctx, "k", clientv3.WithRev(1)); r.Err() == nil {
		t.Errorf("a watch without a token: %v", r)
	}
	ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, login.Token)
	_, err = c.Put(ctx, "k", "v")
	r := <-clientv3.NewWatcher(c).Watch(ctx, "k", clientv3.WithRev(1))
	must(t, err, r.Err())
}

func TestClient_EndsWaitingCalls(t *testing.T) {
	suite.Long(t, suite.RealTime) // clientv3 retries a call on a closed connection for 2.5 s
	c, ctx := startClient(t), t.Context()
	lock := func(ctx context.Context) error {
		lease, err := c.Grant(t.Context(), 600)
		if err == nil {
			request := &v3lockpb.LockRequest{Name: []byte("lock"), Lease: int64(lease.ID)}
			_, err = v3lockpb.NewLockClient(c.ActiveConnection()).Lock(ctx, request)
		}
		return clientv3.ContextError(ctx, err)
	}
	awaitCandidates := func(n int64) {
		eventually(t, fmt.Sprint(n, " candidates remain"), func() bool {
			got, err := c.Get(ctx, "lock", clientv3.WithPrefix())
			return err == nil && got.Count == n
		})
	}
	must(t, lock(ctx))
	short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	if err := lock(short); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("after its deadline: %v", err)
	}
	awaitCandidates(1)

	ended := make(chan error)
	go func() { ended <- lock(ctx) }()
	awaitCandidates(2)
	events := c.Watch(ctx, "k", clientv3.WithCreatedNotify())
	<-events
	must(t, c.Close())
	if err := <-ended; !clientv3.IsConnCanceled(err) {
		t.Errorf("a call in flight at Close: %v", err)
	}
	for range events {
	}
	if _, err := c.Get(ctx, "k"); !clientv3.IsConnCanceled(err) {
		t.Errorf("a call after Close: %v", err)
	}
}
