package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/acktest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

func errorOf[T any](_ T, err error) error { return err }

// withAnn switches users on, and returns clients of root and of ann, who has these rights to "a".
func withAnn(t *testing.T, m *member, may clientv3.PermissionType) (root, ann *clientv3.Client) {
	c, ctx := newClient(t, m), t.Context()
	for _, name := range []string{"root", "ann"} {
		noError(t, errors.Join(errorOf(c.UserAdd(ctx, name, name)), errorOf(c.RoleAdd(ctx, name)),
			errorOf(c.UserGrantRole(ctx, name, name))))
	}
	noError(t, errorOf(c.RoleGrantPermission(ctx, "ann", "a", "", may)))
	noError(t, errorOf(c.AuthEnable(ctx)))
	m.login = login{"ann", "ann"}
	ann = newClient(t, m)
	m.login = login{"root", "root"}
	return newClient(t, m), ann
}

// What only the log of a killed etcd has, has the effect that it had there. Where that depends on
// its version, the start is refused, and the way that it names leads to the same keys.
func TestTakeover_TheEndOfTheLogHasTheEffectThatItHad(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	etcd, ctx := stockServer(t), t.Context()
	const both = clientv3.PermissionType(clientv3.PermReadWrite)
	for name, write := range map[string]func(*testing.T, *member) error{
		"a plain transaction": func(t *testing.T, m *member) error {
			_, ann := withAnn(t, m, both)
			return errorOf(ann.Txn(ctx).Then(clientv3.OpPut("a", "1")).Commit())
		},
		"a shared lease": func(t *testing.T, m *member) error {
			root, ann := withAnn(t, m, both)
			lease, err := root.Grant(ctx, 1000)
			noError(t, err)
			with := clientv3.WithLease(lease.ID)
			noError(t, errorOf(root.Put(ctx, "b", "1", with)))
			return errorOf(ann.Txn(ctx).Then(clientv3.OpPut("a", "1", with)).Commit())
		},
		"the former value": func(t *testing.T, m *member) error {
			_, ann := withAnn(t, m, clientv3.PermissionType(clientv3.PermWrite))
			put := clientv3.OpPut("a", "1", clientv3.WithPrevKV())
			return errorOf(ann.Txn(ctx).Then(put).Commit())
		},
	} {
		t.Run(name, func(t *testing.T) {
			// Without the flag, the log alone has the last 100 ms.
			m := newCluster(t, 1, "--backend-batch-interval=1h", "--logger=zap",
				"--bcrypt-cost=4").members[0]
			m.runBuild(etcd)
			m.start()
			m.awaitServing()
			t.Log("etcd answers with the error", write(t, m))
			noError(t, errorOf(newClient(t, m).Put(ctx, "later", "1")))
			keys := func() string {
				all, err := newClient(t, m).Get(ctx, "", clientv3.WithFromKey())
				noError(t, err)
				return fmt.Sprint("revision ", all.Header.Revision, all.Kvs)
			}
			want := keys()
			m.kill()
			next := newCluster(t, 1, "--data-dir", m.dir)
			if next.members[0].login = m.login; name == "a plain transaction" {
				next.startAll()
			} else {
				refuses(t, next.members[0], "some etcd versions accept", "migrate with a snapshot")
				m.start()
				// Until then a login finds authentication off.
				eventually(t, "etcd has applied its log", func() error {
					return errorOf(output(ourEtcdctl(t), "--endpoints", m.client,
						"--user=root:root", "get", "later"))
				})
				file := filepath.Join(t.TempDir(), "snapshot")
				m.saveTo(ourEtcdctl(t), file)
				next = newCluster(t, 1)
				next.restored(file, m.login, "--keep-revisions")
			}
			m = next.members[0]
			if got := keys(); got != want {
				t.Errorf("detcd has\n%s\netcd had\n%s", got, want)
			}
		})
	}
}

// Patroni takes no answer whose term is lower than one that it has seen under that cluster id.
func TestTakeover_RollbackLowersNoTerm(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	etcd := stockServer(t)
	m := newCluster(t, 1, "--logger=zap").members[0]
	run := func() *pb.ResponseHeader {
		m.start()
		m.awaitServing()
		defer m.kill()
		put, err := newClient(t, m).Put(t.Context(), "w", "v")
		noError(t, err)
		return put.Header
	}
	m.runBuild(etcd)
	run()
	m.command = nil
	before := run()
	noError(t, os.Rename(m.dir, m.dir+"-detcd"))
	runs(t, ownUtl(t), "export", "--data-dir", m.dir+"-detcd", "--to", m.dir)
	m.runBuild(etcd)
	if after := run(); after.ClusterId == before.ClusterId && after.RaftTerm < before.RaftTerm {
		t.Errorf("detcd has said %v, and etcd says %v", before, after)
	}
}

// For each /health, etcd 3.4 puts a request of the API v2 into its log.
func TestTakeover_AfterAHealthCheck(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	m := newCluster(t, 1, "--logger=zap").members[0]
	m.runBuild(stockServer(t))
	m.start()
	m.awaitServing()
	put, err := newClient(t, m).Put(t.Context(), "w", "v")
	noError(t, err)
	health, err := http.Get("http://" + m.client + "/health")
	noError(t, err)
	noError(t, health.Body.Close())
	m.kill()
	m.command = nil
	m.start()
	m.awaitServing()
	holdsAll(t, m, []acktest.Write{{Key: "w", Value: "v", Revision: put.Header.Revision}})
}
