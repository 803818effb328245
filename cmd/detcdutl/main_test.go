package main

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/build"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
)

// run runs a command line, and returns what it prints.
func run(args ...string) (string, error) {
	var out strings.Builder
	root := rootCommand("detcdutl", &out)
	root.SetArgs(args)
	root.SetOut(&out)
	root.SetErr(&out)
	err := root.Execute()
	return out.String(), err
}

func TestVersion(t *testing.T) {
	out, err := run("version")
	if err != nil || !strings.HasPrefix(out, "etcdutl version: 3.") || !strings.Contains(out, "\nAPI version: 3.") || !strings.Contains(out, "\ndetcd version: "+build.Version+", commit ") {
		t.Errorf("printed %q, error %v", out, err)
	}
}

// running starts a member with an empty data directory.
func running(t *testing.T) (*server.Server, string) {
	t.Helper()
	dir := t.TempDir()
	return restarted(t, dir), dir
}

// configFor is that of a member which is alone, on free ports.
func configFor(dir string) config.Member {
	c := config.Default()
	c.DataDir = dir
	c.ListenClientURLs = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	c.ListenPeerURLs = c.ListenClientURLs
	c.HeartbeatInterval, c.ElectionTimeout = 10*time.Millisecond, 100*time.Millisecond
	return c
}

func TestRecover_SaysWhatItHasDone(t *testing.T) {
	s, dir := running(t)
	if _, err := run("recover", "--data-dir", dir); err == nil || !strings.Contains(err.Error(), "in use by another process") {
		t.Errorf("a running member was recovered: error %v", err)
	}
	if err := s.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	out, err := run("recover", "--data-dir", dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{dir + " now holds the new cluster ", "It ends at revision 1, with entry ", fmt.Sprintf("is kept in %s/cluster-", dir)} {
		if !strings.Contains(out, want) {
			t.Errorf("it does not say %q:\n%s", want, out)
		}
	}
	if _, err := run("recover", "--data-dir", dir, "--keep-members", "somebody"); err == nil || !strings.Contains(err.Error(), `had no member "somebody"`) {
		t.Errorf("an unknown member was kept: error %v", err)
	}
	for _, bump := range [][]string{
		{"--bump-revision=5"}, {"--bump-revision=9223372036854775807", "--mark-compacted"},
	} {
		if out, err := run(append([]string{"recover", "--data-dir", dir}, bump...)...); err == nil {
			t.Errorf("%v was accepted:\n%s", bump, out)
		}
	}
	if _, err := run("recover"); err == nil || !strings.Contains(err.Error(), "data-dir") {
		t.Errorf("error %v", err)
	}
}

func TestRestore_SaysWhatItNeeds(t *testing.T) {
	for args, want := range map[string]string{
		"restore --from a --data-dir b":                                      "either",
		"restore --from a --data-dir b --to-revision 3 --to-time 2026-01-01": "either",
		"restore --from a --data-dir b --to-time yesterday":                  "yesterday",
		"restore --data-dir b --to-revision 3":                               "from",
		"restore --from a --data-dir b --to-revision 3 --bump-revision 5":    "--mark-compacted required",
		"restore --from /nowhere --data-dir b --to-revision 3":               "/nowhere",
	} {
		if out, err := run(strings.Fields(args)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %s, error %v", args, out, err)
		}
	}
}

// Also without --retain-log a data directory leads back to what came since the last snapshot, here to all.
func TestRestore_MakesADataDirectory(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, dir := running(t)
	made := t.TempDir()
	out, err := run("restore", "--from", dir, "--data-dir", made, "--to-revision", "1")
	if err != nil || !strings.Contains(out, made+" now holds the new cluster ") || !strings.Contains(out, "It ends at revision 1, ") {
		t.Errorf("printed %s, error %v", out, err)
	}
	if _, err := run("restore", "--from", dir, "--data-dir", made, "--to-revision", "1"); err == nil || !strings.Contains(err.Error(), made) {
		t.Errorf("a directory was overwritten: error %v", err)
	}
	if _, err := run("restore", "--from", dir, "--data-dir", made+"/2", "--to-time", "2001-01-01T00:00:00Z"); err == nil || !strings.Contains(err.Error(), "--retain-log") {
		t.Errorf("error %v", err)
	}
	later := t.TempDir()
	if out, err := run("restore", "--from", dir, "--data-dir", later, "--to-revision", "1", "--bump-revision=100", "--mark-compacted"); err != nil || !strings.Contains(out, "begins at revision 101.") {
		t.Errorf("printed %s, error %v", out, err)
	}
	if err := s.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	if _, err := run("recover", "--data-dir", made); err != nil {
		t.Errorf("the directory is not in order: %v", err)
	}
}
