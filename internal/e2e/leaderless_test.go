package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// TestNoLeader_Answers: what each call says where two of three members are gone, at once or when
// the member's request timeout has expired (7 s).
func TestNoLeader_Answers(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 3)
	m := c.members[0]
	conn := dialRaw(t, m)
	kv, lease, cluster, maintenance := pb.NewKVClient(conn), pb.NewLeaseClient(conn), pb.NewClusterClient(conn), pb.NewMaintenanceClient(conn)
	for _, other := range c.others(m) {
		other.kill()
	}
	eventually(t, "the member says that it has no leader", func() error { // for an election timeout it waits for the next one
		s, err := m.status()
		if err == nil && len(s.Errors) == 0 {
			err = fmt.Errorf("it says nothing, and knows %x", s.Leader)
		}
		return err
	})
	const (
		notProposed = `DeadlineExceeded "context deadline exceeded"`
		noLeader    = `Unavailable "etcdserver: no leader"`
		timedOut    = `Unavailable "etcdserver: request timed out"`
	)
	key := []byte("k")
	together(t, []probe{
		{name: "put", want: notProposed, ask: func(ctx context.Context) (any, error) {
			return kv.Put(ctx, &pb.PutRequest{Key: key})
		}},
		{name: "compact", want: notProposed, ask: func(ctx context.Context) (any, error) {
			return kv.Compact(ctx, &pb.CompactionRequest{Revision: 1})
		}},
		{name: "grant", want: notProposed, ask: func(ctx context.Context) (any, error) {
			return lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60})
		}},
		{name: "alarms", want: notProposed, ask: func(ctx context.Context) (any, error) {
			return maintenance.Alarm(ctx, &pb.AlarmRequest{})
		}},
		{name: "range", want: timedOut, ask: func(ctx context.Context) (any, error) {
			return kv.Range(ctx, &pb.RangeRequest{Key: key})
		}},
		{name: "members", want: timedOut, ask: func(ctx context.Context) (any, error) {
			return cluster.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		}},
		{name: "time to live", want: noLeader, ask: func(ctx context.Context) (any, error) {
			return lease.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 7})
		}},
		{name: "keep alive", want: noLeader, ask: func(ctx context.Context) (any, error) {
			stream, err := lease.LeaseKeepAlive(ctx)
			if err == nil {
				err = stream.Send(&pb.LeaseKeepAliveRequest{ID: 7})
			}
			if err != nil {
				return nil, err
			}
			return stream.Recv()
		}},
		// etcd lists what the member happens to know.
		{name: "leases", want: "ok", ours: timedOut, ask: func(ctx context.Context) (any, error) {
			_, err := lease.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
			return "ok", err
		}},
		{name: "serializable range", want: "ok", ask: func(ctx context.Context) (any, error) {
			_, err := kv.Range(ctx, &pb.RangeRequest{Key: key, Serializable: true})
			return "ok", err
		}},
		{name: "readyz", want: "503 [-]linearizable_read failed: etcdserver: request timed out", ask: func(ctx context.Context) (any, error) {
			line, err := httpLine(ctx, m, "/readyz/linearizable_read?verbose")
			line, _, _ = strings.Cut(line, " (no_quorum: ") // detcd appends the cause
			return line, err
		}},
		{name: "health", want: `503 {"health":"false","reason":"RAFT NO LEADER"}`, ask: func(ctx context.Context) (any, error) {
			return httpLine(ctx, m, "/health")
		}},
		{name: "status", want: `["etcdserver: no leader"]`, ask: func(ctx context.Context) (any, error) {
			r, err := maintenance.Status(ctx, &pb.StatusRequest{})
			return fmt.Sprintf("%q", r.GetErrors()), err
		}},
	})
}

// The member is unhealthy, but these clients have no other endpoint. They must fare as with etcd.
func TestNoLeader_AShortOutageFailsNoClient(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 3)
	m := c.members[0]
	client, raw := newClient(t, m), pb.NewKVClient(dialRaw(t, m))
	must[*clientv3.PutResponse](t)(client.Put(t.Context(), "before", ""))
	events := client.Watch(t.Context(), "clientv3", clientv3.WithCreatedNotify())
	<-events
	for _, other := range c.others(m) {
		other.signal(syscall.SIGSTOP)
	}
	eventually(t, "the member has no leader", func() error {
		s, err := m.status()
		if err == nil && len(s.Errors) == 0 {
			err = fmt.Errorf("it follows %x", s.Leader)
		}
		return err
	})
	put := begin(t, "clientv3's put", func(ctx context.Context) (*clientv3.PutResponse, error) {
		return client.Put(ctx, "clientv3", "")
	})
	rawPut := begin(t, "a put without retries", func(ctx context.Context) (*pb.PutResponse, error) {
		return raw.Put(ctx, &pb.PutRequest{Key: []byte("raw")})
	})
	stale := begin(t, "a local read", func(ctx context.Context) (*clientv3.GetResponse, error) {
		return client.Get(ctx, "before", clientv3.WithSerializable())
	})
	if got := must[*clientv3.GetResponse](t)(stale.result()); got.Count != 1 {
		t.Errorf("the serializable read returns %v", got.Kvs)
	}
	time.Sleep(time.Second) // the puts reach the member
	for _, other := range c.others(m) {
		other.signal(syscall.SIGCONT)
	}
	must[*clientv3.PutResponse](t)(put.result())
	must[*pb.PutResponse](t)(rawPut.result())
	event := begin(t, "the watch", func(context.Context) (clientv3.WatchResponse, error) {
		r := <-events
		return r, r.Err()
	})
	r := must[clientv3.WatchResponse](t)(event.result())
	if len(r.Events) != 1 || r.Events[0].Kv.Version != 1 {
		t.Errorf("the watch delivers %v", r.Events)
	}
}

// httpLine is the status of a page, and its first line.
func httpLine(ctx context.Context, m *member, path string) (string, error) {
	status, body, err := httpGet(ctx, "http://"+m.client+path)
	return fmt.Sprint(status, " ", firstLine(body)), err
}

// together makes the calls of probes at once.
func together(t *testing.T, probes []probe) {
	t.Helper()
	var all sync.WaitGroup
	for _, p := range probes {
		all.Go(func() { runProbes(t, []probe{p}) })
	}
	all.Wait()
}
