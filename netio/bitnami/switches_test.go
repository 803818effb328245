package bitnami

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func tempFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Each variable takes effect, is warned of or stops the start, given directly or as NAME_FILE.
// cmd/detcd has the table for the settings that are flags.
func TestVariables_FailClosed(t *testing.T) {
	snapshot := tempFile(t, "")
	dir := filepath.Dir(snapshot)
	start := "ETCD_START_FROM_SNAPSHOT=yes"
	inDir := "ETCD_INIT_SNAPSHOTS_DIR=" + dir
	named := "ETCD_INIT_SNAPSHOT_FILENAME=file"
	restores := func(e *Environment) bool { return e.initSnapshot == snapshot }
	rows := map[string]struct {
		value      string
		needs, bad []string
		effect     func(*Environment) bool
	}{
		"ALLOW_NONE_AUTHENTICATION": {"yes", nil, []string{"no", "yse"},
			func(e *Environment) bool { return e.useImageDefaults }},
		"ETCD_ROOT_PASSWORD": {"p", nil, []string{""},
			func(e *Environment) bool { return e.password == "p" }},
		"ETCD_ON_K8S": {"True", nil, []string{"yse"},
			func(e *Environment) bool { return e.onKubernetes }},
		"ETCD_CLUSTER_DOMAIN": {"d", []string{"ETCD_ON_K8S=yes"}, nil,
			func(e *Environment) bool { return e.domain == "d" }},
		"ETCD_DISASTER_RECOVERY": {"1", nil, []string{"", "enabled", `"yes"`},
			func(e *Environment) bool { return e.snapshotDir == snapshotsDir }},
		"ETCD_SNAPSHOTS_DIR": {dir, []string{"ETCD_DISASTER_RECOVERY=yes"}, nil,
			func(e *Environment) bool { return e.snapshotDir == dir }},
		"ETCD_START_FROM_SNAPSHOT":    {"yes", []string{inDir, named}, []string{"", "y"}, restores},
		"ETCD_INIT_SNAPSHOT_FILENAME": {"file", []string{start, inDir}, []string{""}, restores},
		"ETCD_INIT_SNAPSHOTS_DIR":     {dir, []string{start, named}, []string{dir + "x"}, restores},

		"ETCD_INIT_SNAPSHOT_KEEP_REVISIONS": {"yes", nil, []string{"yse"},
			func(e *Environment) bool { return e.keepRevisions }},
	}
	refused := func(name string, environ ...string) {
		t.Helper()
		if _, _, err := Read(environ); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%q: error %v", environ, err)
		}
	}
	for _, name := range supportedVariables {
		row, found := rows[name]
		if !found {
			t.Fatalf("%s has no row", name)
		}
		for _, entry := range []func(string) string{
			func(value string) string { return name + "=" + value },
			func(value string) string { return name + "_FILE=" + tempFile(t, value+"\n") },
		} {
			e, _, err := Read(append(row.needs, entry(row.value)))
			if err != nil || !row.effect(e) {
				t.Errorf("%s has no effect: %+v, error %v", entry(row.value), e, err)
			}
			if name == "ETCD_START_FROM_SNAPSHOT" {
				refused(name, entry(row.value))
			} else if row.needs != nil {
				e, _, err = Read([]string{entry(row.value)})
				if err != nil || !strings.Contains(strings.Join(e.Warnings(), ""), name) {
					t.Errorf("%s alone: warnings %q, error %v", name, e.Warnings(), err)
				}
			}
			for _, bad := range row.bad {
				refused(name, append(row.needs, entry(bad))...)
			}
		}
	}
	for _, name := range fileVariables {
		if !slices.Contains(ignoredVariables, name) {
			refused(name, name+"_FILE="+tempFile(t, ""))
			refused(name, name+"_FILE="+filepath.Join(dir, "missing"))
		}
	}
}

func TestRead_EmptyPasswordFileBesideAPassword(t *testing.T) {
	const password = "ETCD_ROOT_PASSWORD=placeholder"
	file := "ETCD_ROOT_PASSWORD_FILE=" + tempFile(t, "\n")
	for _, allowed := range []string{"", "yes"} {
		_, _, err := Read([]string{file, password, "ALLOW_NONE_AUTHENTICATION=" + allowed})
		if err == nil || !strings.Contains(err.Error(), "is empty") {
			t.Errorf("ALLOW_NONE_AUTHENTICATION=%s: error %v", allowed, err)
		}
	}
	e, _, err := Read([]string{"ETCD_ROOT_PASSWORD_FILE=", password})
	if err != nil || e.password != "placeholder" {
		t.Errorf("without a file name: %+v, error %v", e, err)
	}
}
