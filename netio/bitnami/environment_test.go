package bitnami

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestRead_OtherEnvironmentsAreLeftAlone(t *testing.T) {
	environ := []string{"ETCD_NAME=m1", "MY_POD_NAME=m1", "PATH=/bin", "ETCD_SNAPSHOT_COUNT=5"}
	e, rest, err := Read(environ)
	if e != nil || !slices.Equal(rest, environ) || err != nil {
		t.Errorf("%+v, %q, error %v", e, rest, err)
	}
	if !reflect.DeepEqual(e.Defaults(), Defaults{}) || e.Warnings() != nil || e.AuthEnabler(nil, nil) != nil || e.Begin(t.Context(), nil, nil) != nil {
		t.Error("without the names something is done")
	}
}

func TestRead_Refuses(t *testing.T) {
	for _, environ := range []string{
		"ALLOW_NONE_AUTHENTICATION=no",
		"ETCD_ROOT_PASSWORD_FILE=/nowhere",
		"ETCD_CLIENT_CERT_AUTH_FILE=/nowhere", // it would start and let everybody in
		"ETCD_START_FROM_SNAPSHOT=yes ETCD_INIT_SNAPSHOT_FILENAME=no.db",
		"ETCD_START_FROM_SNAPSHOT=yes ETCD_INIT_SNAPSHOTS_DIR=" + t.TempDir(), // a directory is no snapshot
	} {
		name, _, _ := strings.Cut(environ, "=")
		if _, _, err := Read(strings.Fields(environ)); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: error %v", environ, err)
		}
	}
}

func TestRead_WhatTheNamesMean(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	e, rest, err := Read([]string{
		"ETCD_ROOT_PASSWORD_FILE=" + file, "ETCD_ON_K8S=yes", "MY_POD_NAME=etcd-2", "MY_STS_NAME=etcd", "ETCD_CLUSTER_DOMAIN=d", "ETCD_LOG_LEVEL=info",
		"ETCD_CFG_MAX_TXN_OPS=5", "ETCD_SNAPSHOT_HISTORY_LIMIT=1",
	})
	if err != nil {
		t.Fatal(err)
	}
	if e.password != "secret" {
		t.Errorf("the password is %q", e.password)
	}
	if !slices.Equal(rest, []string{"MY_POD_NAME=etcd-2", "MY_STS_NAME=etcd", "ETCD_LOG_LEVEL=info"}) {
		t.Errorf("left are %q", rest)
	}
	want := map[string]string{"name": "etcd-2", "listen-client-urls": "http://0.0.0.0:2379", "repair-from-peers": "true", "learner-auto-promote": "true"}
	got := e.Defaults().Flags
	delete(got, "data-dir") // where this machine has the image's volume
	if !maps.Equal(got, want) {
		t.Errorf("flags are by default %v, not %v", got, want)
	}
	if s := e.Defaults().Settings; !maps.Equal(s, map[string]string{"ETCD_CFG_MAX_TXN_OPS": "5"}) {
		t.Errorf("the settings are %q", s)
	}
	if w := e.Warnings(); len(w) != 1 || !strings.HasSuffix(w[0], ": ETCD_SNAPSHOT_HISTORY_LIMIT") {
		t.Errorf("the warnings are %q", w)
	}
}

func TestRead_ValuesInFiles(t *testing.T) {
	dir := t.TempDir()
	named := func(name, value string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(value), 0o600); err != nil {
			t.Fatal(err)
		}
		return name + "_FILE=" + path
	}
	e, rest, err := Read([]string{"ETCD_NAME=before", named("ETCD_NAME", "m1\n"), named("ETCD_CERT_FILE", "/cert.pem"), "ETCD_KEY_FILE=/key.pem", named("ALLOW_NONE_AUTHENTICATION", "yes\n"),
		"ETCD_SNAPSHOT_HISTORY_LIMIT_FILE=/nowhere", "ETCD_CLIENT_CERT_AUTH_FILE=", "OTHER_FILE=/nowhere"})
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"ETCD_KEY_FILE=/key.pem", "OTHER_FILE=/nowhere", "ETCD_CERT_FILE=/cert.pem", "ETCD_NAME=m1"}; !slices.Equal(rest, want) {
		t.Errorf("left are %q, not %q", rest, want)
	}
	if w := e.Warnings(); !e.useImageDefaults || len(w) != 1 || !strings.Contains(w[0], "ETCD_SNAPSHOT_HISTORY_LIMIT") {
		t.Errorf("the image's: %v, warnings %q", e.useImageDefaults, w)
	}
}

func TestRead_TheImagesConfigurationFile(t *testing.T) {
	places := configFiles
	defer func() { configFiles = places }()
	first, second := filepath.Join(t.TempDir(), "first"), filepath.Join(t.TempDir(), "second")
	configFiles = []string{first, second}
	environ := []string{"ALLOW_NONE_AUTHENTICATION=yes", "ETCD_INITIAL_CLUSTER=a=http://a:1", "ETCD_CFG_INITIAL_CLUSTER=b=http://b:1"}
	for _, found := range []string{"", second, first} {
		if found != "" {
			if err := os.WriteFile(found, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		e, _, err := Read(environ)
		if err != nil {
			t.Fatal(err)
		}
		if d := e.Defaults(); d.File != found || d.Settings["ETCD_CFG_INITIAL_CLUSTER"] != "a=http://a:1" {
			t.Errorf("%+v, want the file %q", d, found)
		}
		if e, _, _ := Read(environ[1:2]); e != nil {
			t.Error("a file is read though none of the names is set")
		}
	}
}

// The newest snapshot that was taken comes before the one to begin with, which is too old for a cluster that has existed.
func TestNewest(t *testing.T) {
	dir := t.TempDir()
	e := &Environment{initSnapshot: "first", snapshotDir: dir}
	for _, step := range []struct {
		taken     string
		existed   bool
		beginWith string
	}{
		{"", false, "first"}, {"", true, ""},
		{"db-2026-01-02_03-04", true, "db-2026-01-02_03-04"}, {"db-2026-01-10_03-04", false, "db-2026-01-10_03-04"}, {"db-2025-12-31_23-59", false, "db-2026-01-10_03-04"},
	} {
		if step.taken != "" {
			if err := os.WriteFile(filepath.Join(dir, step.taken), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := e.newestSnapshot(step.existed); err != nil || strings.TrimPrefix(got, dir+"/") != step.beginWith {
			t.Errorf("after %q: %q, error %v, not %q", step.taken, got, err, step.beginWith)
		}
	}
}

func TestRead_EmptyPasswordNeedsConsent(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, suffix := range []string{"=", "_FILE=", "_FILE=" + file} {
		variable := "ETCD_ROOT_PASSWORD" + suffix
		_, _, err := Read([]string{variable})
		if err == nil || !strings.Contains(err.Error(), "is empty") {
			t.Errorf("%s: error %v", variable, err)
		}
		e, _, err := Read([]string{variable, "ALLOW_NONE_AUTHENTICATION=yes"})
		if err != nil || e.password != "" {
			t.Errorf("%s, with consent: %+v, error %v", variable, e, err)
		}
	}
}
