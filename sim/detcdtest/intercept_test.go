package detcdtest_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/sim/detcdtest"
)

func TestIntercept_FailsOrDropsTheChosenCall(t *testing.T) {
	for _, executed := range []bool{false, true} {
		for result, code := range map[error]codes.Code{
			detcdtest.ErrDrop: codes.Unavailable, rpctypes.ErrGRPCNoSpace: codes.ResourceExhausted,
		} {
			run(t, func(t *testing.T, c *detcdtest.Cluster) {
				host := c.Host("app")
				kv := pb.NewKVClient(host.Client().ActiveConnection())
				put := func(key string) error {
					_, err := kv.Put(t.Context(), &pb.PutRequest{Key: []byte(key)})
					return err
				}
				remove := host.Intercept(func(call detcdtest.Call) error {
					r, ok := call.Request.(*pb.PutRequest)
					if ok && string(r.Key) == "chosen" && call.Executed == executed {
						return result
					}
					return nil
				})
				host.Heal() // keeps the hook
				wantError(t, put("other"), nil)
				if err := put("chosen"); status.Code(err) != code {
					t.Errorf("got %v for %v", err, result)
				}
				wantVersion(t, c, "chosen", map[bool]int64{true: 1}[executed])
				remove()
				wantError(t, put("chosen"), nil)
			})
		}
	}
}

func TestIntercept_SeesBothStagesAndDelaysThem(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		host := c.Host("app")
		client := host.Client()
		var seen []string
		host.Intercept(func(call detcdtest.Call) error {
			seen = append(seen, fmt.Sprint(call.Method, " ", call.Executed, " ", call.Wrote))
			if r, ok := call.Request.(*pb.PutRequest); ok {
				r.Value[0] = 'x' // only changes a copy
			}
			time.Sleep(10 * time.Second)
			return nil
		})
		began := time.Now()
		must(client.Put(t.Context(), "k", "v"))
		if got := must(client.Get(t.Context(), "k")).Kvs[0].Value; string(got) != "v" {
			t.Errorf("the value is %s", got)
		}
		if took := time.Since(began).Round(time.Second); took != 40*time.Second {
			t.Errorf("two calls took %v of virtual time, want 40s", took)
		}
		want := []string{
			"Put false false", "Put true true", "Range false false", "Range true false",
		}
		if !slices.Equal(seen, want) {
			t.Errorf("the hook saw %q", seen)
		}
	})
}

func TestIntercept_HoldsACallBeyondItsDeadline(t *testing.T) {
	for executed, version := range map[bool]int64{false: 0, true: 1} {
		run(t, func(t *testing.T, c *detcdtest.Cluster) {
			host := c.Host("app")
			host.Intercept(func(call detcdtest.Call) error {
				if call.Executed == executed {
					time.Sleep(5 * time.Second)
				}
				return nil
			})
			if putWithin(t, host.Client(), time.Second, "k") == nil {
				t.Error("the call succeeded")
			}
			time.Sleep(10 * time.Second)
			wantVersion(t, c, "k", version)
		})
	}
}

// This is the race between Get and Watch, without a seed.
func TestIntercept_WritesBeforeAWatchStarts(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		ctx, host := t.Context(), c.Host("app")
		writer := c.Host("writer").Client(c.Leader())
		host.Intercept(func(call detcdtest.Call) error {
			if call.Method == "Watch" {
				writer.Put(ctx, "k", "missed")
			}
			return nil
		})
		events := host.Client(c.Leader()).Watch(ctx, "k")
		must(writer.Put(ctx, "k", "seen"))
		if kv := (<-events).Events[0].Kv; string(kv.Value) != "seen" || kv.Version != 2 {
			t.Errorf("the first event is %v", kv)
		}
	})
}

func TestIntercept_DropsRenewalsUntilTheLeaseExpires(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		ctx, host := t.Context(), c.Host("app")
		client := host.Client()
		var drops atomic.Bool
		host.Intercept(func(call detcdtest.Call) error {
			if call.Method == "LeaseKeepAlive" && drops.Load() {
				return detcdtest.ErrDrop
			}
			return nil
		})
		lease := must(client.Grant(ctx, 5)).ID
		must(client.KeepAlive(ctx, lease))
		must(client.Put(ctx, "k", "", clientv3.WithLease(lease)))
		time.Sleep(20 * time.Second)
		wantVersion(t, c, "k", 1)
		drops.Store(true)
		time.Sleep(10 * time.Second)
		wantVersion(t, c, "k", 0)
	})
}
