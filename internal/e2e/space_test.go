package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// A store that is full of history serves again when that is compacted by the clock, and nobody has done anything.
func TestSpace_AFullStoreHelpsItself(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3, "--quota-backend-bytes=2000000", "--auto-compaction-retention=5s")
	client := newClient(t, c.members...)
	value := strings.Repeat("v", 700_000)
	eventually(t, "the store is full", func() error {
		_, err := client.Put(t.Context(), "k", value)
		if errors.Is(err, rpctypes.ErrNoSpace) {
			return nil
		}
		return fmt.Errorf("a put: %w", errors.Join(err, errors.New("no refusal")))
	})
	eventually(t, "the store takes puts again", func() error {
		_, err := client.Put(t.Context(), "k", value)
		return err
	})
	eventually(t, "no alarm is up", func() error {
		alarms, err := client.AlarmList(t.Context())
		if err == nil && len(alarms.Alarms) > 0 {
			err = fmt.Errorf("%v", alarms.Alarms)
		}
		return err
	})
	for _, m := range c.members {
		if _, err := client.Defragment(t.Context(), m.client); err != nil {
			t.Errorf("defragment %s: %v", m.name, err)
		}
	}
}

// A read is refused only for memory that it would take. JSON takes many times its size.
func TestMemory_NearItsLimitAMemberRefusesLargeReads(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 1, "--memory-limit=8000000") // less than any process has, and enough for the keys
	client := newClient(t, c.members...)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	for _, key := range []string{"a/1", "a/2"} {
		if _, err := client.Put(ctx, key, strings.Repeat("v", 700_000)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := client.Get(ctx, "a/", clientv3.WithPrefix()); err != nil {
		t.Errorf("a large read: %v", err)
	}
	const list = `{"request_range":{"key":"YS8=","range_end":"YTA="}}` // three exceed the smallest pool
	asJSON, err := http.Post("http://"+c.members[0].client+"/v3/kv/txn", "application/json",
		strings.NewReader(`{"success":[`+list+","+list+","+list+`]}`))
	if err != nil {
		t.Fatal(err)
	}
	defer asJSON.Body.Close()
	if text, _ := io.ReadAll(asJSON.Body); !strings.Contains(string(text), "short of memory") {
		t.Errorf("a large read as JSON: %.200s", text)
	}
	if _, err := client.Get(ctx, "a/1"); err != nil {
		t.Errorf("a small read: %v", err)
	}
	watch, err := pb.NewWatchClient(client.ActiveConnection()).Watch(ctx)
	if err == nil {
		_, err = watch.Recv()
	}
	if status.Code(err) != codes.Unavailable { // clients open it again after that
		t.Errorf("a watch: error %v", err)
	}
	lease, err := client.Grant(ctx, 60)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.KeepAliveOnce(ctx, lease.ID); err != nil {
		t.Errorf("a renewal: %v", err)
	}
}

// object is one of Kubernetes' as its API server keeps it: written in a transaction, at the
// revision that was read.
type object struct {
	key      string
	revision int64
}

func (o *object) update(t *testing.T, client *clientv3.Client, value string, opts ...clientv3.OpOption) error {
	txn := client.Txn(t.Context()).If(clientv3.Compare(clientv3.ModRevision(o.key), "=", o.revision)).
		Then(clientv3.OpPut(o.key, value, opts...)).Else(clientv3.OpGet(o.key))
	resp, err := txn.Commit()
	if err == nil && !resp.Succeeded {
		t.Fatalf("%s is not at revision %d", o.key, o.revision)
	}
	if err == nil {
		o.revision = resp.Header.Revision
	}
	return err
}

func (o *object) remove(t *testing.T, client *clientv3.Client) error {
	resp, err := client.Txn(t.Context()).If(clientv3.Compare(clientv3.ModRevision(o.key), "=", o.revision)).
		Then(clientv3.OpDelete(o.key)).Else(clientv3.OpGet(o.key)).Commit()
	if err == nil && !resp.Succeeded {
		t.Fatalf("%s is not at revision %d", o.key, o.revision)
	}
	return err
}

// With the space used up a Kubernetes cluster keeps its nodes, and can be cleaned up.
func TestSpace_KubernetesGoesOnWithAFullStore(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3, "--quota-backend-bytes=12000000")
	client := newClient(t, c.members...)
	value := func(size int) string { return strings.Repeat("k", size) }
	create := func(key string, size int) (*object, error) {
		o := &object{key: key}
		return o, o.update(t, client, value(size))
	}
	var pods, nodes []*object
	for i := range 40 {
		pod, err := create(fmt.Sprintf("/registry/pods/default/p%d", i), 4000)
		if err != nil {
			t.Fatal(err)
		}
		pods = append(pods, pod)
	}
	for _, key := range []string{"/registry/leases/kube-node-lease/n1", "/registry/minions/n1", "/registry/masterleases/10.0.0.1"} {
		node, err := create(key, 600)
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, node)
	}
	for i := 0; ; i++ {
		_, err := create(fmt.Sprintf("/registry/events/default/e%d", i), 500_000)
		if errors.Is(err, rpctypes.ErrNoSpace) {
			break
		}
		if err != nil || i > 30 {
			t.Fatalf("event %d: error %v, and there is no space", i, err)
		}
	}
	for i := range 200 {
		lease, err := client.Grant(t.Context(), 60)
		if err == nil {
			err = nodes[2].update(t, client, value(600), clientv3.WithLease(lease.ID))
		}
		if err = errors.Join(err, nodes[0].update(t, client, value(600)), nodes[1].update(t, client, value(600+i%9))); err != nil {
			t.Fatalf("heartbeat %d: %v", i, err)
		}
	}
	for _, pod := range pods {
		if err := errors.Join(pod.update(t, client, value(4080)), pod.update(t, client, value(4500)), pod.remove(t, client)); err != nil {
			t.Fatalf("a graceful deletion: %v", err)
		}
	}
	if _, err := create("/registry/pods/default/new", 10); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Errorf("a new object: error %v", err)
	}
	deleted, err := client.Delete(t.Context(), "/registry/events/", clientv3.WithPrefix())
	if err == nil {
		_, err = client.Compact(t.Context(), deleted.Header.Revision)
	}
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the alarm ends, and there is room for new objects", func() error {
		alarms, err := client.AlarmList(t.Context())
		if err == nil && len(alarms.Alarms) > 0 {
			err = fmt.Errorf("%v", alarms.Alarms)
		}
		if err == nil {
			_, err = create("/registry/pods/default/new", 10)
		}
		return err
	})
}
