package e2e

import (
	"os/exec"
	"slices"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// etcd lacks detcd's own calls, so the web UI must get along with the v3 API.
func TestUI_AgainstStockEtcd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	browserBinary(t)
	etcd := stockServer(t)
	m := newCluster(t, 1, "--bcrypt-cost=4").members[0]
	m.command = func(_ string, args ...string) *exec.Cmd { return exec.Command(etcd, args...) }
	m.start()
	m.awaitServing()
	fillForUI(t, newClient(t, m))
	m.login = login{"root", "secret"}
	client := newClient(t, m)

	t.Run("root", func(t *testing.T) {
		url := serveUI(t, "--endpoints", m.client, "--user", "root:secret")
		visitUI(t, url, tlstest.Pair{}, slices.Concat([]uiStep{
			// Without the members' own verdict, the page must not call the cluster healthy.
			{Shows: []string{"Unchecked", "m0"}, Hides: []string{"Healthy"}},
			{Key: "/registry/deployments/default/web", Shows: []string{"kind: Deployment"}},
			{Key: "/registry/secrets/default/db", Shows: []string{"Reveal secret"},
				Hides: []string{"hunter2"}},
		}, editSteps("app/color", "blue", "green"), []uiStep{
			{Click: []string{"Restore…"}, Shows: []string{"Restore revision"}},
			// The editor closes once the write is done.
			{Click: []string{"Save"}, Shows: []string{"Delete…"}},
			{Click: []string{"Leases and locks"}, Shows: []string{"locks/report", "worker"}},
			{Click: []string{"Users"}, Shows: []string{"alice"}},
			{Click: []string{"Changes"}, Shows: []string{"app/color"}, Hides: []string{"Storage"}},
		})...)
		got, err := client.Get(t.Context(), "app/color")
		noError(t, err)
		if kv := got.Kvs[0]; string(kv.Value) != "blue" || kv.Version != 3 {
			t.Errorf("after an edit and a restore, etcd has %v", kv)
		}
	})
	t.Run("user", func(t *testing.T) {
		visitUI(t, serveUI(t, "--endpoints", m.client, "--user", "alice:hers"), tlstest.Pair{},
			uiStep{Shows: []string{"m0"}},
			uiStep{Click: []string{"Keys", "size"}, Shows: []string{"width"},
				Hides: []string{"registry"}},
			uiStep{Click: []string{"Changes"}, Shows: []string{"app/size"}, Hides: []string{"many/"}},
		)
	})
}
