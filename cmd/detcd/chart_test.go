package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/bitnami"
)

// Settings that the chart's image writes into etcd's configuration file are flags here, by the
// names that they have in that file.
func TestChart_SettingsAreFlags(t *testing.T) {
	for variable, flag := range map[string]string{
		"ETCD_CFG_QUOTA_BACKEND_BYTES":          "quota-backend-bytes",
		"ETCD_CFG_AUTO_COMPACTION_RETENTION":    "auto-compaction-retention",
		"ETCD_CFG_EXPERIMENTAL_MAX_LEARNERS":    "experimental-max-learners",
		"ETCD_CFG_CLIENT_CERT_AUTH":             "client-cert-auth",
		"ETCD_CFG_CLIENT_CLIENT_CERT_AUTH":      "client-cert-auth",
		"ETCD_CFG_CERT_FILE":                    "cert-file",
		"ETCD_CFG_CLIENT_CERT_FILE":             "cert-file",
		"ETCD_CFG_CLIENT_KEY_FILE":              "key-file",
		"ETCD_CFG_CLIENT_TRUSTED_CA_FILE":       "trusted-ca-file",
		"ETCD_CFG_CLIENT_AUTO_TLS":              "auto-tls",
		"ETCD_CFG_CLIENT_CRL_FILE":              "client-crl-file",
		"ETCD_CFG_CLIENT_ALLOWED_HOSTNAME":      "client-cert-allowed-hostname",
		"ETCD_CFG_CLIENT_CERT_ALLOWED_HOSTNAME": "client-cert-allowed-hostname",
		"ETCD_CFG_PEER_CERT_FILE":               "peer-cert-file",
		"ETCD_CFG_PEER_CLIENT_CERT_AUTH":        "peer-client-cert-auth",
		"ETCD_CFG_PEER_ALLOWED_CN":              "peer-cert-allowed-cn",
		"ETCD_CFG_PEER_CRL_FILE":                "peer-crl-file",
		"ETCD_CFG_SOCKET_REUSE_PORT":            "socket-reuse-port",
		"ETCD_CFG_CLIENT_NAME":                  "",
		"ETCD_CFG_ENABLE_V2":                    "",
		"ETCD_CFG_VERSION":                      "",
	} {
		opt := newOptions().forChartVariable(variable)
		if opt == nil && flag != "" || opt != nil && opt.name != flag {
			t.Errorf("%s is %+v, not --%s", variable, opt, flag)
		}
	}
}

func TestChart_WhatComesFirst(t *testing.T) {
	file := filepath.Join(t.TempDir(), "etcd.yaml")
	text := "name: file\nmax-txn-ops: 1\nmax-learners: 1\nmax-request-bytes: 1\nclient-transport-security:\n  client-cert-auth: true\nno-such-key: 1\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var warnings []string
	d := bitnami.Defaults{
		Flags: map[string]string{"name": "offered", "max-txn-ops": "9", "data-dir": "offered", "wal-dir": "offered"}, File: file,
		Settings: map[string]string{"ETCD_CFG_MAX_LEARNERS": "2", "ETCD_CFG_MAX_REQUEST_BYTES": "2", "ETCD_CFG_NO_SUCH": "2"},
		Warn:     func(w string) { warnings = append(warnings, w) },
	}
	o := newOptions()
	if err := o.parseCommandLine([]string{"--max-request-bytes=4"}, os.Stderr); err != nil {
		t.Fatal(err)
	}
	if err := o.applyChartDefaults(d); err != nil {
		t.Fatal(err)
	}
	if _, err := o.parseEnvironment([]string{"ETCD_NAME=variable", "ETCD_MAX_LEARNERS=3", "ETCD_MAX_REQUEST_BYTES=3", "ETCD_DATA_DIR=variable"}); err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]string{
		"max-request-bytes": "4", "max-learners": "2", "name": "file", "max-txn-ops": "1", "client-cert-auth": "true", "data-dir": "variable", "wal-dir": "offered",
	} {
		if o.getString(flag) != want {
			t.Errorf("--%s is %s, not %s", flag, o.getString(flag), want)
		}
	}
	if all := strings.Join(warnings, "\n"); len(warnings) != 4 || !strings.Contains(all, "configuration file: "+file) || !strings.Contains(all, "no-such-key") ||
		!strings.Contains(all, "ETCD_CFG_NO_SUCH has no effect") || !strings.Contains(all, "ETCD_CFG_MAX_REQUEST_BYTES is shadowed") {
		t.Errorf("warnings:\n%s", all)
	}
}

// A member that was told to look at certificates, and does not know how, must not let everybody in.
func TestChart_WhatIsAboutSecurityIsNotDropped(t *testing.T) {
	for variable, value := range map[string]string{"ETCD_CFG_CA_FILE": "ca.pem", "ETCD_CFG_CLIENT_CERT_AUTH": "of course", "ETCD_CFG_PEER_CERT_ALLOWED": "x"} {
		theirs, _, err := bitnami.Read([]string{variable + "=" + value})
		if err != nil {
			t.Fatal(err)
		}
		if err := newOptions().applyChartDefaults(theirs.Defaults()); err == nil || !strings.Contains(err.Error(), variable) {
			t.Errorf("%s=%s: error %v", variable, value, err)
		}
	}
}
