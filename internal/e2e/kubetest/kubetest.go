// Package kubetest runs a real Kubernetes control plane for tests: kube-apiserver,
// kube-controller-manager and kube-scheduler, on a store that the test starts. There are no nodes,
// so pods stay Pending. The processes use only the loopback interface, and stop with the test.
// `make kube-test` provides the binaries.
//
// It uses plain HTTP and JSON, so that detcd's module needs no Kubernetes libraries.
//
// Concurrency: only the test's goroutine may call its functions, except Try.
package kubetest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// binDirVariable names the directory with the binaries.
const binDirVariable = "KUBE_BIN"

// Cluster is a control plane. Its processes can be restarted, also on another store.
type Cluster struct {
	t           testing.TB
	binDir, dir string
	address     string // of the API server
	token       string // of its administrator

	apiServer, controllers, scheduler *processtest.Process // nil if not started
}

// New prepares a cluster without starting it. It skips the test if KUBE_BIN is unset.
func New(t testing.TB) *Cluster {
	t.Helper()
	binDir := os.Getenv(binDirVariable)
	if binDir == "" {
		t.Skip("needs the Kubernetes binaries: run it with `make kube-test`")
	}
	c := &Cluster{
		t: t, binDir: binDir, dir: t.TempDir(),
		address: processtest.Addresses(t, 1)[0], token: rand.Text(),
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	c.must(err)
	encoded, err := x509.MarshalECPrivateKey(key)
	c.must(err)
	c.write("accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: encoded})))
	c.write("tokens.csv", c.token+",admin,1,system:masters\n")
	c.write("kubeconfig", fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "c",
		"clusters": [{"name": "c", "cluster": {"server": "https://%s", "certificate-authority": %q}}],
		"users": [{"name": "c", "user": {"token": %q}}],
		"contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}]}`,
		c.address, c.path(certFile), c.token))
	t.Cleanup(func() {
		if t.Failed() {
			c.showLogs()
		}
	})
	return c
}

// certFile is the API server's self-signed certificate, with its CA.
const certFile = "apiserver.crt"

// StartAPIServer starts kube-apiserver on the store at a URL, and waits until it is ready.
func (c *Cluster) StartAPIServer(store string, flags ...string) {
	c.t.Helper()
	host, port, err := net.SplitHostPort(c.address)
	c.must(err)
	c.apiServer = c.start("kube-apiserver", slices.Concat([]string{
		"--etcd-servers=" + store, "--cert-dir=" + c.dir,
		// By default it listens on all interfaces, and advertises that of the default route. Only
		// without a reconciler may it advertise a loopback address.
		"--bind-address=" + host, "--secure-port=" + port,
		"--advertise-address=" + host, "--endpoint-reconciler-type=none",
		"--authorization-mode=RBAC", "--token-auth-file=" + c.path("tokens.csv"),
		"--service-cluster-ip-range=10.96.0.0/24", // never dialed
		"--service-account-issuer=https://" + c.address,
		"--service-account-key-file=" + c.path("accounts.key"),
		"--service-account-signing-key-file=" + c.path("accounts.key"),
	}, flags))
	c.Eventually("kube-apiserver is ready", func() error { return c.Try("GET", "/readyz", "", nil) })
}

// controllers are those needed for namespaces, Deployments and Services. The others are for nodes,
// volumes, certificates and clouds.
var controllers = []string{
	"namespace-controller", "garbage-collector-controller", "serviceaccount-controller",
	"root-ca-certificate-publisher-controller", "deployment-controller", "replicaset-controller",
	"endpoints-controller", "endpointslice-controller",
}

// StartControllers starts kube-controller-manager. It does not wait: after a stop, the previous
// process's Lease must expire first.
func (c *Cluster) StartControllers(flags ...string) {
	c.t.Helper()
	c.controllers = c.start("kube-controller-manager", slices.Concat([]string{
		"--kubeconfig=" + c.path("kubeconfig"), "--root-ca-file=" + c.path(certFile),
		"--secure-port=0", // by default it listens on all interfaces
		"--controllers=" + strings.Join(controllers, ","),
		"--kube-api-qps=100", "--kube-api-burst=100",
	}, flags))
}

// StartScheduler starts kube-scheduler. It does not wait.
func (c *Cluster) StartScheduler() {
	c.t.Helper()
	c.scheduler = c.start("kube-scheduler", []string{
		"--kubeconfig=" + c.path("kubeconfig"),
		"--secure-port=0", // by default it listens on all interfaces
	})
}

// StopAPIServer kills kube-apiserver, if it runs.
func (c *Cluster) StopAPIServer() { stop(&c.apiServer) }

// StopControllers kills kube-controller-manager, if it runs.
func (c *Cluster) StopControllers() { stop(&c.controllers) }

func stop(p **processtest.Process) {
	if *p != nil {
		(*p).KillAndWait()
		*p = nil
	}
}

// Eventually calls try until it returns nil. It fails immediately if a process has exited.
func (c *Cluster) Eventually(description string, try func() error) {
	c.t.Helper()
	err := processtest.Retry(suite.Timeout(), 250*time.Millisecond, func() error {
		err := try()
		for _, p := range []*processtest.Process{c.apiServer, c.controllers, c.scheduler} {
			if err != nil && p != nil && !p.IsRunning() {
				c.t.Fatalf("%s: a Kubernetes process exited (%v): %v", description, p.State, err)
			}
		}
		return err
	})
	if err != nil {
		c.t.Fatalf("%s: timed out after %v: %v", description, suite.Timeout(), err)
	}
}

func (c *Cluster) start(program string, flags []string) *processtest.Process {
	c.t.Helper()
	cmd := exec.Command(filepath.Join(c.binDir, program), flags...)
	cmd.Env = []string{"HOME=" + c.dir} // no proxy, and no other cluster
	p, err := processtest.Start(cmd, c.path(program+".log"))
	c.must(err)
	c.t.Cleanup(p.KillAndWait) // before the store stops, to keep failed dials out of the log
	return p
}

func (c *Cluster) showLogs() {
	logs, _ := filepath.Glob(c.path("*.log")) // the pattern is well-formed
	for _, log := range logs {
		text, _ := os.ReadFile(log) // the test has failed already
		c.t.Logf("the end of %s:\n%s", filepath.Base(log), text[max(0, len(text)-4000):])
	}
}

func (c *Cluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *Cluster) write(name, text string) {
	c.t.Helper()
	c.must(os.WriteFile(c.path(name), []byte(text), 0o600))
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}
