package e2e

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// Backups of the older format hold the secret that signed its tokens, so the upgrade retires those
// tokens. clientv3 logs in again, and its program sees no error.
func TestUpgrade_RetiresTheSharedTokenKey(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := newCluster(t, 3)
	for _, m := range c.members {
		m.runBuild(processtest.OldFormat.Binary(t, "detcd"))
		m.start()
	}
	c.awaitServing()
	enableAuth(t, newClient(t, c.members...), "word")
	const root = "root:root-word"
	for _, m := range c.members {
		m.login, m.connection = login{"root", "root-word"}, nil
	}
	asUser(t, etcdctlBinary, root, c.members, "success", "downgrade", "enable", "3.6")
	for _, m := range c.members {
		m.change(serverBinary)
	}
	old := tokenOf(t, c.members[0], "alice", "word")
	for _, m := range c.members {
		wantToken(t, m, old, "app/1", "ok")
	}

	// The reader of a backup has no password, only a token.
	reader := dialRaw(t, c.members[0])
	withToken := metadata.AppendToOutgoingContext(t.Context(), "token", old)
	stolen := must[pb.Watch_WatchClient](t)(pb.NewWatchClient(reader).Watch(withToken))
	create := &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("app/secret")}}
	if err := stolen.Send(&pb.WatchRequest{RequestUnion: create}); err != nil {
		t.Fatal(err)
	}
	if created := must[*pb.WatchResponse](t)(stolen.Recv()); created.GetCanceled() {
		t.Fatal(created)
	}

	client := newClient(t, c.members...)
	first := must[*clientv3.PutResponse](t)(client.Put(t.Context(), "app/first", ""))
	watch := client.Watch(t.Context(), "app/", clientv3.WithPrefix(),
		clientv3.WithRev(first.Header.Revision+1))
	lease := must[*clientv3.LeaseGrantResponse](t)(client.Grant(t.Context(), 10))
	renewals := must[<-chan *clientv3.LeaseKeepAliveResponse](t)(client.KeepAlive(t.Context(), lease.ID))
	var written atomic.Int64
	var writers sync.WaitGroup
	running, stop := context.WithCancel(t.Context())
	defer stop()
	for i := range 4 {
		writers.Go(func() {
			for running.Err() == nil {
				if _, err := client.Put(t.Context(), fmt.Sprint("app/", i), ""); err != nil {
					t.Errorf("a put fails: %v", err)
					return
				}
				written.Add(1)
			}
		})
	}
	asUser(t, etcdctlBinary, root, c.members, "success", "downgrade", "cancel")
	awaitRaised(t, c)
	raisedAt := written.Load()
	eventually(t, "the writes go on", func() error {
		if n := written.Load() - raisedAt; n < 50 && !t.Failed() {
			return fmt.Errorf("%d so far", n)
		}
		return nil
	})
	stop()
	writers.Wait()
	for seen := int64(0); seen < written.Load(); {
		response, open := <-watch
		if !open || response.Err() != nil {
			t.Fatalf("the watch ends after %d events: %v", seen, response.Err())
		}
		seen += int64(len(response.Events))
	}
	// This watch shares the first one's stream, whose token is retired.
	second := client.Watch(t.Context(), "app/first", clientv3.WithRev(first.Header.Revision))
	if response := <-second; len(response.Events) != 1 {
		t.Errorf("a new watch gets %v, error %v", response, response.Err())
	}
	for range len(renewals) + 1 {
		if <-renewals == nil {
			t.Fatal("the lease is no longer renewed")
		}
	}
	for _, m := range c.members {
		wantToken(t, m, old, "app/1", saysVoid)
	}
	must[*clientv3.PutResponse](t)(client.Put(t.Context(), "app/secret", ""))
	if response, _ := stolen.Recv(); len(response.GetEvents()) > 0 {
		t.Errorf("a watch with a retired token gets %v", response)
	}

	// The private key ends with its process, and the token does not.
	issuer := c.members[0]
	token := tokenOf(t, issuer, "alice", "word")
	issuer.change(serverBinary)
	for _, m := range c.members {
		wantToken(t, m, token, "app/1", "ok")
	}
}

// The honest user nearest to a retired key: a program stays logged in while its server is upgraded.
// It logs in again wherever its token is refused, as on etcd after a restart.
func TestUpgrade_KeepsALoggedInProgramWorking(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	besideEtcd(t, func(t *testing.T, m *member, isEtcd bool) {
		before, after := stockServer(t), stockServer(t)
		if !isEtcd {
			before, after = processtest.OldFormat.Binary(t, "detcd"), serverBinary
		}
		m.flags = append(m.flags, "--bcrypt-cost=4")
		m.runBuild(before)
		m.start()
		m.awaitServing()
		enableAuth(t, newClient(t, m), "word")
		m.login, m.connection = login{"alice", "word"}, nil
		client := newClient(t, m)
		m.login = login{"root", "root-word"}
		watch := client.Watch(t.Context(), "app/k", clientv3.WithRev(put(t, client, "app/k", "1")))
		lease := must[*clientv3.LeaseGrantResponse](t)(client.Grant(t.Context(), 3600)).ID
		wantEvent := func(value string) {
			t.Helper()
			r, open := <-watch
			for open && r.Err() == nil && len(r.Events) == 0 { // progress
				r, open = <-watch
			}
			if len(r.Events) != 1 || string(r.Events[0].Kv.Value) != value {
				t.Fatalf("the watch gets %v, want the value %s: %v", r.Events, value, r.Err())
			}
		}
		wantEvent("1")
		m.change(after)
		if !isEtcd {
			m.awaitRaised()
		}
		put(t, client, "app/k", "2")
		wantEvent("2")
		noError(t, errorOf(client.KeepAliveOnce(t.Context(), lease)))
	})
}
