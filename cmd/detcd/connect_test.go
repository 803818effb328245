package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// startLine starts a member as run does, from its command line and environment. Its log is in the
// file that is returned.
func startLine(t *testing.T, environ []string, args ...string) (s *server.Server, log string) {
	t.Helper()
	dir := t.TempDir()
	log = filepath.Join(dir, "log")
	o := newOptions()
	args = append([]string{"--data-dir=" + filepath.Join(dir, "data"), "--log-outputs=" + log}, args...)
	if err := o.parseCommandLine(args, &bytes.Buffer{}); err != nil {
		t.Fatal(err)
	}
	cfg, _, err := configure(o, nil, args, environ, false)
	if err != nil {
		t.Fatal(err)
	}
	if s, err = server.Start(cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close(context.Background()) })
	return s, log
}

// serves waits until a member serves clients.
func serves(t *testing.T, s *server.Server, log string) {
	t.Helper()
	select {
	case <-s.Ready():
		return
	case err := <-s.Failed():
		t.Error(err)
	case <-time.After(suite.Timeout()):
	}
	text, _ := os.ReadFile(log)
	t.Fatalf("the member does not serve clients:\n%s", text)
}

// A flag's default reaches the library that it is meant for only here: tests of packages begin with
// a Config of their own. So each port is dialled with each version of TLS, by clients that ask for
// nothing else, and no flag says more than where the certificate is.
func TestCommandLine_EachPortTakesEachVersionOfTLS(t *testing.T) {
	suite.Long(t, suite.RealTime)
	a := tlstest.NewAuthority(t, "a")
	own := a.Issue("member", nil)
	for name, certificates := range map[string][]string{
		"given":             {"--cert-file=" + own.CertFile, "--key-file=" + own.KeyFile, "--peer-cert-file=" + own.CertFile, "--peer-key-file=" + own.KeyFile},
		"of its own making": {"--auto-tls", "--peer-auto-tls"},
	} {
		t.Run(name, func(t *testing.T) {
			ports := processtest.Addresses(t, 4)
			client, web, metrics, peer := ports[0], ports[1], ports[2], ports[3]
			s, log := startLine(t, nil, append(certificates, "--listen-client-urls=https://"+client, "--advertise-client-urls=https://"+client,
				"--listen-client-http-urls=https://"+web, "--listen-metrics-urls=https://"+metrics,
				"--listen-peer-urls=https://"+peer, "--initial-advertise-peer-urls=https://"+peer, "--initial-cluster=default=https://"+peer)...)
			serves(t, s, log)
			for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
				c := &tls.Config{MaxVersion: version, InsecureSkipVerify: true}
				for _, port := range []string{client, peer} {
					conn, err := tls.Dial("tcp", port, c)
					if err != nil {
						t.Errorf("%s of %q: %v", tls.VersionName(version), ports, err)
						continue
					}
					if got := conn.ConnectionState().Version; got != version {
						t.Errorf("%s was asked for, %s is spoken", tls.VersionName(version), tls.VersionName(got))
					}
					conn.Close()
				}
				c.ClientSessionCache = tls.NewLRUClientSessionCache(1)
				browser := &http.Client{Transport: &http.Transport{TLSClientConfig: c}, Timeout: suite.Timeout()}
				for i, port := range []string{web, web, metrics, metrics} {
					answer, err := browser.Get("https://" + port + "/health")
					if err != nil {
						t.Errorf("%s: %v", tls.VersionName(version), err)
						continue
					}
					text, err := io.ReadAll(answer.Body)
					answer.Body.Close()
					browser.CloseIdleConnections()
					if resumed := answer.TLS.DidResume; resumed != (i > 0) {
						t.Errorf("%s, connection %d: went on with the earlier session: %v", tls.VersionName(version), i, resumed)
					}
					if want := `{"health":"true","reason":""}`; err != nil || string(text) != want {
						t.Errorf("%s: %q, %v", tls.VersionName(version), text, err)
					}
				}
			}
		})
	}
}

// Members dial each other with the same flags. A cluster of two serves only when they have met.
func TestCommandLine_MembersMeetWithTheOldestTLS(t *testing.T) {
	suite.Long(t, suite.RealTime)
	a := tlstest.NewAuthority(t, "a")
	own := a.Issue("member", nil)
	peers := processtest.Addresses(t, 2)
	var members []*server.Server
	var logs []string
	for i, peer := range peers {
		s, log := startLine(t, nil, fmt.Sprint("--name=m", i), "--tls-max-version=TLS1.2", "--peer-cert-file="+own.CertFile, "--peer-key-file="+own.KeyFile,
			"--peer-trusted-ca-file="+a.File, "--peer-client-cert-auth", "--listen-client-urls=http://127.0.0.1:0", "--advertise-client-urls=http://127.0.0.1:0",
			"--listen-peer-urls=https://"+peer, "--initial-advertise-peer-urls=https://"+peer, fmt.Sprintf("--initial-cluster=m0=https://%s,m1=https://%s", peers[0], peers[1]))
		members, logs = append(members, s), append(logs, log)
	}
	for i, s := range members {
		serves(t, s, logs[i])
	}
}
