package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// waitLimit is how long a test waits for what must come. No healthy server needs it.
const waitLimit = 2 * time.Minute

// eventually calls try until it returns nil.
func eventually(t testing.TB, what string, try func() error) {
	t.Helper()
	if err := processtest.Retry(waitLimit, 50*time.Millisecond, try); err != nil {
		t.Fatalf("%s: still not after %v: %v", what, waitLimit, err)
	}
}

// certificates creates those of the members m1, m2 and m3 and of a client, and returns their
// directory.
func certificates(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.Command(os.Getenv("DETCDUTL"), "certs", dir, "--client=client",
		"--member=m1=127.0.0.1,m2=127.0.0.1,m3=127.0.0.1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("$DETCDUTL certs: %v\n%s", err, out)
	}
	return dir
}

// process is a program that runs, and is started again with the same command.
type process struct {
	*processtest.Member
	t    testing.TB
	args []string
}

// start runs a program until the test ends. If the test fails, the end of what the program wrote is told.
func start(t testing.TB, name, program string, args ...string) *process {
	t.Helper()
	m := processtest.NewMember(t, name, filepath.Join(t.TempDir(), name+".log"))
	p := &process{Member: m, t: t, args: append([]string{program}, args...)}
	p.run()
	return p
}

func (p *process) run() {
	p.t.Helper()
	err := p.Start(exec.Command(p.args[0], p.args[1:]...))
	if err != nil {
		p.t.Fatal(err)
	}
}

// member is one of a cluster under kube-apiserver, started as kubeadm starts it.
type member struct {
	*process
	client, metrics string // URLs
}

// startMembers starts a cluster that takes only clients with a certificate.
func startMembers(t testing.TB, server, tls string, count int) []*member {
	t.Helper()
	addresses := processtest.Addresses(t, 3*count)
	var cluster []string
	for i := range count {
		cluster = append(cluster, fmt.Sprintf("m%d=%s", i+1, "https://"+addresses[3*i+1]))
	}
	var members []*member
	for i := range count {
		name := fmt.Sprintf("m%d", i+1)
		client, peer, metrics := "https://"+addresses[3*i], "https://"+addresses[3*i+1], "http://"+addresses[3*i+2]
		certs := filepath.Join(tls, "members", name)
		members = append(members, &member{client: client, metrics: metrics, process: start(t, name, server,
			"--name="+name, "--data-dir="+filepath.Join(t.TempDir(), name), "--feature-gates=InitialCorruptCheck=true", "--snapshot-count=10000", "--watch-progress-notify-interval=5s",
			"--listen-client-urls="+client, "--advertise-client-urls="+client, "--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--listen-metrics-urls="+metrics,
			"--initial-cluster="+strings.Join(cluster, ","),
			"--cert-file="+certs+"/member.pem", "--key-file="+certs+"/member.key", "--trusted-ca-file="+certs+"/ca.pem", "--client-cert-auth=true",
			"--peer-cert-file="+certs+"/peer.pem", "--peer-key-file="+certs+"/peer.key", "--peer-trusted-ca-file="+certs+"/peer-ca.pem", "--peer-client-cert-auth=true")})
	}
	for _, m := range members {
		m.awaitReady()
	}
	return members
}

func (m *member) awaitReady() {
	m.t.Helper()
	eventually(m.t, m.Name+" is ready", func() error {
		_, err := get(m.metrics + "/readyz")
		return err
	})
}

// leader is the member that leads.
func leader(t testing.TB, members []*member) (found *member) {
	t.Helper()
	eventually(t, "a member leads", func() error {
		for _, m := range members {
			if text, err := get(m.metrics + "/metrics"); err == nil && strings.Contains(text, "\netcd_server_is_leader 1\n") {
				found = m
				return nil
			}
		}
		return errors.New("none does")
	})
	return found
}

// get returns what is served at a URL, and an error unless that is served with the status 200.
func get(url string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, answer.Status, text)
	}
	return string(text), err
}
