package e2e

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/acktest"
	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// storm is many clients that put, each key once, and remember what was acknowledged.
type storm struct {
	*workload
	begin       time.Time
	connections []*clientv3.Client

	acked acktest.Ledger
	// started is when the put began (since begin, in nanoseconds) that began last of all acknowledged ones.
	started atomic.Int64
	unacked atomic.Int64
	// lastError is the error of the last put that failed before its deadline.
	lastError atomic.Pointer[error]
}

const stormPrefix = "storm/"

// startStorm has clients put to the members, over one connection to each member for every hundred clients.
func startStorm(t testing.TB, c *cluster, clients int) *storm {
	t.Helper()
	s := &storm{workload: newWorkload(t, "puts"), begin: time.Now()}
	for range (clients + 99) / 100 {
		s.connections = append(s.connections, newClient(t, c.members...))
	}
	for i := range clients {
		connection := s.connections[i%len(s.connections)]
		n := 0
		s.loop(func(ctx context.Context) error {
			n++
			key := fmt.Sprintf("%s%04d/%06d", stormPrefix, i, n)
			return s.put(ctx, connection, key, fmt.Sprintf("value %d of %d", n, i))
		})
	}
	return s
}

func (s *storm) put(ctx context.Context, c *clientv3.Client, key, value string) error {
	started := int64(time.Since(s.begin))
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	response, err := c.Put(ctx, key, value)
	if err != nil {
		if ctx.Err() == nil {
			s.lastError.Store(&err)
		}
		s.unacked.Add(1)
		return err
	}
	s.acked.Add(acktest.Write{Key: key, Value: value, Revision: response.Header.Revision})
	for {
		last := s.started.Load()
		if last >= started || s.started.CompareAndSwap(last, started) {
			return nil
		}
	}
}

// reconnect makes the writers use a restarted member at once.
func (s *storm) reconnect() {
	for _, c := range s.connections {
		c.ActiveConnection().ResetConnectBackoff()
	}
}

// awaitAckSince waits until a put is acknowledged that began after the moment given, and returns how long after that moment it was.
func (s *storm) awaitAckSince(moment time.Time) time.Duration {
	s.t.Helper()
	since := int64(moment.Sub(s.begin))
	acked := func() bool { return s.started.Load() > since }
	if !processtest.Poll(suite.Timeout(), 2*time.Millisecond, acked) {
		s.t.Fatal("timed out waiting for an acknowledged write")
	}
	return time.Since(moment)
}

// awaitAcks waits until n puts more have been acknowledged.
func (s *storm) awaitAcks(n int) {
	s.t.Helper()
	s.awaitSteps(int64(n))
}

// check ends the storm and holds the cluster to what it acknowledged: all of it is on every member, and all members are equal.
func (s *storm) check(c *cluster) {
	s.t.Helper()
	s.stop()
	acked := s.acked.Writes()
	if len(acked) == 0 {
		s.t.Fatal("nothing was acknowledged")
	}
	s.t.Logf("%d writes acknowledged, %d not", len(acked), s.unacked.Load())
	checkMembers(s.t, c, acked)
}

// equalMembers checks that all members hold the same (by content, revisions included, and by etcd's own hash), and that all
// of want is there.
func equalMembers(t testing.TB, c *cluster, want map[string]string) {
	t.Helper()
	checkMembers(t, c, asWrites(want))
}

func asWrites(values map[string]string) (writes []acktest.Write) {
	for key, value := range values {
		writes = append(writes, acktest.Write{Key: key, Value: value})
	}
	return writes
}

// checkMembers is equalMembers for writes that may have revisions.
func checkMembers(t testing.TB, c *cluster, want []acktest.Write) {
	t.Helper()
	revision := headRevision(t, c)
	var first string
	var firstHash uint32
	for i, m := range c.members {
		client := newClient(t, m)
		awaitRevision(t, client, m, revision)
		stored, digest := dump(t, client, revision)
		if err := acktest.Check(want, stored); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		hash, err := client.HashKV(ctx, m.client, revision)
		cancel()
		if err != nil {
			t.Fatalf("%s: HashKV: %v", m.name, err)
		}
		if i == 0 {
			first, firstHash = digest, hash.Hash
		} else if digest != first || hash.Hash != firstHash {
			t.Errorf("%s differs from %s at revision %d: contents %s and %s, HashKV %d and %d",
				m.name, c.members[0].name, revision, digest, first, hash.Hash, firstHash)
		}
	}
}

// headRevision asks the cluster, linearizably, for its revision.
func headRevision(t testing.TB, c *cluster) (revision int64) {
	t.Helper()
	client := newClient(t, c.members...)
	eventually(t, "the cluster serves reads", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		answer, err := client.Get(ctx, "revision?", clientv3.WithCountOnly())
		if err == nil {
			revision = answer.Header.Revision
		}
		return err
	})
	return revision
}

// awaitRevision waits until one member itself has come to a revision.
func awaitRevision(t testing.TB, client *clientv3.Client, m *member, revision int64) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s catches up to revision %d", m.name, revision), func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		answer, err := client.Get(ctx, "revision?", clientv3.WithCountOnly(), clientv3.WithSerializable())
		if err == nil && answer.Header.Revision < revision {
			err = fmt.Errorf("it is at revision %d", answer.Header.Revision)
		}
		return err
	})
}

// dump reads everything that one member holds at a revision, and computes its digest.
func dump(t testing.TB, client *clientv3.Client, revision int64) (
	stored []*mvccpb.KeyValue, digest string,
) {
	t.Helper()
	const page = 1000
	sum := sha256.New()
	for from := "\x00"; ; {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		answer, err := client.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithSerializable(), clientv3.WithRev(revision), clientv3.WithLimit(page))
		cancel()
		if err != nil {
			t.Fatalf("read at revision %d: %v", revision, err)
		}
		for _, kv := range answer.Kvs {
			fmt.Fprintf(sum, "%q %q %d %d %d %d\n", kv.Key, kv.Value, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
			stored = append(stored, kv)
			from = string(kv.Key) + "\x00"
		}
		if !answer.More {
			break
		}
	}
	io.WriteString(sum, fmt.Sprint(revision))
	return stored, fmt.Sprintf("%x", sum.Sum(nil)[:8])
}
