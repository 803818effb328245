package main

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/netio/config"
)

// registry is what each flag, or key of a file, about the discovery service comes to.
var registry = config.Discovery{Registry: config.Registry{Token: "tkn", ConfigSpec: clientv3.ConfigSpec{
	Endpoints: []string{"http://a:1", "http://b:1"}, DialTimeout: time.Second, RequestTimeout: 3 * time.Second, KeepAliveTime: 4 * time.Second, KeepAliveTimeout: 5 * time.Second,
	Secure: &clientv3.SecureConfig{Cert: "c", Key: "k", Cacert: "a", InsecureSkipVerify: true}, Auth: &clientv3.AuthConfig{Username: "u", Password: "p"},
}}}

func TestDiscovery_EachFlagFindsItsPlace(t *testing.T) {
	flags := "--discovery-token=tkn --discovery-endpoints=http://b:1,http://a:1,http://b:1 --discovery-dial-timeout=1s --discovery-request-timeout=3s --discovery-keepalive-time=4s " +
		"--discovery-keepalive-timeout=5s --discovery-cert=c --discovery-key=k --discovery-cacert=a --discovery-insecure-transport=false --discovery-insecure-skip-tls-verify "
	for _, user := range []string{"--discovery-user=u:p", "--discovery-user=u --discovery-password=p"} {
		cfg, _, err := settings(t, strings.Fields(flags+user), nil)
		if err != nil || !reflect.DeepEqual(cfg.Discovery, registry) || cfg.InitialCluster != "" {
			t.Errorf("%s: %+v, cluster %q, error %v", user, cfg.Discovery, cfg.InitialCluster, err)
		}
	}
	// The keys of stock etcd's file.
	file := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(file, []byte(`
discovery-config:
  token: tkn
  client:
    endpoints: ["http://a:1", "http://b:1"]
    dial-timeout: 1000000000
    request-timeout: 3000000000
    keepalive-time: 4000000000
    keepalive-timeout: 5000000000
    secure: {cert: c, key: k, cacert: a, insecure-transport: false, insecure-skip-tls-verify: true}
    auth: {username: u, password: p}
`), 0o600); err != nil {
		t.Fatal(err)
	}
	o := newOptions()
	if warnings, err := o.parseFile(file); err != nil || len(warnings) > 0 {
		t.Fatalf("%q, %v", warnings, err)
	}
	if cfg, _, err := o.serverConfig(); err != nil || !reflect.DeepEqual(cfg.Discovery, registry) {
		t.Errorf("from the file: %+v, error %v", cfg.Discovery, err)
	}
}

func TestDiscovery_SecretsAreNotLogged(t *testing.T) {
	args := strings.Fields("--name a -discovery-user=u:p --discovery-password secret --discovery-token=tkn --data-dir discovery-user")
	if got := strings.Join(redactArgs(args), " "); got != "--name a --discovery-user=*** --discovery-password *** --discovery-token=tkn --data-dir discovery-user" {
		t.Errorf("%q", got)
	}
	if got := redactArgs([]string{"--follow-user", "root:secret"}); got[1] != "***" {
		t.Errorf("%q", got)
	}
}

// Where no authority is named, members' certificates must be the domain's.
func TestDiscovery_TheDomainIsInCertificates(t *testing.T) {
	for args, want := range map[string]string{
		"--discovery-srv=example.com":                           "example.com",
		"--discovery-srv=example.com --peer-trusted-ca-file=ca": "",
		"--initial-cluster=default=http://localhost:2380":       "",
	} {
		if cfg, _, err := settings(t, strings.Fields(args), nil); err != nil || cfg.PeerTLS.ServerName != want {
			t.Errorf("%s: %q, want %q; error %v", args, cfg.PeerTLS.ServerName, want, err)
		}
	}
}

func TestDiscovery_OneWayToFindMembers(t *testing.T) {
	for args, want := range map[string]string{
		"--discovery-srv=example.com --initial-cluster=a=http://a:1":                         "multiple discovery or bootstrap flags are set",
		"--discovery-srv=example.com --discovery-endpoints=http://a:1 --discovery-token=tkn": "multiple discovery or bootstrap flags are set",
		"--discovery-endpoints=http://a:1":                                                   "both --discovery-token and --discovery-endpoints must be set",
		"--discovery-token=tkn":                                                              "both --discovery-token and --discovery-endpoints must be set",
	} {
		if _, _, err := settings(t, strings.Fields(args), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
}
