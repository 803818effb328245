package detcdtest_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/sim/detcdtest"
)

func putWithin(t *testing.T, client *clientv3.Client, d time.Duration, key string) error {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	_, err := client.Put(ctx, key, "")
	return err
}

// follower returns a member that does not lead.
func follower(c *detcdtest.Cluster) *detcdtest.Member {
	if c.Leader() == c.Member(0) {
		return c.Member(1)
	}
	return c.Member(0)
}

func TestHost_PartitionDelaysAndDisconnectLoses(t *testing.T) {
	for disconnect, version := range map[bool]int64{false: 2, true: 1} {
		run(t, func(t *testing.T, c *detcdtest.Cluster) {
			host := c.Host("app")
			client := host.Client(c.Leader())
			must(client.Put(t.Context(), "k", ""))
			host.Partition()
			result := make(chan error)
			go func() { result <- putWithin(t, client, time.Minute, "k") }()
			time.Sleep(30 * time.Second)
			wantVersion(t, c, "k", 1)
			if disconnect {
				host.Disconnect()
			}
			host.Heal()
			if err := <-result; (err != nil) != disconnect {
				t.Errorf("disconnect: %v, error: %v", disconnect, err)
			}
			wantVersion(t, c, "k", version)
		})
	}
}

func TestHost_PartitionCostsTheLock(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		ctx, a := t.Context(), c.Host("a")
		client := a.Client()
		first := concurrency.NewMutex(must(concurrency.NewSession(client)), "/lock")
		must(0, first.Lock(ctx))
		a.Partition()
		second := concurrency.NewMutex(must(concurrency.NewSession(c.Host("b").Client())), "/lock")
		must(0, second.Lock(ctx))
		c.Heal()
		if must(client.Txn(ctx).If(first.IsOwner()).Commit()).Succeeded {
			t.Error("both hold the lock")
		}
	})
}

func TestHost_FailedCalls(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		ctx, host := t.Context(), c.Host("app")
		client := host.Client()
		put := func() error { return putWithin(t, client, time.Minute, "k") }

		host.FailRequest(rpctypes.ErrTooManyRequests)
		wantError(t, put(), rpctypes.ErrTooManyRequests)
		wantVersion(t, c, "k", 0)

		host.FailResponse(rpctypes.ErrGRPCTimeout)
		must(client.Get(ctx, "k")) // is no write
		wantError(t, put(), rpctypes.ErrTimeout)
		wantVersion(t, c, "k", 1)

		host.DropResponse()
		must(client.Get(ctx, "k"))
		if err := put(); status.Code(err) != codes.Unavailable {
			t.Errorf("a dropped response: %v", err)
		}
		wantVersion(t, c, "k", 2)

		wantError(t, put(), nil)
		host.DropResponse()
		host.FailRequest(rpctypes.ErrNoSpace)
		host.Heal()
		wantError(t, put(), nil)
	})
}

func TestMember_FaultsMoveTheLeader(t *testing.T) {
	faults := map[string]func(*detcdtest.Member){
		"kill": (*detcdtest.Member).Kill, "pause": (*detcdtest.Member).Pause,
		"partition": (*detcdtest.Member).Partition,
	}
	for name, inject := range faults {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, c *detcdtest.Cluster) {
				old := c.Leader()
				client := c.Host("app").Client(old)
				must(client.Put(t.Context(), "k", ""))
				inject(old)
				inject(old) // one Heal ends both
				if c.Leader() == old {
					t.Errorf("%s still leads", old)
				}
				if putWithin(t, client, 20*time.Second, "other") == nil {
					t.Errorf("%s serves a write", old)
				}
				old.Heal()
				time.Sleep(5 * time.Second)
				must(client.Put(t.Context(), "k", ""))
				wantVersion(t, c, "k", 2)
			})
		})
	}
}

// detcd itself would answer both calls once there is a new leader.
func TestLeaderChange_FailsCallsAsEtcdDoes(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		client := c.Host("app").Client(follower(c))
		c.Leader().Pause()
		read := make(chan error)
		go func() {
			// clientv3 would retry a Get.
			_, err := client.Txn(t.Context()).Then(clientv3.OpGet("k")).Commit()
			read <- err
		}()
		began := time.Now()
		wantError(t, putWithin(t, client, time.Minute, "k"), rpctypes.ErrTimeoutDueToLeaderFail)
		if took := time.Since(began).Round(time.Second); took != 7*time.Second {
			t.Errorf("the write failed after %v of virtual time, want etcd's 7s", took)
		}
		wantError(t, <-read, rpctypes.ErrLeaderChanged)
	})
}

func TestServerErrors_ComeBeforeAndAfterTheEffect(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		ctx, client := t.Context(), c.Host("app").Client()
		go c.InjectFaults(5*time.Minute, detcdtest.ServerErrors)
		type outcome struct{ failed, applied bool }
		seen := map[outcome]bool{}
		for i := 0; len(seen) < 3 && i < 200; i++ {
			key := fmt.Sprint(i)
			_, err := client.Put(ctx, key, "")
			seen[outcome{err != nil, must(client.Get(ctx, key)).Count == 1}] = true
			time.Sleep(time.Second)
		}
		if len(seen) != 3 || seen[outcome{failed: false, applied: false}] {
			t.Errorf("outcomes: %+v", seen)
		}
	})
}

func TestServerErrors_SpareSerializableReads(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		client := c.Host("app").Client()
		go c.InjectFaults(2*time.Minute, detcdtest.ServerErrors)
		for range 100 {
			read := clientv3.OpGet("k", clientv3.WithSerializable())
			must(client.Txn(t.Context()).Then(read).Commit())
			time.Sleep(time.Second)
		}
	})
}

func TestCompact_SurvivesItsLeader(t *testing.T) {
	for delay := time.Duration(0); delay < 40*time.Millisecond; delay += 3 * time.Millisecond {
		run(t, func(t *testing.T, c *detcdtest.Cluster) {
			client := c.Host("app").Client(follower(c))
			revision := must(client.Put(t.Context(), "k", "")).Header.Revision
			time.AfterFunc(delay, c.Leader().Kill)
			c.Compact()
			time.Sleep(5 * time.Second)
			_, err := client.Get(t.Context(), "k", clientv3.WithRev(revision))
			wantError(t, err, rpctypes.ErrCompacted)
			wantVersion(t, c, "~detcdtest", 0)
		})
	}
}

func TestCompact_WorksUnderAnAlarm(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		client := c.Host("app").Client()
		revision := must(client.Put(t.Context(), "k", "")).Header.Revision
		must(client.Put(t.Context(), "k", ""))
		must(pb.NewMaintenanceClient(client.ActiveConnection()).Alarm(t.Context(),
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE}))
		c.Compact()
		_, err := client.Get(t.Context(), "k", clientv3.WithRev(revision))
		wantError(t, err, rpctypes.ErrCompacted)
	})
}

func TestCompact_CancelsAWatchThatResumes(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		host := c.Host("app")
		client := host.Client()
		events := client.Watch(t.Context(), "k", clientv3.WithCreatedNotify())
		<-events
		c.Compact()
		if keys := must(client.Get(t.Context(), "", clientv3.WithPrefix())).Kvs; len(keys) > 0 {
			t.Errorf("the compaction left %v", keys)
		}
		host.Disconnect()
		response := <-events
		wantError(t, response.Err(), rpctypes.ErrCompacted)
	})
}

func TestRevokeLeases_EndsAllSessions(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		client := c.Host("app").Client()
		c.RevokeLeases() // there are none
		a, b := must(concurrency.NewSession(client)), must(concurrency.NewSession(client))
		must(client.Put(t.Context(), "k", "", clientv3.WithLease(b.Lease())))
		c.RevokeLeases()
		wantVersion(t, c, "k", 0)
		<-a.Done()
		<-b.Done()
	})
}

func TestWatch_EndsWithoutALeaderOnlyIfItRequiresOne(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		client := c.Host("app").Client(c.Member(0))
		plain := client.Watch(t.Context(), "k")
		strict := client.Watch(clientv3.WithRequireLeader(t.Context()), "k")
		c.Member(0).Partition()
		response := <-strict
		wantError(t, response.Err(), rpctypes.ErrNoLeader)
		select {
		case response := <-plain:
			t.Errorf("got %v", response)
		case <-time.After(time.Minute):
		}
	})
}

// gRPC holds a stream's mutex while it retries a stream whose connection broke before the stream
// was sent. That stops the clock if both happen at one instant.
func TestDisconnect_DoesNotStallANewStream(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		host := c.Host("app")
		client := host.Client()
		for range 500 {
			ctx, cancel := context.WithCancel(t.Context())
			host.Disconnect()
			response := <-client.Watch(ctx, "k", clientv3.WithCreatedNotify())
			if !response.Created {
				t.Fatal(response.Err())
			}
			host.Disconnect()
			time.Sleep(100 * time.Millisecond)
			cancel()
			time.Sleep(100 * time.Millisecond)
		}
	})
}

func TestRestart_FailsNoWriteAndMovesWatches(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		old := c.Leader()
		events := c.Host("watcher").Client(old).Watch(t.Context(), "k")
		client := c.Host("app").Client()
		old.Restart()
		old.Restart() // has no effect while the first is in progress
		const writes = 30
		for range writes {
			must(client.Put(t.Context(), "k", ""))
			time.Sleep(time.Second)
		}
		if c.Leader() == old {
			t.Errorf("%s still leads", old)
		}
		for seen := 0; seen < writes; {
			seen += len((<-events).Events)
		}
	})
}

func TestRestart_EndsBeforeHealReturns(t *testing.T) {
	for _, members := range []int{1, 3} {
		config := detcdtest.Config{Members: members}
		detcdtest.Run(t, config, func(t *testing.T, c *detcdtest.Cluster) {
			host := c.Host("app")
			host.Client().Watch(t.Context(), "k") // keeps a member draining
			for i := range members {
				c.Member(i).Restart()
			}
			c.Heal()
			for _, endpoint := range host.Config().Endpoints {
				must(0, must(host.Dial(t.Context(), endpoint)).Close())
			}
		})
	}
}

// A follower names its leader until its election timer fires, which may be just after a heal.
func TestHeal_WaitsUntilAFollowerHearsItsLeader(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		member := follower(c)
		client := c.Host("app").Client(member)
		for d := 950 * time.Millisecond; d < 1150*time.Millisecond; d += time.Millisecond {
			member.Partition()
			time.Sleep(d)
			c.Heal()
			if _, err := client.Put(t.Context(), "k", ""); err != nil {
				t.Fatalf("after a partition of %v: %v", d, err)
			}
		}
	})
}

func TestKill_InvalidatesTheMembersTokens(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		ctx, host := t.Context(), c.Host("app")
		admin := host.Client()
		must(admin.UserAdd(ctx, "root", "secret"))
		must(admin.UserGrantRole(ctx, "root", "root"))
		must(admin.AuthEnable(ctx))
		token := must(admin.Authenticate(ctx, "root", "secret")).Token
		connect := func(member int, token, user, password string) *clientv3.Client {
			config := host.Config(c.Member(member))
			config.Token, config.Username, config.Password = token, user, password
			client := must(clientv3.New(config))
			t.Cleanup(func() { client.Close() })
			return client
		}
		fixed, renewing := connect(0, token, "", ""), connect(0, "", "root", "secret")
		must(fixed.Get(ctx, "k"))
		c.Member(0).Kill()
		c.Heal()
		_, err := fixed.Get(ctx, "k")
		wantError(t, err, rpctypes.ErrInvalidAuthToken)
		must(renewing.Get(ctx, "k"))
		must(connect(1, token, "", "").Get(ctx, "k"))
	})
}

func TestLatency_VariesBySeedAndEndsWithTheFaults(t *testing.T) {
	var slowest []time.Duration
	detcdtest.Run(t, detcdtest.Config{Seeds: 8}, func(t *testing.T, c *detcdtest.Cluster) {
		client := c.Host("app").Client(c.Leader())
		roundTrip := func() time.Duration {
			began := time.Now()
			must(client.Get(t.Context(), "k", clientv3.WithSerializable()))
			return time.Since(began)
		}
		roundTrip() // connects
		go c.InjectFaults(20*time.Second, detcdtest.Latency)
		var longest time.Duration
		for range 10 {
			longest = max(longest, roundTrip())
		}
		slowest = append(slowest, longest)
		time.Sleep(21 * time.Second)
		if got := roundTrip(); got != time.Millisecond {
			t.Errorf("after the faults a round trip takes %v of virtual time", got)
		}
	})
	if slices.Min(slowest) > 20*time.Millisecond || slices.Max(slowest) < 100*time.Millisecond {
		t.Errorf("want fast and slow seeds, got %v", slowest)
	}
}
