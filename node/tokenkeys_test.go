package node

import (
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// newRestored is a cluster with a restored key for tokens, at which its leader is about to look.
// Each request has an entry of its own there. keys counts the keys that were made.
func newRestored(t *testing.T, timeout time.Duration) (c *cluster, l *testMember, keys *int) {
	c = newCluster(t, 3, func(c *core.Config) {
		c.MaxBatchRequests = 1
		c.RequestTimeout = timeout
		c.Limits.RunAheadBytes = 1 // so that a slow disk delays the leader's apply
	})
	l, keys = c.leader().raised(), new(int)
	const root = statemachine.RootName
	l.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: root}})
	l.apply(&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: root, Role: root}})
	l.apply(&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{},
		Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: membership.RestoredKeyPrefix}})
	c.run(time.Second)
	for _, s := range c.members {
		s.member.ports.TokenKey = func() string { *keys++; return "new" }
	}
	return c, l, keys
}

func (s *testMember) tokenKey() string { return string(s.member.machine.Published().TokenKey()) }

// Raft drops the first try, as the leader hands over to a member that does not answer.
func TestTokenKeys_NobodyJoinsBeforeOneEntryHasReplacedTheKey(t *testing.T) {
	c, l, keys := newRestored(t, 0)
	f, away := c.testMember(l.id%3+1), c.testMember((l.id+1)%3+1)
	newKey := l.member.ports.TokenKey
	l.member.ports.TokenKey = nil
	joined := f.join()
	if c.run(time.Second); *joined != 0 {
		t.Fatal("a member has joined with the restored key")
	}
	before := l.member.Status().Applied
	away.cut, l.member.ports.TokenKey = true, newKey
	l.turn(func() { l.member.raft.TransferLeader(uint64(away.id)) })
	c.until("it has joined", func() bool { return *joined > 0 })
	if entries := l.member.Status().Applied - before; f.tokenKey() != "new" || entries != 1 || *keys < 2 {
		t.Errorf("the key is %q, after %d entries and %d tries", f.tokenKey(), entries, *keys)
	}
}

func TestTokenKeys_ALateOneDoesNotSwitchAuthenticationOn(t *testing.T) {
	c, old, keys := newRestored(t, 0)
	old.cut = true
	l := c.leader()
	c.until("the key is replaced", func() bool { return l.tokenKey() == "new" })
	off := &pb.InternalRaftRequest{AuthDisable: &pb.AuthDisableRequest{}}
	statemachine.MemberCaller.Sign(off)
	l.apply(off)
	old.cut = false
	c.run(10 * time.Second)
	if on, _ := old.member.machine.Published().Auth(); on || *keys != 2 {
		t.Errorf("authentication is on: %v, and %d keys were made", on, *keys)
	}
}

// Others may have applied the entry, and serve.
func TestTokenKeys_AnEntryInTheLogIsNotProposedAgain(t *testing.T) {
	c, l, keys := newRestored(t, 100*time.Millisecond)
	l.hang(&l.member.ports.WALLane)
	if c.run(500 * time.Millisecond); *keys != 1 || l.member.Status().ProposalsFailed == 0 {
		t.Errorf("%d keys were made, and %d requests given up", *keys, l.member.Status().ProposalsFailed)
	}
}

// Nobody hears of the refusal, as the proposal was given up before.
func TestTokenKeys_AnEntryThatIsRefusedLateIsProposedAgain(t *testing.T) {
	mark.Named("a leader's proposal of a new token signing key has an unknown outcome").Expect(t)
	c, l, keys := newRestored(t, 100*time.Millisecond)
	l.stall(300 * time.Millisecond)
	l.proposeStaleKey()
	c.until("the key is replaced", func() bool { return l.tokenKey() == "new" })
	if c.run(5 * time.Second); *keys != 2 || l.failed != nil {
		t.Errorf("%d keys were made, and the member has ended with %v", *keys, l.failed)
	}
}

func TestTokenKeys_ARefusalEndsTheMemberUnlessTheKeyWasReplaced(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		c, l, _ := newRestored(t, 0)
		l.member.ports.TokenKey = func() string { return "late" }
		if replaced { // another member's proposal comes first
			off := &pb.InternalRaftRequest{AuthDisable: &pb.AuthDisableRequest{}}
			on := &pb.InternalRaftRequest{
				AuthEnable:   &pb.AuthEnableRequest{},
				Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: "first"},
			}
			statemachine.MemberCaller.Sign(off)
			statemachine.MemberCaller.Sign(on)
			l.member.proposals.ProposePairInTerm(off, on, func(core.Applied, error) {})
		}
		l.proposeStaleKey()
		c.run(time.Second)
		if errors.Is(l.failed, rpctypes.ErrGRPCInvalidAuthToken) == replaced || l.tokenKey() == "late" {
			t.Errorf("replaced %v: the member ends with %v, and has the key %q", replaced, l.failed, l.tokenKey())
		}
	}
}

// proposeStaleKey makes the leader propose a new key with an outdated auth revision, once.
func (s *testMember) proposeStaleKey() {
	m := s.member
	stale := &staleProposer{Proposer: m.proposals}
	*m.tokenKeys = *membership.NewTokenKeys(&m.env.Env, &m.layers.membership, m.log, stale)
	s.turn(func() {})
}

type staleProposer struct {
	core.Proposer
	used bool
}

func (p *staleProposer) ProposePairInTerm(off, on *pb.InternalRaftRequest, done func(core.Applied, error)) {
	if !p.used {
		p.used = true
		logentry.Caller{User: statemachine.RootName}.Sign(off)
	}
	p.Proposer.ProposePairInTerm(off, on, done)
}
