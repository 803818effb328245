package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/cmd/internal/migrate"
)

func TestCarryOver(t *testing.T) {
	always := []string{"ETCD_DATA_DIR=/new", "ETCD_INITIAL_CLUSTER_STATE=existing"}
	const mutual = "listen-client-urls: https://10.0.0.1:2379\n" +
		"client-transport-security:\n  trusted-ca-file: /ca\n"
	for name, c := range map[string]struct {
		args, environ, file string
		want, notes         []string // beyond always; parts of the notes
		refusal             string
	}{
		"flags and a drop-in": {
			args: "--name a -max-txn-ops=9 --data-dir=/old", environ: "ETCD_PEER_TRUSTED_CA_FILE=/ca PATH=/bin",
			want:  []string{"ETCD_NAME=a", "ETCD_MAX_TXN_OPS=9", "ETCD_PEER_TRUSTED_CA_FILE=/ca"},
			notes: []string{`Changed: data-dir from "/old" to "/new"`},
		},
		"a file replaces flags and variables": {
			args: "--max-txn-ops=9", environ: "ETCD_NAME=a",
			file: "name: b\nPeer-Transport-Security:\n  Trusted-CA-File: /ca\nother: 1\n" +
				"listen-client-urls: http://10.0.0.1:2379\nproxy: 'off'\ndiscovery-fallback: proxy\nui: true",
			want: []string{"ETCD_NAME=b", "ETCD_PEER_TRUSTED_CA_FILE=/ca",
				"ETCD_LISTEN_CLIENT_URLS=http://10.0.0.1:2379",
				"ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379"},
			notes: []string{"variable max-txn-ops", "variable name", "Dropped: proxy",
				"Dropped: ui", "other"},
		},
		"variables that only detcd would act on": {
			environ: "ETCD_ROOT_PASSWORD=secret ETCD_BACKUP_TO=secret ETCD_CFG_NAME=secret OTHER=secret",
			notes:   []string{"ETCD_ROOT_PASSWORD", "ETCD_BACKUP_TO", "ETCD_CFG_NAME", "OTHER"},
		},
		"the runtime's variables": {
			environ: "GOMEMLIMIT=65MiB SSL_CERT_FILE=/ca",
			want:    []string{"GOMEMLIMIT=65MiB", "SSL_CERT_FILE=/ca"},
		},
		"flags of older versions": {
			args:  "--enable-v2=false --debug --logger=capnslog --experimental-max-learners 3 --max-wals=9",
			want:  []string{"ETCD_LOGGER=zap", "ETCD_MAX_LEARNERS=3"},
			notes: []string{"--enable-v2", "--debug", "Changed: logger", "Dropped: max-wals"},
		},
		"what would harm the new cluster": {
			args: "--force-new-cluster --discovery-srv=a.example --wal-dir=/wal --log-outputs=/log,stderr",
			want: []string{"ETCD_LOG_OUTPUTS=stderr"},
			notes: []string{"force-new-cluster", "discovery-srv", "Changed: wal-dir",
				"Changed: log-outputs"},
		},
		"relative keys": {
			args: "--cert-file=c --key-file=/k", want: []string{"ETCD_CERT_FILE=/cwd/c", "ETCD_KEY_FILE=/k"},
			notes: []string{"Changed: cert-file"},
		},
		"the common names of clients": {file: mutual + "  allowed-cn: [a, b]",
			want: []string{"ETCD_CLIENT_CERT_ALLOWED_CN=a,b", "ETCD_TRUSTED_CA_FILE=/ca",
				"ETCD_LISTEN_CLIENT_URLS=https://10.0.0.1:2379",
				"ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379"}},
		"a client named off": {file: mutual + "  allowed-cn: ['off']", refusal: "would disable it"},
		"repeated gates": {
			args: "--feature-gates=InitialCorruptCheck=true --feature-gates=CompactHashCheck=true",
			want: []string{"ETCD_FEATURE_GATES=InitialCorruptCheck=true,CompactHashCheck=true"}},
		"an empty value": {args: "--auto-compaction-mode=",
			notes: []string{`mode from "" to "periodic"`}},
		"a field of etcd's struct": {file: "ClientTLSInfo:\n  CRLFile: /crl", refusal: "ClientTLSInfo"},
		"an unknown flag":          {args: "--vendor-patch", refusal: "-vendor-patch"},
		"a missing feature":        {args: "--experimental-enable-v2v3=/v2", refusal: "no v2 API"},
		"a relative socket": {args: "--listen-metrics-urls=unix://socket",
			refusal: "absolute path"},
		"a credential of the unit": {args: "--key-file=/run/credentials/etcd/key",
			environ: "CREDENTIALS_DIRECTORY=/run/credentials/etcd", refusal: "only etcd's unit"},
		"a comma in an item": {file: "peer-transport-security:\n  trusted-ca-file: /ca\n  allowed-cn: ['a,b']",
			refusal: "comma"},
	} {
		t.Run(name, func(t *testing.T) {
			p := &migrate.Process{Args: strings.Fields(c.args), Environ: strings.Fields(c.environ),
				Dir: "/cwd"}
			if c.file != "" {
				path := filepath.Join(t.TempDir(), "etcd.yaml")
				if err := os.WriteFile(path, []byte(c.file), 0o600); err != nil {
					t.Fatal(err)
				}
				p.Args = append(p.Args, "--config-file", path)
			}
			var got []string
			in, err := readSettings(p)
			if err == nil {
				got, err = in.carryOver("/new", "")
			}
			if err != nil || c.refusal != "" {
				if err == nil || c.refusal == "" || !strings.Contains(err.Error(), c.refusal) {
					t.Fatalf("got the error %v, want %q", err, c.refusal)
				}
				return
			}
			want := slices.Sorted(slices.Values(slices.Concat(always, c.want)))
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			notes := strings.Join(in.notes, "\n")
			for _, note := range c.notes {
				if !strings.Contains(notes, note) || strings.Contains(notes, "secret") {
					t.Errorf("want %q, and no value, in:\n%s", note, notes)
				}
			}
			if _, _, err := settings(t, nil, got); err != nil {
				t.Errorf("detcd refuses the result: %v", err)
			}
		})
	}
}

func TestMigrateCheck_ReadsTheKeysInUse(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	for environ, want := range map[string]int{
		"ETCD_CERT_FILE=KEY ETCD_KEY_FILE=KEY":                                  exitOK, // etcd ignores them without TLS too
		"ETCD_TRUSTED_CA_FILE=KEY ETCD_LISTEN_METRICS_URLS=https://127.0.0.1:1": exitFailed,
		"ETCD_PEER_CERT_FILE=KEY ETCD_PEER_KEY_FILE=KEY":                        exitFailed,
		"ETCD_AUTH_TOKEN=jwt,priv-key=KEY,sign-method=RS256":                    exitFailed,
	} {
		var out strings.Builder
		variables := strings.Fields(strings.ReplaceAll(environ, "=KEY", "="+missing))
		got := run("detcd", []string{"migrate", "check"}, variables, &out, &out)
		if got != want || strings.Contains(out.String(), missing) != (want == exitFailed) {
			t.Errorf("%s: exit code %d: %s", environ, got, &out)
		}
	}
}
