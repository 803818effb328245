package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/netio/tls/tlstest"
)

func TestFollowFlags_AreTaken(t *testing.T) {
	urls := []string{"https://127.0.0.1:1", "unix:///run/etcd"}
	cfg, err := backupSettings(t, "--follow="+strings.Join(urls, ","))
	if err != nil || !slices.Equal(cfg.Follow, urls) || cfg.FollowCompare != 10*time.Minute {
		t.Errorf("%q each %v, error %v", cfg.Follow, cfg.FollowCompare, err)
	}
}

func TestFollowFlags_AreRefusedWithoutTheirSecrets(t *testing.T) {
	const one = "--follow=http://127.0.0.1:1"
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, []byte("\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ca := tlstest.NewAuthority(t, "authority").File
	for want, args := range map[string][]string{
		"--follow-user needs --follow":      {"--follow-user=root"},
		"URL number 1 must be":              {"--follow=ftp://127.0.0.1:1"},
		"URL number 2 must be":              {one + ",http://127.0.0.1"},
		"must not contain a user":           {"--follow=http://root:HIDDEN@127.0.0.1:1"},
		"is listed twice":                   {one + ",http://127.0.0.1:1"},
		"must not contain a password":       {one, "--follow-user=root:HIDDEN"},
		"give both --follow-user":           {one, "--follow-user=root"},
		"can't read --follow-password-file": {one, "--follow-user=root", "--follow-password-file=HIDDEN"},
		"is empty":                          {one, "--follow-user=u", "--follow-password-file=" + empty},
		"give both --follow-cert":           {one, "--follow-cert=" + ca},
		"no URL uses TLS":                   {one, "--follow-cacert=" + ca},
		empty:                               {"--follow=https://127.0.0.1:1", "--follow-cacert=" + empty},
		"--follow-compare-interval is 0":    {one, "--follow-compare-interval=0"},
	} {
		_, err := backupSettings(t, args...)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "HIDDEN") {
			t.Errorf("%q: %v; want %q", args, err, want)
		}
	}
}

func TestFollow_TakesEndpointsAsEtcdctlDoes(t *testing.T) {
	ca := tlstest.NewAuthority(t, "authority").File
	for want, args := range map[string][]string{
		"http://127.0.0.1:1,http://[::1]:1": {"--follow=127.0.0.1:1,[::1]:1"},
		"https://localhost:1":               {"--follow=localhost:1", "--follow-cacert=" + ca},
		"http://localhost:1,unix://socket":  {"--follow=http://localhost:1/,unix:socket"},
	} {
		cfg, err := backupSettings(t, args...)
		if err != nil || strings.Join(cfg.Follow, ",") != want {
			t.Errorf("%q: %q, error %v; want %s", args, cfg.Follow, err, want)
		}
	}
}
