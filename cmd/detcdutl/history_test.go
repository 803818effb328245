package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/offline"
)

// bootstrapped returns the data directory of a new cluster with n keys. All have the same ids.
func bootstrapped(t *testing.T, n int) string {
	t.Helper()
	s, dir := running(t)
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		return putKeys(ctx, c, 0, n)
	})
	return dir
}

func TestHistories_AreShownAndNotCompared(t *testing.T) {
	short := bootstrapped(t, 1)
	long := bootstrapped(t, 20)
	historyOf := func(dir string) string {
		out, err := run("verify", "--data-dir", dir)
		line := regexp.MustCompile(`History: \w+`).FindString(out)
		if err != nil || line == "" {
			t.Fatalf("error %v, printed %s", err, out)
		}
		return line
	}
	if own := historyOf(short); own == historyOf(long) || own != historyOf(copyOf(t, short)) {
		t.Errorf("%q must differ from another bootstrap's, and equal a copy's", own)
	}
	_, err := run("recover", "--data-dir", short, "--compare-with", long)
	if err == nil || errors.Is(err, offline.ErrLaterEntries) ||
		!strings.Contains(err.Error(), "#members-have-different-histories") {
		t.Errorf("a longer log of another history: error %v", err)
	}
}

func TestVerify_AgreesWithAStartOnTheLineage(t *testing.T) {
	suite.Long(t, suite.RealTime)
	source := bootstrapped(t, 3)
	foreign, err := os.ReadFile(filepath.Join(bootstrapped(t, 3), "member", "wal", "lineage"))
	if err != nil {
		t.Fatal(err)
	}
	damaged := []byte(strings.Repeat("?", len(foreign)))
	for name, c := range map[string]struct {
		files   map[string][]byte
		refused bool
	}{
		"one damaged copy":    {map[string][]byte{"snapshot": damaged}, false},
		"two damaged copies":  {map[string][]byte{"wal": damaged, "snapshot": damaged}, true},
		"copies of two disks": {map[string][]byte{"wal": foreign}, true},
	} {
		dir := copyOf(t, source)
		for sub, content := range c.files {
			path := filepath.Join(dir, "member", sub, "lineage")
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		out, err := run("verify", "--data-dir", dir)
		if err == nil || strings.Count(out, "DAMAGED: ") != len(c.files) ||
			strings.Contains(out, "does not need it to start") == c.refused {
			t.Errorf("%s: error %v, printed %s", name, err, out)
		}
		s, err := server.Start(configFor(dir))
		if err == nil {
			_ = s.Close(context.Background())
		}
		if (err != nil) != c.refused {
			t.Errorf("%s: a start returns %v", name, err)
		}
	}
}

func TestVerify_ReportsAMissingLineage(t *testing.T) {
	dir := bootstrapped(t, 3)
	for _, sub := range []string{"wal", "snapshot"} {
		if err := os.Remove(filepath.Join(dir, "member", sub, "lineage")); err != nil {
			t.Fatal(err)
		}
	}
	out, err := run("verify", "--data-dir", dir)
	if err == nil || !strings.Contains(out, "both copies are missing") {
		t.Errorf("error %v, printed %s", err, out)
	}
	for _, command := range []string{"recover", "verify"} {
		if out, err := run(command, "--data-dir", dir); err != nil {
			t.Errorf("%s: error %v, printed %s", command, err, out)
		}
	}
}

func TestRecover_BeginsAHistory(t *testing.T) {
	dir := bootstrapped(t, 3)
	seen := map[string]bool{"": true}
	for range 2 {
		_, errRecover := run("recover", "--data-dir", dir)
		out, err := run("verify", "--data-dir", dir)
		line := regexp.MustCompile(`History: [0-9a-f]{2,}`).FindString(out)
		if errRecover != nil || err != nil || seen[line] {
			t.Fatalf("errors %v and %v, printed %s", errRecover, err, out)
		}
		seen[line] = true
	}
}
