package call_test

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/backup/etcddb"
)

// Nobody can make a user or a role with a name that etcd's database has no place for. One that is
// there already is used, and deleted, as any other; as long as it is there, a backup says why there
// can be none.
func TestAuth_NamesThatAreTooLong(t *testing.T) {
	c := newCluster(t, 1)
	long, longest := strings.Repeat("n", etcddb.NameMax+1), strings.Repeat("n", etcddb.NameMax)
	want := func(what string, code codes.Code, err error) {
		t.Helper()
		if status.Code(err) != code {
			t.Errorf("%s: %v; want %v", what, err, code)
		}
	}
	options := func(name string) *pb.AuthUserAddRequest { return &pb.AuthUserAddRequest{Name: name, Password: "p"} }
	admitter := func(name string) (user, role error) {
		g := newAdmitter()
		g.Secrets = slowSecrets{check: func() {}}
		call.Do(g, c.members[0], call.Caller{}, &call.UserAdd, options(name), func(_ *pb.AuthUserAddResponse, _ *call.Outcome, e error) { user = e })
		call.Do(g, c.members[0], call.Caller{}, &call.RoleAdd, &pb.AuthRoleAddRequest{Name: name}, func(_ *pb.AuthRoleAddResponse, _ *call.Outcome, e error) { role = e })
		c.settle()
		return user, role
	}
	user, role := admitter(long)
	want("a user with a long name", codes.InvalidArgument, user)
	want("a role with a long name", codes.InvalidArgument, role)
	if len(c.log) > 0 {
		t.Errorf("%d entries came into the log", len(c.log))
	}
	user, role = admitter(longest)
	want("a user with the longest name", codes.OK, user)
	want("a role with the longest name", codes.OK, role)

	for _, r := range []*pb.InternalRaftRequest{{AuthUserAdd: &pb.AuthUserAddRequest{Name: long}}, {AuthRoleAdd: &pb.AuthRoleAddRequest{Name: long}}} {
		want("an entry of an older log", codes.OK, c.append(r).Err)
	}
	c.settle()
	_, err := ask(c, call.UserGrantRole, &pb.AuthUserGrantRoleRequest{User: long, Role: long})
	want("the long role for the long user", codes.OK, err)
	save := func() error {
		s, err := ask(c, call.OpenSnapshot, &pb.SnapshotRequest{})
		if err == nil {
			s.Close()
		}
		return err
	}
	err = save()
	if want("a backup", codes.FailedPrecondition, err); err != nil && !strings.Contains(err.Error(), "delete that user first") {
		t.Errorf("a backup: %v", err)
	}
	_, err = ask(c, call.UserDelete, &pb.AuthUserDeleteRequest{Name: long})
	want("to delete the user", codes.OK, err)
	want("a backup with the role", codes.FailedPrecondition, save())
	_, err = ask(c, call.RoleDelete, &pb.AuthRoleDeleteRequest{Role: long})
	want("to delete the role", codes.OK, err)
	want("a backup with neither", codes.OK, save())
}
