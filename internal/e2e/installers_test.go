package e2e

import (
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// installer starts the server as one of those that set clusters up does. In args, environ and file, CLIENT, PEER and METRICS stand for ports, DIR for
// a directory, CERT, KEY and CA for files of a certificate, SELF for the member's name, MEMBERS for the cluster, and PHASE for its state.
type installer struct {
	name    string
	args    string
	environ string
	file    string // the configuration file at DIR/config; empty: there is none
	probe   string // answers 200 once the server is up
	// joins says that its second member joins as a learner, and is promoted; joinArgs are the flags that it gets besides.
	joins    bool
	joinArgs string
}

var installers = []installer{
	{
		name: "kubeadm 1.36", joins: true, joinArgs: "--initial-cluster-state=existing",
		args: `--name=SELF --feature-gates=InitialCorruptCheck=true --listen-client-urls=https://127.0.0.1:CLIENT --advertise-client-urls=https://127.0.0.1:CLIENT
			--listen-peer-urls=https://127.0.0.1:PEER --initial-advertise-peer-urls=https://127.0.0.1:PEER --data-dir=DIR/data --cert-file=CERT --key-file=KEY
			--trusted-ca-file=CA --client-cert-auth=true --peer-cert-file=CERT --peer-key-file=KEY --peer-trusted-ca-file=CA --peer-client-cert-auth=true
			--snapshot-count=10000 --listen-metrics-urls=http://127.0.0.1:METRICS --watch-progress-notify-interval=5s
			--initial-cluster=MEMBERS`,
		probe: "http://127.0.0.1:METRICS/readyz",
	},
	{
		name: "kubeadm before 1.36, with flags of etcd 3.5",
		args: `--name=n1 --experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s
			--listen-client-urls=https://127.0.0.1:CLIENT --advertise-client-urls=https://127.0.0.1:CLIENT
			--listen-peer-urls=https://127.0.0.1:PEER --initial-advertise-peer-urls=https://127.0.0.1:PEER --data-dir=DIR/data --cert-file=CERT --key-file=KEY
			--trusted-ca-file=CA --client-cert-auth=true --peer-cert-file=CERT --peer-key-file=KEY --peer-trusted-ca-file=CA --peer-client-cert-auth=true
			--snapshot-count=10000 --listen-metrics-urls=http://127.0.0.1:METRICS --initial-cluster=n1=https://127.0.0.1:PEER`,
		probe: "http://127.0.0.1:METRICS/health?serializable=true",
	},
	{
		name: "RKE2", joins: true,
		args: "--config-file=DIR/config",
		file: `
advertise-client-urls: https://127.0.0.1:CLIENT
client-transport-security:
  cert-file: CERT
  client-cert-auth: true
  key-file: KEY
  trusted-ca-file: CA
data-dir: DIR/data
election-timeout: 5000
experimental-initial-corrupt-check: true
experimental-watch-progress-notify-interval: 5000000000
heartbeat-interval: 500
initial-advertise-peer-urls: https://127.0.0.1:PEER
initial-cluster: MEMBERS
initial-cluster-state: PHASE
listen-client-http-urls: https://127.0.0.1:HTTP
listen-client-urls: https://127.0.0.1:CLIENT
listen-metrics-urls: http://127.0.0.1:METRICS
listen-peer-urls: https://127.0.0.1:PEER
log-outputs:
- stderr
logger: zap
name: SELF
peer-transport-security:
  cert-file: CERT
  client-cert-auth: true
  key-file: KEY
  trusted-ca-file: CA
snapshot-count: 10000
`,
		probe: "http://127.0.0.1:METRICS/health?serializable=true",
	},
	{
		name: "Debian's unit, and its /etc/default/etcd",
		environ: `ETCD_NAME=host ETCD_DATA_DIR=DIR/default ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:CLIENT ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:CLIENT
			ETCD_LISTEN_PEER_URLS=http://127.0.0.1:PEER ETCD_INITIAL_ADVERTISE_PEER_URLS=http://127.0.0.1:PEER ETCD_INITIAL_CLUSTER=host=http://127.0.0.1:PEER
			ETCD_INITIAL_CLUSTER_STATE=new ETCD_INITIAL_CLUSTER_TOKEN=etcd-cluster ETCD_LOG_OUTPUTS=stderr`,
		probe: "http://127.0.0.1:CLIENT/health",
	},
	{
		name: "etcd-operator", joins: true,
		args: `--name=SELF --listen-client-urls=http://0.0.0.0:CLIENT --advertise-client-urls=http://127.0.0.1:CLIENT --listen-peer-urls=http://0.0.0.0:PEER
			--initial-advertise-peer-urls=http://127.0.0.1:PEER`,
		environ: `ETCD_INITIAL_CLUSTER=MEMBERS ETCD_INITIAL_CLUSTER_STATE=PHASE ETCD_DATA_DIR=DIR/data`,
		probe:   "http://127.0.0.1:CLIENT/health",
	},
	{
		name: "k3s",
		args: "--config-file=DIR/config",
		file: `
name: node-1a2b3c4d
data-dir: DIR/db/etcd
advertise-client-urls: https://127.0.0.1:CLIENT
listen-client-urls: https://127.0.0.1:CLIENT
listen-peer-urls: https://127.0.0.1:PEER
listen-metrics-urls: http://127.0.0.1:METRICS
initial-advertise-peer-urls: https://127.0.0.1:PEER
initial-cluster: node-1a2b3c4d=https://127.0.0.1:PEER
initial-cluster-state: new
client-transport-security:
  cert-file: CERT
  key-file: KEY
  client-cert-auth: true
  trusted-ca-file: CA
peer-transport-security:
  cert-file: CERT
  key-file: KEY
  client-cert-auth: true
  trusted-ca-file: CA
snapshot-count: 10000
heartbeat-interval: 500
election-timeout: 5000
feature-gates: InitialCorruptCheck=true
watch-progress-notify-interval: 5000000000
logger: zap
log-outputs: [stderr]
`,
		probe: "http://127.0.0.1:METRICS/health?serializable=true",
	},
	{
		name: "all that stock etcd's own guides pass, and its older spellings of it",
		args: `-name n1 -data-dir DIR/data -wal-dir DIR/wal --listen-client-urls http://127.0.0.1:CLIENT --advertise-client-urls http://127.0.0.1:CLIENT
			--listen-peer-urls http://127.0.0.1:PEER --initial-advertise-peer-urls http://127.0.0.1:PEER --initial-cluster n1=http://127.0.0.1:PEER
			--initial-cluster-token tkn --initial-cluster-state new --max-snapshots 3 --max-wals 3 --quota-backend-bytes 8589934592 --max-request-bytes=10485760
			--auto-compaction-mode=periodic --strict-reconfig-check --enable-pprof --metrics=extensive --logger=zap --log-outputs=stderr --log-level=info
			--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305 --experimental-max-learners=1 --v2-deprecation=gone`,
		probe: "http://127.0.0.1:CLIENT/health",
	},
}

// installation is a member as an installer starts it, with all names filled in.
type installation struct {
	dir           string
	args, environ []string
	probe         string
	addresses     []string // for clients, members, metrics and HTTP
	member        string   // as --initial-cluster names it
}

// install prepares a member beside others, which --initial-cluster names.
func (i *installer) install(t testing.TB, a *tlstest.Authority, own tlstest.Pair, name string, others ...string) (n installation) {
	t.Helper()
	n.dir, n.addresses = t.TempDir(), processtest.Addresses(t, 4)
	scheme, phase, args := "http", "new", i.args
	if strings.Contains(args+i.file, "https://127.0.0.1:PEER") {
		scheme = "https"
	}
	if len(others) > 0 {
		phase, args = "existing", args+" "+i.joinArgs
	}
	n.member = fmt.Sprintf("%s=%s://%s", name, scheme, n.addresses[1])
	pairs := []string{"CERT", own.CertFile, "KEY", own.KeyFile, "CA", a.File, "DIR", n.dir, "SELF", name, "PHASE", phase, "MEMBERS", strings.Join(append(others, n.member), ",")}
	for k, address := range n.addresses {
		pairs = append(pairs, []string{"CLIENT", "PEER", "METRICS", "HTTP"}[k], strings.TrimPrefix(address, "127.0.0.1:"))
	}
	// The names of variables are not to be filled in: they stand in front of their "=".
	fill := strings.NewReplacer(append([]string{"ETCD_DATA_DIR", "ETCD_DATA_DIR", "_CLIENT_", "_CLIENT_", "_PEER_", "_PEER_"}, pairs...)...).Replace
	if i.file != "" {
		if err := os.WriteFile(filepath.Join(n.dir, "config"), []byte(fill(i.file)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n.args, n.environ, n.probe = strings.Fields(fill(args)), strings.Fields(fill(i.environ)), fill(i.probe)
	return n
}

func TestInstallers_TheirCommandLinesStart(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t) // stock etcd 3.7 has dropped the older spellings
	a := tlstest.NewAuthority(t, "authority")
	own := a.Issue("installed", nil)
	for _, i := range installers {
		t.Run(i.name, func(t *testing.T) {
			t.Parallel()
			n := i.install(t, a, own, "n1")
			m := n.prepare(t, a, own)
			manager := manage(t, m, n.dir)
			m.start()
			m.awaitServing()
			eventually(t, n.probe, func() error { return answersOK(n.probe) })
			if word, err := heard(manager); err != nil || word != "READY=1" {
				t.Errorf("the service manager hears %q, %v", word, err)
			}
			said := m.logText()
			if strings.Contains(said, `"level":"error"`) || !strings.Contains(said, "ready to serve client requests") {
				t.Errorf("it logs errors, or not that it is ready:\n%s", said)
			}
			if asked := strings.Contains(strings.ToLower(i.args+i.file), "corrupt"); asked != strings.Contains(said, "skipped initial corruption check: no ") {
				t.Errorf("it was asked for a check: %t; it says\n%s", asked, said)
			}
		})
	}
}

// The second member joins as installers have it: it is added as a learner, started with its flags, and promoted as soon as the cluster takes that.
func TestInstallers_ALearnerJoinsAndIsPromoted(t *testing.T) {
	suite.Long(t, suite.RealTime)
	a := tlstest.NewAuthority(t, "authority")
	own := a.Issue("installed", nil)
	for _, i := range installers {
		if !i.joins {
			continue
		}
		t.Run(i.name, func(t *testing.T) {
			t.Parallel()
			place := i.install(t, a, own, "n1")
			first := place.prepare(t, a, own)
			first.start()
			first.awaitServing()
			client := newClient(t, first)
			joins := i.install(t, a, own, "n2", place.member)
			_, url, _ := strings.Cut(joins.member, "=")
			added, err := client.MemberAddAsLearner(t.Context(), []string{url})
			if err != nil {
				t.Fatal(err)
			}
			second := joins.prepare(t, a, own)
			second.start()
			eventually(t, "the learner is promoted", func() error {
				_, err := client.MemberPromote(t.Context(), added.Member.ID)
				return err
			})
			for _, n := range []installation{place, joins} {
				eventually(t, n.probe, func() error { return answersOK(n.probe) })
			}
			second.awaitServing()
			if _, err := newClient(t, second).Put(t.Context(), "k", "v"); err != nil {
				t.Error(err)
			}
			for _, m := range []*member{first, second} {
				if !stockEtcd && strings.Contains(m.logText(), `"level":"error"`) {
					t.Errorf("it logs errors:\n%s", m.logTail())
				}
			}
		})
	}
}

// prepare returns the member, which runs as etcd once it is started, until the test ends.
func (n *installation) prepare(t testing.TB, a *tlstest.Authority, own tlstest.Pair) *member {
	t.Helper()
	m := newMember(t, n.member, n.addresses[0], filepath.Join(n.dir, "log"))
	m.flags = n.args
	if strings.Contains(n.member, "https://") {
		m.tls = &tls.Config{RootCAs: a.Pool(), Certificates: []tls.Certificate{own.TLS()}}
	}
	m.command = func(name string, args ...string) *exec.Cmd {
		c := exec.Command(name, args...)
		c.Args[0], c.Dir, c.Env = "etcd", n.dir, append([]string{"PATH=" + os.Getenv("PATH")}, n.environ...)
		return c
	}
	return m
}

// answersOK says whether a probe is answered with 200.
func answersOK(probe string) error {
	_, err := fetch(probe)
	return err
}
