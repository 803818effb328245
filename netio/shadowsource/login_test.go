package shadowsource

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestLogin_ALearnersTokenComesFromAVoter(t *testing.T) {
	voter := new(fake).serve(t)
	first := (&fake{voter: voter}).serve(t)
	second := (&fake{voter: voter}).serve(t)
	s, _ := open(t, Config{Endpoints: []string{first.url, second.url, voter.url},
		User: "root", PasswordFile: writePassword(t, t.TempDir(), "secret")})
	for i, password := range []string{"", "secret", "secret"} {
		if logins := voter.setPassword(password); logins != i {
			t.Errorf("%d logins, want %d", logins, i)
		}
		for range 2 {
			if _, err := ask(s, first.url, &pb.StatusRequest{}); err != nil {
				t.Fatalf("round %d: %v", i, err)
			}
		}
	}
}

func TestAsk_AnEmptyLoginShowsWhetherAuthenticationIsEnabled(t *testing.T) {
	f := new(fake).serve(t)
	s, _ := open(t, Config{Endpoints: []string{f.url}})
	for password, want := range map[string]error{
		"": rpctypes.ErrGRPCAuthNotEnabled, "secret": rpctypes.ErrGRPCAuthFailed,
	} {
		f.setPassword(password)
		if _, err := ask(s, f.url, &pb.AuthenticateRequest{}); !matchesMessage(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
