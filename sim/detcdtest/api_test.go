package detcdtest_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/sim/detcdtest"
)

// must is for calls that cannot fail. Run reports the panic.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func run(t *testing.T, f func(*testing.T, *detcdtest.Cluster)) {
	detcdtest.Run(t, detcdtest.Config{Timeout: 10 * time.Minute}, f)
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("got the error %v, want %v", got, want)
	}
}

// wantVersion checks how often a key was written, from a host without faults.
func wantVersion(t *testing.T, c *detcdtest.Cluster, key string, want int64) {
	t.Helper()
	got := int64(0)
	for _, kv := range must(c.Host("checker").Client(c.Leader()).Get(t.Context(), key)).Kvs {
		got = kv.Version
	}
	if got != want {
		t.Errorf("%s has version %d, want %d", key, got, want)
	}
}

func TestKV_AtEachClusterSize(t *testing.T) {
	for _, members := range []int{1, 2, 3, 5, 9} {
		t.Run(fmt.Sprint(members), func(t *testing.T) {
			config := detcdtest.Config{Members: members}
			detcdtest.Run(t, config, func(t *testing.T, c *detcdtest.Cluster) {
				ctx, client := t.Context(), c.Host("app").Client()
				must(client.Put(ctx, "a", "1"))
				txn := must(client.Txn(ctx).If(clientv3.Compare(clientv3.Value("a"), "=", "1")).
					Then(clientv3.OpPut("b", "2"), clientv3.OpDelete("a")).Commit())
				c.InjectFaults(time.Minute)
				got := must(c.Host("checker").Client().Get(ctx, "a", clientv3.WithRange("z")))
				if !txn.Succeeded || got.Count != 1 || string(got.Kvs[0].Value) != "2" {
					t.Errorf("succeeded: %v, keys: %v", txn.Succeeded, got.Kvs)
				}
				if got := len(must(client.MemberList(ctx)).Members); got != members {
					t.Errorf("%d members", got)
				}
			})
		})
	}
}

// Large values take other paths: value files, flow control, and responses in pieces.
func TestKV_LargeValues(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		ctx, client := t.Context(), c.Host("app").Client()
		value := strings.Repeat(rand.Text(), 40_000)
		const keys = 6
		for i := range keys {
			must(client.Put(ctx, fmt.Sprint("k", i), value))
		}
		time.Sleep(30 * time.Second)
		all := must(client.Get(ctx, "k", clientv3.WithPrefix())).Kvs
		for chunk := range must(client.GetStream(ctx, "k", clientv3.WithPrefix())) {
			all = append(all, chunk.GetKvs()...)
		}
		events := client.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithPrevKV(),
			clientv3.WithFragment(), clientv3.WithCreatedNotify())
		<-events
		must(client.Delete(ctx, "k", clientv3.WithPrefix()))
		for _, e := range (<-events).Events {
			all = append(all, e.PrevKv)
		}
		if len(all) != 3*keys {
			t.Errorf("got %d values, want %d", len(all), 3*keys)
		}
		for i, kv := range all {
			if string(kv.Value) != value {
				t.Errorf("value %d differs", i)
			}
		}
		_, err := client.Put(ctx, "k", strings.Repeat("x", 1600<<10))
		wantError(t, err, rpctypes.ErrRequestTooLarge)
	})
}

func TestKV_CompressedRequest(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		kv := pb.NewKVClient(c.Host("app").Client().ActiveConnection())
		must(kv.Put(t.Context(), &pb.PutRequest{Key: []byte("k")}, grpc.UseCompressor(gzip.Name)))
		huge := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 3<<20)}
		_, err := kv.Put(t.Context(), huge, grpc.UseCompressor(gzip.Name))
		if status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a huge request: %v", err)
		}
		wantVersion(t, c, "k", 1)
	})
}

// This guards the workaround in clientv3.go. Without it, the watchdog fails the test.
func TestWatch_LetsTheClockAdvance(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		client := c.Host("app").Client()
		events := client.Watch(t.Context(), "k")
		time.Sleep(time.Minute)
		must(client.Put(t.Context(), "k", "v"))
		if got := <-events; len(got.Events) != 1 || string(got.Events[0].Kv.Value) != "v" {
			t.Errorf("got %v", got)
		}
	})
}

func TestLease_LastsWhileItIsRenewed(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		client := c.Host("app").Client()
		session := must(concurrency.NewSession(client, concurrency.WithTTL(10)))
		must(client.Put(t.Context(), "k", "", clientv3.WithLease(session.Lease())))
		time.Sleep(time.Minute)
		session.Orphan()
		time.Sleep(5 * time.Second)
		wantVersion(t, c, "k", 1)
		time.Sleep(7 * time.Second)
		wantVersion(t, c, "k", 0)
	})
}

func TestLockService_WaitsForTheHolder(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		ctx, client := t.Context(), c.Host("app").Client()
		locks := v3lockpb.NewLockClient(client.ActiveConnection())
		for range 2 {
			lease := must(client.Grant(ctx, 20)).ID
			must(locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: int64(lease)}))
			if got := must(client.Leases(ctx)).Leases; len(got) != 1 || got[0].ID != lease {
				t.Errorf("the lock is granted with the leases %v", got)
			}
			time.Sleep(10 * time.Second)
		}
	})
}

func TestLockService_LosesResponses(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		ctx, host := t.Context(), c.Host("app")
		client := host.Client()
		lease := must(client.Grant(ctx, 20)).ID
		request := &v3lockpb.LockRequest{Name: []byte("l"), Lease: int64(lease)}
		host.DropResponse()
		_, err := v3lockpb.NewLockClient(client.ActiveConnection()).Lock(ctx, request)
		if status.Code(err) != codes.Unavailable {
			t.Errorf("Lock: %v", err)
		}
		wantVersion(t, c, fmt.Sprintf("l/%x", request.Lease), 1)
	})
}

func TestAuth(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		ctx, host := t.Context(), c.Host("app")
		anonymous := host.Client()
		for _, name := range []string{"root", "app"} {
			must(anonymous.UserAdd(ctx, name, "secret"))
			must(anonymous.RoleAdd(ctx, name))
			must(anonymous.UserGrantRole(ctx, name, name))
		}
		readWrite := clientv3.PermissionType(clientv3.PermReadWrite)
		must(anonymous.RoleGrantPermission(ctx, "app", "mine", "", readWrite))
		must(anonymous.AuthEnable(ctx))

		config := host.Config()
		config.Username, config.Password = "app", "wrong"
		_, err := clientv3.New(config)
		wantError(t, err, rpctypes.ErrAuthFailed)
		config.Password = "secret"
		app := must(clientv3.New(config))
		defer app.Close()
		must(app.Put(ctx, "mine", "", clientv3.WithLease(must(app.Grant(ctx, 600)).ID)))
		_, err = app.Put(ctx, "other", "")
		wantError(t, err, rpctypes.ErrPermissionDenied)
		_, err = anonymous.Put(ctx, "mine", "")
		wantError(t, err, rpctypes.ErrUserEmpty)

		// Faults need no permissions, and an expired token is renewed.
		c.RevokeLeases()
		c.Compact()
		time.Sleep(6 * time.Minute)
		if got := must(app.Get(ctx, "mine")); got.Count != 0 {
			t.Error("the lease has not expired")
		}
	})
}

func TestMembers_AreListedAtTheHostsEndpoints(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		ctx, host := t.Context(), c.Host("app")
		client := host.Client(c.Member(0))
		must(0, client.Sync(ctx))
		c.Member(0).Kill()
		time.Sleep(5 * time.Second)
		must(client.Put(ctx, "k", ""))
		_, err := client.MemberRemove(ctx, must(client.MemberList(ctx)).Members[0].ID)
		if status.Code(err) != codes.Unimplemented {
			t.Errorf("MemberRemove: %v", err)
		}
	})
}

func TestHealthService(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		health := healthpb.NewHealthClient(c.Host("app").Client().ActiveConnection())
		got := must(health.Check(t.Context(), &healthpb.HealthCheckRequest{})).Status
		if got != healthpb.HealthCheckResponse_SERVING {
			t.Errorf("the status is %v", got)
		}
	})
}

func TestSnapshot(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		client := c.Host("app").Client()
		must(client.Put(t.Context(), "a distinctive key", ""))
		file := must(io.ReadAll(must(client.Snapshot(t.Context()))))
		if !bytes.Contains(file, []byte("a distinctive key")) {
			t.Errorf("the snapshot of %d bytes lacks the key", len(file))
		}
	})
}

func TestDial(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		host := c.Host("app")
		endpoints := host.Config().Endpoints
		conn := must(host.Dial(t.Context(), endpoints[0]))
		must(0, conn.SetDeadline(time.Now().Add(time.Second)))
		_, err := io.ReadAll(conn)
		wantError(t, err, os.ErrDeadlineExceeded)
		must(0, conn.SetDeadline(time.Time{}))
		must(0, conn.Close())
		_, err = conn.Read(make([]byte, 1))
		wantError(t, err, net.ErrClosed)

		c.Member(0).Kill()
		for _, endpoint := range []string{endpoints[0], "elsewhere:2379"} {
			if _, err := host.Dial(t.Context(), endpoint); err == nil {
				t.Errorf("%s accepts a connection", endpoint)
			}
		}
		host.Partition()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = host.Dial(ctx, endpoints[1])
		wantError(t, err, context.DeadlineExceeded)
	})
}

func TestStart_ServesOnLoopbackPorts(t *testing.T) {
	var idle net.Conn
	t.Run("", func(t *testing.T) {
		c := detcdtest.Start(t, detcdtest.Config{})
		host := c.Host("app")
		endpoints := host.Endpoints()
		idle = must(net.Dial("tcp", endpoints[0]))
		if again := c.Host("app").Endpoints(); !slices.Equal(again, endpoints) {
			t.Errorf("the host has the ports %v, and then %v", endpoints, again)
		}
		client := must(clientv3.NewFromURLs(endpoints))
		defer client.Close()
		host.DropResponse()
		if _, err := client.Put(t.Context(), "k", ""); status.Code(err) != codes.Unavailable {
			t.Errorf("a dropped response: %v", err)
		}
		wantVersion(t, c, "k", 1)
		for _, m := range must(client.MemberList(t.Context())).Members {
			if !slices.Contains(endpoints, strings.TrimPrefix(m.ClientURLs[0], "http://")) {
				t.Errorf("%s is listed at %v", m.Name, m.ClientURLs)
			}
		}
	})
	defer idle.Close()
	must(0, idle.SetDeadline(time.Now().Add(time.Minute)))
	if _, err := io.ReadAll(idle); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("a connection outlives the test")
	}
}
