package etcddb

import (
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/detcd/detcd/statemachine/auth"
)

// A user that etcd has locked out must not become a --no-password user, which is permanent.
func TestImport_LockedUserCanGetAPasswordAgain(t *testing.T) {
	for noPassword, want := range map[bool]string{false: auth.LockedHash, true: ""} {
		var a metadataReader
		row := &authpb.User{Name: []byte("u"), Options: &authpb.UserAddOptions{NoPassword: noPassword}}
		if err := a.readUser(nil, encode(row)); err != nil {
			t.Fatal(err)
		}
		if got := string(a.Auth.Users[0].GetPassword()); got != want {
			t.Errorf("no_password=%v: hash %q, want %q", noPassword, got, want)
		}
	}
}
