package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
	"github.com/detcd/detcd/node/inspectpb"
)

// DETCD_E2E_ETCD names another etcd than that of go.mod.
func TestFollow_StockEtcdUnderLoad(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	followUnderLoad(t, newSource(t, 3))
}

func TestFollow_DetcdUnderLoad(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	followUnderLoad(t, newCluster(t, 3, "--bcrypt-cost=4"))
}

// followUnderLoad has three members follow a source with TLS and users, while both lose their
// leaders, and then promotes them.
func followUnderLoad(t *testing.T, source *cluster) {
	ctx, password := t.Context(), filepath.Join(t.TempDir(), "password")
	flags := secureSource(t, source, "no-user")
	client := newClient(t, source.members...)
	setPassword := func(word string) {
		if err := os.WriteFile(password, []byte(word+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	setPassword("first-secret")
	must[*clientv3.AuthUserAddResponse](t)(client.UserAdd(ctx, "shadow", "first-secret"))
	must[*clientv3.AuthUserGrantRoleResponse](t)(client.UserGrantRole(ctx, "shadow", "root"))
	lease := must[*clientv3.LeaseGrantResponse](t)(client.Grant(ctx, 3600)).ID
	put(t, client, "app/leased", "1", clientv3.WithLease(lease))

	writes := loadSource(t, client)
	writes.awaitSteps(100) // the snapshot has a history, and a compaction
	must[*clientv3.CompactResponse](t)(client.Compact(ctx, headRevision(t, source)-20))
	s := startShadow(t, source, 3,
		append(flags, "--follow-user=shadow", "--follow-password-file="+password)...)
	reads, compactions := s.readFresh(client), s.compactSource(client)
	getOn := func(when string) {
		t.Helper()
		writes.awaitSteps(20)
		reads.awaitSteps(5)
		s.awaitEqual(when)
	}
	getOn("after the copy")
	s.refusesWrites(lease)

	for user, word := range map[string]string{"shadow": "second-secret", "alice": "new-word"} {
		eventually(t, "a password changes", func() error {
			_, err := client.UserChangePassword(ctx, user, word)
			return err
		})
	}
	setPassword("second-secret")
	getOn("with new passwords")
	rounds := 1
	if full {
		rounds = 5
	}
	for range rounds {
		for i, c := range []*cluster{source, s.cluster} {
			leader := c.leader()
			leader.kill()
			getOn("without the leader of the " + []string{"source", "shadow"}[i])
			leader.start()
			leader.awaitServing()
		}
		compactions.awaitSteps(1)
		getOn("with all members")
	}
	for _, m := range s.members {
		if n := metric(t, m, "etcd_server_lease_expired_total"); n != 0 {
			t.Errorf("%s has let %v leases expire", m.name, n)
		}
	}

	s.command(&inspectpb.ShadowCommand{Action: inspectpb.ShadowCommand_PROMOTE})
	final := s.awaitPhase("frozen").GetFinalRevision()
	for _, w := range []*workload{writes, reads, compactions} {
		w.stop()
	}
	if _, err := client.Put(ctx, "late", "1"); !errors.Is(err, rpctypes.ErrCorrupt) {
		t.Errorf("a put at the frozen source: %v", err)
	}
	s.sameHashes()
	term := must[*clientv3.GetResponse](t)(client.Get(ctx, "k")).Header.RaftTerm
	source.kill()
	step := s.awaitPhase("silent").GetStep()
	s.command(&inspectpb.ShadowCommand{Action: inspectpb.ShadowCommand_CONFIRM, Step: step})
	s.awaitPhase("promoted")
	s.takesWrites(final, term, lease)
	s.dialsNothing()
	for _, m := range s.members {
		for _, word := range []string{"hash mismatch", "first-secret", "second-secret"} {
			if m.says(word) == nil {
				t.Errorf("the log of %s has %q", m.name, word)
			}
		}
	}
}

// secureSource starts a source that wants certificates and users. It returns the flags with
// which a shadow shows a certificate of that name.
func secureSource(t *testing.T, source *cluster, name string) (flags []string) {
	a := tlstest.NewAuthority(t, "authority")
	own, theirs := a.Issue("server", nil), a.Issue(name, nil)
	for _, m := range source.members {
		m.flags = append(m.flags, "--listen-client-urls", "https://"+m.client,
			"--advertise-client-urls", "https://"+m.client, "--client-cert-auth",
			"--cert-file", own.CertFile, "--key-file", own.KeyFile, "--trusted-ca-file", a.File)
		m.tls = &tls.Config{RootCAs: a.Pool(), Certificates: []tls.Certificate{theirs.TLS()}}
	}
	enableAuth(t, newClient(t, source.startAll().members[0]), "old-word")
	for _, m := range source.members {
		m.connection.Close()
		m.connection, m.login = nil, login{"root", "root-word"}
	}
	headRevision(t, source)
	return []string{"--follow-cacert=" + a.File, "--follow-cert=" + theirs.CertFile,
		"--follow-key=" + theirs.KeyFile}
}

// loadSource writes in all ways that make revisions. Half of its leases are left to expire.
func loadSource(t *testing.T, client *clientv3.Client) *workload {
	w := newWorkload(t, "writes at the source")
	key := func() string { return fmt.Sprint("k/", rand.N(200)) }
	value := func() string { return strings.Repeat("v", rand.N(1<<rand.N(15))) }
	w.loop(func(ctx context.Context) error {
		_, err := client.Put(ctx, key(), value())
		return err
	})
	w.loop(func(ctx context.Context) error {
		other := "t/" + key()
		_, err := client.Txn(ctx).If(clientv3.Compare(clientv3.Version(other), "=", 0)).
			Then(clientv3.OpPut(other, value()), clientv3.OpDelete(key()), clientv3.OpPut("t", "")).
			Else(clientv3.OpDelete(other, clientv3.WithPrefix()), clientv3.OpPut(key(), value())).Commit()
		return err
	})
	w.loop(func(ctx context.Context) error {
		time.Sleep(10 * pace)
		lease, err := client.Grant(ctx, 2)
		for i := 0; err == nil && i < 2; i++ {
			_, err = client.Put(ctx, "l/"+key(), value(), clientv3.WithLease(lease.ID))
		}
		if err == nil && rand.N(2) == 0 {
			_, err = client.Revoke(ctx, lease.ID)
		}
		return err
	})
	return w
}

// readFresh writes at the source, and must find that at once at the shadow.
func (s *shadowOf) readFresh(source *clientv3.Client) *workload {
	w := newWorkload(s.t, "reads at the shadow")
	w.loop(func(ctx context.Context) error {
		wrote, err := source.Put(ctx, "fresh", "")
		if err != nil {
			return err
		}
		got, err := s.client.Get(ctx, "fresh")
		if err == nil && (len(got.Kvs) == 0 || got.Kvs[0].ModRevision < wrote.Header.Revision) {
			s.t.Errorf("after a put at revision %d the shadow has %v", wrote.Header.Revision, got)
		}
		return err
	})
	return w
}

// compactSource compacts now and then, up to what the shadow has.
func (s *shadowOf) compactSource(source *clientv3.Client) *workload {
	w := newWorkload(s.t, "compactions at the source")
	w.loop(func(ctx context.Context) error {
		select {
		case <-time.After(2*time.Second + rand.N(2*time.Second)):
		case <-ctx.Done():
		}
		got, err := s.client.Get(ctx, "fresh", clientv3.WithSerializable())
		if err == nil {
			_, err = source.Compact(ctx, got.Header.Revision-rand.Int64N(3))
		}
		return err
	})
	return w
}

func (s *shadowOf) refusesWrites(lease clientv3.LeaseID) {
	c, ctx := s.client, s.t.Context()
	for what, write := range map[string]func() (any, error){
		"put":     func() (any, error) { return c.Put(ctx, "k", "v") },
		"delete":  func() (any, error) { return c.Delete(ctx, "app/leased") },
		"txn":     func() (any, error) { return c.Txn(ctx).Then(clientv3.OpPut("k", "v")).Commit() },
		"grant":   func() (any, error) { return c.Grant(ctx, 10) },
		"revoke":  func() (any, error) { return c.Revoke(ctx, lease) },
		"compact": func() (any, error) { return c.Compact(ctx, 1) },
		"user":    func() (any, error) { return c.UserDelete(ctx, "alice") },
	} {
		if _, err := write(); err == nil || !strings.Contains(err.Error(), s.source.members[0].client) {
			s.t.Errorf("%s at the shadow: %v; want to be told where the source is", what, err)
		}
	}
}

// takesWrites looks at a shadow that was promoted at a revision and a term of its source.
func (s *shadowOf) takesWrites(final int64, term uint64, lease clientv3.LeaseID) {
	t, ctx := s.t, s.t.Context()
	asAlice := *s.members[0]
	asAlice.login = login{"alice", "new-word"}
	alice := newClient(t, &asAlice)
	eventually(t, "a put after the promotion", func() error {
		wrote, err := alice.Put(ctx, "app/after", "1")
		if err == nil && (wrote.Header.Revision <= final || wrote.Header.RaftTerm <= term) {
			t.Errorf("%v, after revision %d and term %d", wrote.Header, final, term)
		}
		return err
	})
	if _, err := alice.Put(ctx, "other", "1"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("a put beyond her role: %v", err)
	}
	left := must[*clientv3.LeaseTimeToLiveResponse](t)(
		s.client.TimeToLive(ctx, lease, clientv3.WithAttachedKeys()))
	if left.GrantedTTL != 3600 || left.TTL <= 0 || len(left.Keys) != 1 {
		t.Errorf("the source's lease: %+v", left)
	}
}

// dialsNothing starts a promoted cluster again with --follow, and listens where that leads.
func (s *shadowOf) dialsNothing() {
	s.kill()
	l := must[net.Listener](s.t)(net.Listen("tcp", freeAddress(s.t))).(*net.TCPListener)
	defer l.Close()
	for _, m := range s.members {
		m.flags[slices.Index(m.flags, followFlag(s.source))] = "--follow=https://" + l.Addr().String()
	}
	s.startAll()
	headRevision(s.t, s.cluster)
	_ = l.SetDeadline(time.Now().Add(100 * time.Millisecond))
	if conn, err := l.Accept(); err == nil {
		conn.Close()
		s.t.Error("a promoted cluster has dialled what --follow names")
	}
}
