package e2e

import (
	"encoding/base64"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// hashedPassword returns a password in the form of the API field of that name.
func hashedPassword(t *testing.T, password string) string {
	t.Helper()
	hash := must[[]byte](t)(bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost))
	return base64.StdEncoding.EncodeToString(hash)
}

// A request without a plain password must not set the empty password.
func TestAuth_PasswordByHashOrEmpty(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	m := startCluster(t, 1, "--bcrypt-cost=4").members[0]
	client := pb.NewAuthClient(dialRaw(t, m))
	ctx := t.Context()
	ok := must[any](t)
	for _, name := range []string{"root", "admin"} {
		ok(client.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: "old"}))
		ok(client.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: "root"}))
	}
	ok(client.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	asRoot := metadata.AppendToOutgoingContext(ctx, "token", tokenOf(t, m, "root", "old"))

	onlyLogsIn := func(step, user, valid string) {
		t.Helper()
		for _, password := range []string{"", "old", "new"} {
			want := rpctypes.ErrAuthFailed
			if password == valid {
				want = nil
			}
			_, err := client.Authenticate(ctx, &pb.AuthenticateRequest{Name: user, Password: password})
			if rpctypes.Error(err) != want {
				t.Errorf("%s: login with %q: got %v, want %v", step, password, err, want)
			}
		}
	}
	hash := hashedPassword(t, "new")
	for _, step := range []struct {
		name, password, hash, valid string
		refused                     bool
	}{
		{name: "hash", hash: hash, valid: "new"},
		{name: "invalid base64", hash: "$2a$", valid: "new", refused: true},
		{name: "empty", valid: "none"},
		{name: "both, after a lockout", password: "old", hash: hash, valid: "old"},
		{name: "binary hash", hash: "//8=", valid: "none"},
	} {
		_, err := client.UserChangePassword(asRoot, &pb.AuthUserChangePasswordRequest{
			Name: "admin", Password: step.password, HashedPassword: step.hash})
		if (err != nil) != step.refused {
			t.Errorf("%s: error %v", step.name, err)
		}
		onlyLogsIn(step.name, "admin", step.valid)
	}

	ok(client.UserAdd(asRoot, &pb.AuthUserAddRequest{Name: "added", HashedPassword: hash}))
	valid := "new"
	if stockEtcd {
		valid = "" // see docs/differences.md
	}
	onlyLogsIn("added by hash", "added", valid)
}
