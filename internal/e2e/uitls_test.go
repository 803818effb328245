package e2e

import (
	"crypto/tls"
	"net/http"
	"slices"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// A member requires client certificates. Their common names are users for `detcdctl ui`. A
// browser's calls are JSON, so it needs a certificate without one, and a password.
func TestUI_WithClientCertificates(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	browserBinary(t)
	a := tlstest.NewAuthority(t, "authority")
	root, alice := a.Issue("root", nil), a.Issue("alice", nil)
	m := startSecure(t, a, "--ui", "--bcrypt-cost=4",
		"--client-cert-auth", "--trusted-ca-file", a.File)
	m.tls = &tls.Config{RootCAs: a.Pool(), Certificates: []tls.Certificate{root.TLS()}}
	client := newClient(t, m)
	fillForUI(t, client)
	direct := "https://" + m.client + "/ui/"
	lend := func(t *testing.T, p tlstest.Pair) string {
		return serveUI(t, "--endpoints", m.client, "--cacert", a.File,
			"--cert", p.CertFile, "--key", p.KeyFile)
	}
	denied := uiStep{Key: "/registry/secrets/default/db", Shows: []string{"roles do not allow"}}

	t.Run("none", func(t *testing.T) {
		anonymous := http.Client{Timeout: suite.Timeout(),
			Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: a.Pool()}}}
		if response, err := anonymous.Get(direct); err == nil {
			response.Body.Close()
			t.Errorf("a client without a certificate gets %s", response.Status)
		}
	})
	t.Run("browser with a common name", func(t *testing.T) {
		advice := []string{"Use `detcdctl ui` instead"}
		visitUI(t, direct, root, uiStep{Shows: advice},
			uiStep{Key: "app/color", Shows: advice, Hides: []string{"blue"}})
	})
	t.Run("browser without one", func(t *testing.T) {
		visitUI(t, direct, a.Issue("", nil), slices.Concat([]uiStep{
			{Shows: []string{"Authentication is enabled"}},
			{Fill: map[string]string{"User": "alice", "Password": "hers"},
				Click: []string{"Log in"}, Shows: []string{"Log out"}},
			denied,
		}, editSteps("app/color", "blue", "green"))...)
		wantPairs(t, client, "app/color=green", "app/color")
	})
	t.Run("lent by a user", func(t *testing.T) {
		visitUI(t, lend(t, alice), tlstest.Pair{}, slices.Concat([]uiStep{
			{Click: []string{"Keys"}, Shows: []string{"size"}, Hides: []string{"registry"}},
			denied,
		}, editSteps("app/size", "width", "large"), []uiStep{
			{Shows: []string{"by alice"}},
			{Click: []string{"Changes"}, Shows: []string{"app/size"}, Hides: []string{"many/"}},
		})...)
		wantPairs(t, client, "app/size=large", "app/size")
	})
	t.Run("lent by root", func(t *testing.T) {
		visitUI(t, lend(t, root), tlstest.Pair{},
			uiStep{Shows: []string{"Healthy", "m0"}},
			uiStep{Key: "/registry/deployments/default/web", Shows: []string{"kind: Deployment"}},
			uiStep{Click: []string{"Storage"}, Shows: []string{"many/"}},
			uiStep{Click: []string{"Leases and locks"}, Shows: []string{"locks/report", "worker"}},
			uiStep{Click: []string{"Users"}, Shows: []string{"alice"}},
			uiStep{Click: []string{"Changes"}, Shows: []string{"locks/report"}},
		)
	})
}
