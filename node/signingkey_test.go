package node

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// One member's build keeps the format from rising, so the key from the restore stays.
func TestRestoredTokenKey_KeepsMembersFromServing(t *testing.T) {
	c := newSeats(t, 3, nil)
	older := c.testMember(3)
	older.known = format.SigningKeys - 1
	for _, s := range c.members {
		s.open()
	}
	l := c.elect(1)
	c.run(time.Second)
	const root = statemachine.RootName
	l.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: root}})
	l.apply(&pb.InternalRaftRequest{
		AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: root, Role: root}})
	l.apply(&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{},
		Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: statemachine.RestoredTokenKey}})
	joined := l.join()
	if c.run(3 * time.Second); *joined != 0 {
		t.Fatal("a member has joined with the restored key")
	}
	warnings := strings.Join(l.lines[port.Warn], "\n")
	if strings.Count(warnings, "run this version of detcd on all members") != 1 {
		t.Errorf("the warnings are:\n%s", warnings)
	}
	older.kill()
	older.known = 0
	older.open()
	c.until("it has joined", func() bool { return *joined > 0 })
}
