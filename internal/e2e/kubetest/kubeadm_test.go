package kubetest

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/transport"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

// kubeadm signs the certificates of members and of clients with one CA, and sets no allowed name.
func TestKubernetes_KubeadmCertificates(t *testing.T) {
	t.Run("detcd", func(t *testing.T) {
		testKubeadm(New(t), processtest.ThisBuild.Binary(t, "detcd"), false)
	})
	t.Run("etcd", func(t *testing.T) {
		testKubeadm(New(t), processtest.StockEtcd.Binary(t, "etcd"), true)
	})
}

func testKubeadm(c *Cluster, server string, clientsArePeers bool) {
	t := c.t
	pki := c.issueKubeadmCertificates()
	at := processtest.Addresses(t, 6)
	clients, peers := at[:3], at[3:]
	for i := range clients {
		name := fmt.Sprint("m", i)
		flags := processtest.Flags(name, c.path(name), "https://"+clients[i], "https://"+peers[i],
			fmt.Sprintf("--initial-cluster=m0=https://%s,m1=https://%s,m2=https://%s",
				peers[0], peers[1], peers[2]),
			"--cert-file="+pki("etcd/server.crt"), "--key-file="+pki("etcd/server.key"),
			"--trusted-ca-file="+pki("etcd/ca.crt"), "--client-cert-auth=true",
			"--peer-cert-file="+pki("etcd/peer.crt"), "--peer-key-file="+pki("etcd/peer.key"),
			"--peer-trusted-ca-file="+pki("etcd/ca.crt"), "--peer-client-cert-auth=true",
			"--feature-gates=InitialCorruptCheck=true", "--snapshot-count=10000",
			"--watch-progress-notify-interval=5s")
		c.must(processtest.NewMember(t, name, c.path(name+".log")).Start(exec.Command(server, flags...)))
	}
	c.StartAPIServer("https://"+strings.Join(clients, ",https://"), "--etcd-cafile="+pki("etcd/ca.crt"),
		"--etcd-certfile="+pki("apiserver-etcd-client.crt"),
		"--etcd-keyfile="+pki("apiserver-etcd-client.key"))
	c.Do("POST", "/api/v1/namespaces", `{"metadata": {"name": "shop"}}`)
	c.Do("GET", "/api/v1/namespaces/shop", "")

	get := func(certificate, url string) error {
		config, err := transport.TLSInfo{TrustedCAFile: pki("etcd/ca.crt"),
			CertFile: pki(certificate + ".crt"), KeyFile: pki(certificate + ".key")}.ClientConfig()
		c.must(err)
		client := http.Client{Timeout: suite.Timeout(),
			Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
		response, err := client.Get("https://" + url)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("GET %s: %s", url, response.Status)
		}
		return nil
	}
	c.Eventually("a peer is served", func() error { return get("etcd/peer", peers[0]+"/members") })
	for _, client := range []string{"apiserver-etcd-client", "etcd/healthcheck-client"} {
		c.Eventually(client+" is served", func() error { return get(client, clients[0]+"/health") })
		if err := get(client, peers[0]+"/members"); (err == nil) != clientsArePeers {
			t.Errorf("%s at the peer port: %v", client, err)
		}
	}
}

// issueKubeadmCertificates runs kubeadm, and returns a function that locates its files.
func (c *Cluster) issueKubeadmCertificates() (path func(name string) string) {
	// With a version, kubeadm does not look up the newest one. The address is never dialed.
	c.write("kubeadm.yaml", `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 192.0.2.1}
nodeRegistration: {name: localhost, criSocket: "unix://`+c.path("none")+`"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.3
certificatesDir: `+c.path("pki"))
	for _, name := range []string{"etcd-ca", "etcd-server", "etcd-peer", "etcd-healthcheck-client",
		"apiserver-etcd-client"} {
		out, err := exec.Command(filepath.Join(c.binDir, "kubeadm"), "init", "phase", "certs", name,
			"--config="+c.path("kubeadm.yaml")).CombinedOutput()
		if err != nil {
			c.t.Fatalf("kubeadm: %v\n%s", err, out)
		}
	}
	return func(name string) string { return c.path("pki/" + name) }
}
