package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// addMember makes a member that joins the cluster, and adds it there. It is not started.
func (c *cluster) addMember(through *member, learner bool) (*member, uint64) {
	c.t.Helper()
	one := newCluster(c.t, 1).members[0]
	c.joined++
	one.name, one.login = fmt.Sprintf("new%d", c.joined), through.login
	one.flags = processtest.Flags(one.name, one.dir, "http://"+one.client, one.peerURL(),
		"--initial-cluster-state", "existing")
	if c.prepare != nil {
		c.prepare(one)
	}
	initial := initialCluster(append([]*member{one}, c.members...))
	one.flags = append(one.flags, "--initial-cluster", initial)
	client := newClient(c.t, through)
	var id uint64
	eventually(c.t, "a member is added", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		add := client.MemberAdd
		if learner {
			add = client.MemberAddAsLearner
		}
		resp, err := add(ctx, []string{one.peerURL()})
		if err == nil {
			id = resp.Member.ID
		}
		return err
	})
	c.members = append(c.members, one)
	return one, id
}

// removeMember removes a member, through another one, and forgets it.
func (c *cluster) removeMember(through, gone *member) {
	c.t.Helper()
	s, err := through.status()
	if err != nil {
		c.t.Fatal(err)
	}
	client, id := newClient(c.t, through), uint64(0)
	list, err := client.MemberList(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	for _, m := range list.Members {
		if m.PeerURLs[0] == gone.peerURL() {
			id = m.ID
		}
	}
	eventually(c.t, fmt.Sprintf("%s is removed from cluster %x", gone.name, s.Header.ClusterId), func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_, err := client.MemberRemove(ctx, id)
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil // an earlier attempt of unknown outcome
		}
		return err
	})
	c.members = c.others(gone)
}

// All members of a cluster are replaced, one after the other, under load, with TLS and certificates on all sides; the certificates and their authority are exchanged on the way.
// What the clients see is linearizable. They are stock clients, and meet no error that these do not hide.
func TestMembers_AllAreReplacedUnderLoad(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	old, young := tlstest.NewAuthority(t, "old"), tlstest.NewAuthority(t, "young")
	s := startSecured(t, old, young)
	clients, pause := 20, 50*time.Millisecond
	if full {
		clients, pause = 200, 100*time.Millisecond
	}
	r, w := newRegisters(), newWorkload(t, "requests")
	for i := range clients {
		client, err := clientv3.New(clientv3.Config{Endpoints: endpoints(s.members), TLS: s.members[0].tls, AutoSyncInterval: time.Second, Logger: zap.NewNop(),
			DialOptions: r.DialOptions(fmt.Sprint("client ", i))})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		step := r.step(client, i, i%(clients/5))
		w.loop(func(ctx context.Context) error {
			time.Sleep(pause)
			return step(ctx)
		})
	}
	some := int64(10 * clients)
	exchanges := []func(){
		func() { s.exchange(nil, old, young) },
		func() {
			s.exchange(young, old, young)
			s.show(young.Issue("client", nil))
		},
		func() { s.exchange(nil, young) },
	}
	for i, gone := range s.members {
		w.awaitSteps(some)
		if !stockEtcd { // which reads authorities once
			exchanges[i]()
			s.reconnect(s.issuer, young.Issue("client", nil))
		}
		w.awaitSteps(some)
		through := s.others(gone)[0]
		joining, id := s.addMember(through, true)
		joining.start()
		client := newClient(t, through)
		eventually(t, joining.name+" is promoted", func() error {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			_, err := client.MemberPromote(ctx, id)
			return err
		})
		joining.awaitServing()
		s.removeMember(through, gone)
		if state := gone.awaitExit(suite.Timeout()); !stockEtcd && (state.ExitCode() != 0 || !strings.Contains(gone.logText(), "removed from the cluster")) {
			t.Errorf("%s was removed and ended with %v:\n%s", gone.name, state, gone.logTail())
		}
	}
	w.awaitSteps(some)
	w.stop()
	r.check(t)
	equalMembers(t, s.cluster, nil)
}

// A member that was down when it was removed finds out when it comes back, also when all others were started anew since.
func TestMembers_WhoWasRemovedWhileItWasDownIsTold(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 3)
	if !stockEtcd { // a new cluster can remove members once all of its initial members were there, some ticks after the first election
		c.members[0].awaitRaised()
	}
	gone := c.members[2]
	gone.kill()
	c.removeMember(c.members[0], gone)
	c.kill()
	for _, m := range c.members {
		m.start()
	}
	c.awaitServing()
	gone.start()
	if state := gone.awaitExit(suite.Timeout()); state.ExitCode() != 0 || !strings.Contains(gone.logText(), "permanently removed from the cluster") {
		t.Errorf("it ended with %v:\n%s", state, gone.logTail())
	}
	// Its place is taken by a new one.
	one, _ := c.addMember(c.members[0], false)
	one.start()
	one.awaitServing()
	putThrough(t, newClient(t, one), "new", 5)
}

// A member that was never added says what the cluster has, and what to do.
func TestMembers_WhoWasNotAddedIsToldWhatTheClusterHas(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 1)
	one := newCluster(t, 1).members[0]
	one.flags = append(one.flags, "--initial-cluster-state", "existing", "--initial-cluster", "m0=http://"+one.peer+",other=http://"+c.members[0].peer)
	one.start()
	state := one.awaitExit(suite.Timeout())
	if text := one.logText(); state.ExitCode() != 1 || !strings.Contains(text, "m0=http://"+c.members[0].peer) || !strings.Contains(text, "detcdctl member add") {
		t.Errorf("it ended with %v:\n%s", state, text)
	}
}

// If all disks are empty, the initial members can't tell that this is not their first start.
// docs/production.md advises the flag that tells them.
func TestMembers_InitialMembersThatAreToldOfTheClusterFoundNoSecondOne(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	all := newCluster(t, 3).members
	for _, m := range all {
		m.flags = append(m.flags, "--initial-cluster-state=existing")
		m.start()
	}
	for _, m := range all {
		awaitLine(t, m, "waiting to join the cluster")
	}
	for _, m := range all {
		if status, err := m.status(); err == nil {
			t.Errorf("%s serves: %v", m.name, status)
		}
	}
}

// A member that bootstraps another cluster than the others, because its flags differ, waits, and
// says what differs. One that joins with the wrong list of members ends, and says what the list has
// to be.
func TestMembers_WhoseFlagsDifferIsToldWhich(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	c := newCluster(t, 3)
	filesMissing := c.members[2]
	filesMissing.flags = append(filesMissing.flags, "--initial-cluster-token", "another")
	for _, m := range c.members {
		m.start()
	}
	defer filesMissing.kill()
	const mismatch = "peers belong to a different cluster than this member"
	awaitLine(t, filesMissing, mismatch, `--initial-cluster-token (\"another\" here) differs`)
	awaitLine(t, c.members[0], mismatch, filesMissing.peerURL())

	other := startCluster(t, 1)
	one, _ := other.addMember(other.members[0], true)
	right := "new1=http://" + one.peer + ",m0=http://" + other.members[0].peer
	one.flags = append(one.flags, "--initial-cluster", right+",gone=http://127.0.0.1:1")
	one.start()
	state := one.awaitExit(suite.Timeout())
	if text := one.logText(); state.ExitCode() != 1 || !strings.Contains(text, "member count is unequal") || !strings.Contains(text, "it lists gone=http://127.0.0.1:1") ||
		!strings.Contains(text, "Start with --initial-cluster="+right) {
		t.Errorf("it ended with %v:\n%s", state, text)
	}
}
