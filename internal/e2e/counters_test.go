package e2e

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// counters are clients that count in long values, by compares of these values. A compare that is
// decided wrongly loses a count, or makes one twice.
type counters struct {
	t               testing.TB
	client          *clientv3.Client
	stop            func()
	counted, unsure atomic.Int64
}

// counterKeys are so many that most values lie in files when their turn comes again.
const counterKeys = 300

func counterValue(n int) string { return fmt.Sprintf("%-4000d", n) }

// startCounters starts two clients that go over the same keys, and so meet now and then.
func startCounters(t testing.TB, c *cluster) *counters {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	s := &counters{t: t, client: newClient(t, c.members...), stop: func() { cancel(); running.Wait() }}
	for key := range counterKeys {
		if _, err := s.client.Put(ctx, fmt.Sprint("counter/", key), counterValue(0)); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		running.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				s.count(ctx, fmt.Sprint("counter/", n%counterKeys))
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	t.Cleanup(s.stop)
	return s
}

// count adds one to a key's number. Where another client was faster, it puts the key with the value
// that it has: that must not bring an older one back.
func (s *counters) count(ctx context.Context, key string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	got, err := s.client.Get(ctx, key)
	if err != nil {
		return
	}
	was := string(got.Kvs[0].Value)
	n, _ := strconv.Atoi(strings.TrimSpace(was))
	txn, err := s.client.Txn(ctx).If(clientv3.Compare(clientv3.Value(key), "=", was)).
		Then(clientv3.OpPut(key, counterValue(n+1))).
		Else(clientv3.OpPut(key, "", clientv3.WithIgnoreValue())).Commit()
	if err != nil {
		s.unsure.Add(1)
	} else if txn.Succeeded {
		s.counted.Add(1)
	}
}

// check ends the clients, and holds the numbers to what they were told.
func (s *counters) check() {
	s.t.Helper()
	s.stop()
	var sum int64
	eventually(s.t, "the counters are read", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		got, err := s.client.Get(ctx, "counter/", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		for _, kv := range got.Kvs {
			n, _ := strconv.ParseInt(strings.TrimSpace(string(kv.Value)), 10, 64)
			sum += n
		}
		return nil
	})
	counted, unsure := s.counted.Load(), s.unsure.Load()
	s.t.Logf("%d counts acknowledged, %d unknown; the counters add up to %d", counted, unsure, sum)
	if counted == 0 || sum < counted || sum > counted+unsure {
		s.t.Error("the counters don't add up")
	}
}
