package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// Hosts start the server as etcd, look at its directory, and restore it with etcd's own code. These
// tests take their flags and steps. With DETCD_E2E_SERVER they run against stock etcd, too.

const (
	hostTLS = ` --client-cert-auth=true --cert-file=CERT --key-file=KEY --trusted-ca-file=CA
		--peer-client-cert-auth=true --peer-cert-file=CERT --peer-key-file=KEY
		--peer-trusted-ca-file=CA`
	hostURLs = ` --listen-client-urls=https://127.0.0.1:CLIENT
		--advertise-client-urls=https://127.0.0.1:CLIENT --listen-peer-urls=https://127.0.0.1:PEER`
)

var (
	kwokctl = installer{name: "kwokctl", args: `--name=node0 --data-dir=DIR/data
		--auto-compaction-retention=1 --quota-backend-bytes=8589934592
		--listen-client-urls=http://127.0.0.1:CLIENT --advertise-client-urls=http://127.0.0.1:CLIENT
		--listen-peer-urls=http://127.0.0.1:PEER --initial-advertise-peer-urls=http://127.0.0.1:PEER
		--initial-cluster=node0=http://127.0.0.1:PEER`}
	k0s = installer{name: "k0s",
		args: `--name=SELF --data-dir=DIR/data --tls-min-version=TLS1.2 --log-level=info
			--enable-pprof=false --initial-advertise-peer-urls=https://127.0.0.1:PEER` +
			hostURLs + hostTLS,
		joinArgs: "--initial-cluster=MEMBERS --initial-cluster-state=existing"}
	talos = installer{name: "Talos",
		args: `--name=SELF --data-dir=DIR/data --auto-tls=false --peer-auto-tls=false
			--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true
			--watch-progress-notify-interval=5s --initial-cluster-state=PHASE --initial-cluster=MEMBERS
			--initial-advertise-peer-urls=https://127.0.0.1:PEER` + hostURLs + hostTLS}
	envtest = installer{name: "envtest", args: `--data-dir=DIR --unsafe-no-fsync=true
		--listen-peer-urls=http://localhost:0 --listen-client-urls=http://127.0.0.1:CLIENT
		--advertise-client-urls=http://127.0.0.1:CLIENT`, probe: "http://127.0.0.1:CLIENT/health"}
)

// hosted is a member that a host starts.
type hosted struct {
	*member
	installation
	data, peerURL string
}

// host makes members that trust each other. Each but the first joins those before it.
func (i *installer) host(t *testing.T) (next func(name string) hosted) {
	a := tlstest.NewAuthority(t, "authority")
	own := a.Issue("installed", nil)
	var others []string
	return func(name string) hosted {
		n := i.install(t, a, own, name, others...)
		others = append(others, n.member)
		_, url, _ := strings.Cut(n.member, "=")
		return hosted{n.prepare(t, a, own), n, filepath.Join(n.dir, "data"), url}
	}
}

func (h hosted) run() {
	h.t.Helper()
	h.start()
	h.awaitServing()
}

// rerun starts it without what only a first start is told.
func (h hosted) rerun() {
	h.t.Helper()
	h.kill()
	h.flags = slices.DeleteFunc(h.flags,
		func(f string) bool { return strings.HasPrefix(f, "--initial-cluster") })
	h.run()
}

func (h hosted) put(value string) {
	h.t.Helper()
	eventually(h.t, "a put", func() error {
		_, err := newClient(h.t, h.member).Put(h.t.Context(), "/registry/k", value)
		return err
	})
}

func (h hosted) holds(want string) {
	h.t.Helper()
	got, err := newClient(h.t, h.member).Get(h.t.Context(), "/registry/k")
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != want {
		h.t.Fatalf("it has %v (%v), want %q", got, err, want)
	}
}

// backup takes one by the API, as all hosts do.
func (h hosted) backup() (file string) {
	h.t.Helper()
	stream, err := newClient(h.t, h.member).Snapshot(h.t.Context())
	noError(h.t, err)
	defer stream.Close()
	content, err := io.ReadAll(stream)
	file = filepath.Join(h.t.TempDir(), "backup.db")
	noError(h.t, errors.Join(err, os.WriteFile(file, content, 0o600)))
	return file
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// copyOver copies as `docker cp` does: what is there stays, unless it has the same name.
func copyOver(t testing.TB, from, to string) { runs(t, "cp", "-R", from+"/.", to) }

// kwokctl restores with etcdutl's defaults, whatever flags the member has.
func TestHosts_Kwokctl(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	h := kwokctl.host(t)("node0")
	h.run()
	restore := func(value string) (dir string) {
		h.put(value)
		dir = filepath.Join(t.TempDir(), "etcd-data")
		runs(t, stockUtl(t), "snapshot", "restore", h.backup(), "--data-dir", dir)
		h.put("written after " + value)
		return dir
	}
	// With a binary it replaces the directory.
	restored := restore("first")
	h.kill()
	noError(t, errors.Join(os.RemoveAll(h.data), os.Rename(restored, h.data)))
	h.run()
	h.holds("first")
	// Into a container it copies: with docker once that has stopped, with nerdctl before.
	for _, stopped := range []bool{true, false} {
		value := fmt.Sprint("stopped: ", stopped)
		if restored = restore(value); stopped {
			h.kill()
		} else if stockEtcd {
			break // it has its database mapped into memory
		}
		copyOver(t, restored, h.data)
		h.kill()
		h.run()
		h.holds(value)
	}
	h.put("last")
	h.kill()
	h.run()
	h.holds("last")
}

// k0s and Talos restore one member under its own name into an empty directory, and add the others.
func TestHosts_K0sAndTalos(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for _, host := range []installer{k0s, talos} {
		t.Run(host.name, func(t *testing.T) {
			t.Parallel()
			next := host.host(t)
			first := next("n1")
			first.run()
			first.put("saved")
			file := first.backup()
			first.put("lost")
			first.kill()
			noError(t, os.RemoveAll(first.data))
			runs(t, stockUtl(t), "snapshot", "restore", file, "--data-dir", first.data, "--name=n1",
				"--initial-cluster=n1="+first.peerURL, "--initial-advertise-peer-urls="+first.peerURL)
			first.rerun()
			first.holds("saved")

			second, client := next("n2"), newClient(t, first.member)
			add := map[string]func(context.Context, []string) (*clientv3.MemberAddResponse, error){
				k0s.name: client.MemberAdd, talos.name: client.MemberAddAsLearner}[host.name]
			added, err := add(t.Context(), []string{second.peerURL})
			noError(t, err)
			second.start()
			if added.Member.IsLearner {
				eventually(t, "the learner is promoted", func() error {
					_, err := client.MemberPromote(t.Context(), added.Member.ID)
					return err
				})
			}
			second.awaitServing()
			second.put("joined")
			for _, h := range []hosted{second, first} {
				// Without this file k0s adds the member once more, which is refused.
				if info, err := os.Stat(filepath.Join(h.data, "member/snap/db")); err != nil || info.IsDir() {
					t.Fatalf("k0s takes %s for one that has not joined: %v", h.name, err)
				}
				h.rerun()
				h.holds("joined")
			}
		})
	}
}

func TestHosts_Envtest(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	// It passes the flag where the help lists it.
	if help, _ := output(serverBinary, "--help"); !strings.Contains(help, "--unsafe-no-fsync") {
		t.Fatalf("the help lacks the flag:\n%s", help)
	}
	h := envtest.host(t)("default")
	h.start()
	eventually(t, h.probe, func() error { return answersOK(h.probe) })
	h.put("v")
	ownFiles(t)
	metrics, err := fetch(strings.Replace(h.probe, "health", "metrics", 1))
	if err != nil || !strings.Contains(metrics, "etcd_disk_wal_fsync_duration_seconds_count 0\n") {
		t.Errorf("it syncs its log, or does not say: %v", err)
	}
	if !strings.Contains(h.logText(), "Use this flag only for tests") {
		t.Errorf("it does not warn:\n%s", h.logTail())
	}
	h.kill() // the system still has what was not synced
	h.run()
	h.holds("v")
}
