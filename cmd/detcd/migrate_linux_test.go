package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// Each case runs stock etcd, and then detcd with the settings that were taken from it, which must
// pass. With the change, detcd must fail the comparison.
func TestMigrate_ComparesAccessWithStockEtcd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ca := tlstest.NewAuthority(t, "ca")
	pair := ca.Issue("member", nil)
	const tls = "--cert-file=CERT --key-file=KEY --listen-client-urls=https://CLIENT "
	for name, c := range map[string]struct {
		flags, change, opened string
		auth                  bool
	}{
		"plain": {},
		"TLS":   {flags: tls, change: "ETCD_LISTEN_CLIENT_URLS=http://CLIENT", opened: "plain HTTP"},
		"mutual TLS": {flags: tls + "--trusted-ca-file=CA", change: "ETCD_TRUSTED_CA_FILE=",
			opened: "without a certificate at the client port"},
		"peers": {flags: "--peer-cert-file=CERT --peer-key-file=KEY --peer-trusted-ca-file=CA " +
			"--listen-peer-urls=https://PEER", change: "ETCD_PEER_TRUSTED_CA_FILE=",
			opened: "without a certificate at the peer port"},
		"a separate HTTP port":          {flags: "--listen-client-http-urls=http://OTHER"},
		"a separate HTTP port with TLS": {flags: tls + "--listen-client-http-urls=https://OTHER"},
		"both schemes on one port": {
			flags: tls + "--listen-client-urls=https://CLIENT,http://CLIENT"},
		"a login": {auth: true, opened: "a read without a login"},
		"a login behind mutual TLS": {flags: tls + "--trusted-ca-file=CA --client-cert-auth", auth: true,
			opened: "a read without a login"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, at := t.TempDir(), processtest.Addresses(t, 3)
			fill := strings.NewReplacer("CERT", pair.CertFile, "KEY", pair.KeyFile, "CA", ca.File,
				"CLIENT", at[0], "PEER", at[1], "OTHER", at[2]).Replace
			flags := processtest.Flags("default", "data", "http://"+at[0], "http://"+at[1],
				"--initial-cluster=default=http://"+at[1], "--bcrypt-cost=4")
			m := processtest.NewMember(t, "server", filepath.Join(dir, "log"))
			start := func(script string, args ...string) string {
				cmd := exec.Command("sh", append([]string{"-c", script}, args...)...)
				cmd.Dir = dir
				if err := m.Start(cmd); err != nil {
					t.Fatal(err)
				}
				if !processtest.Poll(suite.Timeout(), 10*time.Millisecond, func() bool {
					return !m.IsRunning() || strings.Contains(m.LogText(), "ready to serve client requests")
				}) {
					t.Fatal("the server is not ready")
				}
				return fmt.Sprint("--pid=", m.Process().Pid)
			}
			stop := func() {
				if err := m.Stop(); err != nil || os.Truncate(m.Log, 0) != nil {
					t.Fatal(err)
				}
			}
			enableAuth := func() {
				endpoint := "--endpoints=http://" + at[0]
				if strings.HasPrefix(c.flags, tls) {
					endpoint = fill("--endpoints=https://CLIENT --cacert=CA --cert=CERT --key=KEY")
				}
				script := "for c in 'user add root:x' 'user grant-role root root' 'auth enable'; do $0 " +
					endpoint + " $c || exit; done"
				etcdctl := processtest.StockEtcd.Binary(t, "etcdctl")
				if out, err := exec.Command("sh", "-c", script, etcdctl).CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
			}
			save := func(name string, args ...string) string {
				out, errs, code := migrateCommand(args...)
				if err := os.WriteFile(filepath.Join(dir, name), []byte(out), 0o600); err != nil || code != 0 {
					t.Fatalf("%v: %v %s", args, err, errs)
				}
				return filepath.Join(dir, name)
			}

			// The unit's main process is a wrapper script.
			etcd := []string{processtest.StockEtcd.Binary(t, "etcd")}
			pid := start(`"$0" "$@" & trap 'kill $!; wait' TERM; wait`,
				slices.Concat(etcd, flags, strings.Fields(fill(c.flags)))...)
			t.Cleanup(stop)
			if c.auth {
				enableAuth()
			}
			record := "--with=" + save("record", "record", pid)
			save("settings", "settings", pid, "--data-dir=new")
			stop()

			const detcd = `set -a; . ./settings; rm -rf new; exec env "$@" "$0" --initial-cluster-state=new`
			binary := processtest.ThisBuild.Binary(t, "detcd")
			pid = start(detcd, binary)
			if c.auth {
				enableAuth()
			}
			if _, errs, code := migrateCommand("compare", pid, record); code != exitOK || errs != "" {
				t.Errorf("with etcd's settings: exit code %d: %s", code, errs)
			}
			if c.opened == "" {
				return
			}
			stop()
			variable, value, _ := strings.Cut(cmp.Or(c.change, "UNCHANGED"), "=")
			pid = start(detcd, binary, variable+"="+fill(value))
			if _, errs, code := migrateCommand("compare", pid, record); code != exitFailed ||
				!strings.Contains(errs, c.opened) {
				t.Errorf("with %q: exit code %d: %s", c.change, code, errs)
			}
		})
	}
}

func migrateCommand(args ...string) (stdout, stderr string, code int) {
	var out, errs strings.Builder
	code = run("detcd", append([]string{"migrate"}, args...), nil, &out, &errs)
	return out.String(), errs.String(), code
}

func TestMigrate_RefusesAProcessThatIsNotEtcd(t *testing.T) {
	for pid, want := range map[int]string{0: "start the service", os.Getpid(): "etcd's WAL open"} {
		if _, errs, code := migrateCommand("describe", fmt.Sprint("--pid=", pid)); code != exitFailed ||
			!strings.Contains(errs, want) {
			t.Errorf("process %d: exit code %d: %s", pid, code, errs)
		}
	}
}
